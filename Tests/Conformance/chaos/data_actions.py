"""What operators and their batch jobs do to the data."""

import time

import grpc

from harness.client import Client, operation, put_request, txn_request
from harness.recorded import PREFIX

from .formation import QUOTA
from .machine import Machine
from .record import CheckError
from .steps import action
from .turn import Turn
from .world import World

BULK_PREFIX, BULK_END = PREFIX + b"bulk/", PREFIX + b"bulk0"
CONFIG_PREFIX, CONFIG_END = PREFIX + b"config/", PREFIX + b"config0"
BULK_VALUE = bytes(64 << 10)
#: Outside the watched prefix, because the clients would spend the machine's time on decoding the events.
MANY_PREFIX, MANY_END = b"many/", b"many0"
MANY_KEYS = 200_000
#: The default of --max-txn-ops.
TXN_OPERATIONS = 128


def _compact(world: World, console: Machine, keep: int) -> None:
    world.command(console.ctl, "compaction", "--keep", keep, already="has been compacted")


def _defragment(world: World, console: Machine) -> None:
    world.command(console.ctl, "--command-timeout=60s", "defrag", "--cluster")


@action("data", weight=2)
def compact(turn: Turn) -> None:
    console = turn.console()
    for _ in turn.ticks():
        _compact(turn.world, console, turn.chance.choice([0, 0, 100]))
        time.sleep(turn.chance.uniform(0.2, 3))


@action("data", weight=1.5)
def defragment(turn: Turn) -> None:
    _defragment(turn.world, turn.console())


@action("data", fits=lambda shape: not (shape.etcd and shape.small_quota), weight=1.5)
def write_bulk(turn: Turn) -> None:
    """More history than a small quota holds, which the members compact by themselves. The slow watchers fall behind."""
    with turn.world.admin(turn.console()) as client:
        for number in range(3 * QUOTA // 2 // len(BULK_VALUE)):
            turn.world.insist(lambda number=number: client.put(BULK_PREFIX + b"%d" % (number % 8), BULK_VALUE))
            time.sleep(0.02)


@action("data", fits=lambda shape: not (shape.etcd or shape.small_quota))
def delete_many_keys(turn: Turn) -> None:
    """One entry keeps all members busy for several heartbeat intervals."""
    world, console = turn.world, turn.console()
    with world.admin(console) as client:
        for first in range(0, MANY_KEYS, TXN_OPERATIONS):
            keys = (MANY_PREFIX + b"%d" % number for number in range(first, first + TXN_OPERATIONS))
            request = txn_request(success=[operation(put=put_request(key, b"")) for key in keys])
            world.insist(lambda request=request: client.call("KV/Txn", request))
        turn.note("the keys are written")
        world.insist(lambda: client.delete(MANY_PREFIX, MANY_END))
    _compact(world, console, 0)


def _is_refused(client: Client, key: bytes) -> bool:
    try:
        client.put(key, BULK_VALUE)
    except grpc.RpcError as error:
        if "database space exceeded" not in error.details():
            raise
        return True
    return False


def _has_no_alarm(console: Machine) -> bool:
    result = console.ctl("alarm", "list")
    return result.returncode == 0 and "NOSPACE" not in result.stdout


def _fill(world: World, console: Machine) -> None:
    with world.admin(console) as client:
        for number in range(2 * QUOTA // len(BULK_VALUE)):
            if world.insist(lambda number=number: _is_refused(client, BULK_PREFIX + b"%d" % number)):
                return
    raise CheckError("healing", "no quota", "the members accepted twice their quota")


@action("data", fits=lambda shape: shape.small_quota, weight=3)
def fill_quota(turn: Turn) -> None:
    """The runbook's clean-up follows. Without etcd, its last two commands are optional."""
    world, console = turn.world, turn.console()
    with turn.condition(stops_writes=True):
        _fill(world, console)
        turn.note("the database is full")
        turn.wait()
        with world.admin(console) as client:
            world.insist(lambda: client.delete(BULK_PREFIX, BULK_END))
        _compact(world, console, 0)
        if world.shape.etcd or turn.chance.random() < 0.6:
            _defragment(world, console)
            world.command(console.ctl, "alarm", "disarm")
        world.expect("the NOSPACE alarm ends", lambda: _has_no_alarm(console))


def _configuration(client: Client) -> dict[bytes, bytes]:
    return {kv["key"]: kv["value"] for kv in client.range(CONFIG_PREFIX, CONFIG_END).get("kvs", [])}


@action("data", weight=1.5)
def revert_keys(turn: Turn) -> None:
    """Undoes a mistake, from the history or from the backups."""
    world, console = turn.world, turn.console()
    prefix = CONFIG_PREFIX.decode()
    with world.admin(console) as client:
        for number in range(10):
            world.insist(lambda number=number: client.put(CONFIG_PREFIX + b"%d" % number, world.unique("good").encode()))
        world.await_calm()
        expected, revision = world.insist(lambda: _configuration(client)), world.insist(client.revision)
        world.insist(lambda: client.delete(CONFIG_PREFIX + b"1", CONFIG_PREFIX + b"5"))
        for name in b"7", b"stray":
            world.insist(lambda name=name: client.put(CONFIG_PREFIX + name, b"bad"))
        if "backup" in console.units and turn.chance.random() < 0.5:
            words = ["restore", "--revision", revision, "--prefix", prefix, "--into-cluster"]
            world.expect("the backups have the revision", lambda: console.backup(*words, "--dry-run").returncode == 0)
            world.command(console.backup, *words)
        else:
            world.command(console.ctl, "revert", prefix, "--rev", revision)
        world.await_calm()
        if (found := world.insist(lambda: _configuration(client))) != expected:
            world.record.find("safety", "revert", f"the reverted keys are {found}, and were {expected}")


@action("data", fits=lambda shape: shape.backups)
def back_up(turn: Turn) -> None:
    turn.world.command(turn.console().backup, "create")
