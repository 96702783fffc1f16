"""Check 6: each backup service that reports itself healthy can restore what was acknowledged."""

import random
import re

import grpc

from harness.client import Client
from harness.recorded import KEYS

from .check_safety import Ledger, brief, value_of
from .key_clients import KEYS_END, LIST_END, LIST_PREFIX, is_whole_list, reads_in
from .limits import REQUEST_DEADLINE
from .machine import HOME, Machine
from .record import now
from .routes import PASSWORD, USER
from .shell import wait_until
from .supervisor import Unit
from .world import CommandError, World, output_of


def _read_restored(world: World, machine: Machine, revision: int) -> tuple[dict, dict]:
    """Starts a member on the restored data, as a user would. Returns the recorded keys and the long list."""
    name = world.unique("restored")
    output_of(machine.backup("restore", "--revision", revision, "--data-dir", HOME / name))
    unit = Unit(name, "member", [world.program, "member", "--data-dir", str(HOME / name)], world.logs, world.record)
    unit.start()
    try:
        if not wait_until(lambda: unit.is_ready, world.healing_seconds, 0.05):
            raise CommandError(f"no member starts from the data: {unit.status_line}")
        with Client("127.0.0.1:2379", REQUEST_DEADLINE if world.is_timed else world.healing_seconds) as client:
            if world.shape.authentication:
                client.metadata = [("token", client.log_in(USER, PASSWORD))]
            return client.range(KEYS[0], KEYS_END), client.range(LIST_PREFIX, LIST_END)
    except grpc.RpcError as error:
        raise CommandError(f"the restored member fails: {error.details()}") from error
    finally:
        unit.stop()


def _check_restore(world: World, machine: Machine, ledger: Ledger, revision: int) -> None:
    record, subject = world.record, f"revision {revision} from the healthy backups of {machine.name}"
    try:
        keys, listed = _read_restored(world, machine, revision)
    except CommandError as error:
        record.find(
            "backups", "deleted files" if machine.has_lost_backups else "no restore", f"cannot restore {subject}: {error}"
        )
        return
    restored = reads_in(keys, "stale", now(), revision)
    for key, found in zip(restored.keys, restored.found, strict=True):
        if value_of(found) not in (possible := ledger.possible(key, revision)):
            record.find(
                "backups", "wrong data", f"in {subject}, {key.decode()} is {brief(value_of(found))}, not {brief(possible[0])}"
            )
    if not is_whole_list(listed):
        record.find("backups", "wrong data", f"in {subject}, the long list differs from what was written")


def _stored_revision(line: str) -> int:
    return int(match[1]) if (match := re.search(r"changes up to revision (\d+)", line)) else 0


def _lists_whole_backup(machine: Machine) -> bool:
    lines = machine.backup("list").stdout.splitlines()
    return bool(lines) and "MISSING" not in lines[-1]


def _earlier_revision(world: World, machine: Machine, chance: random.Random) -> int | None:
    """One that was acknowledged after the newest full backup."""
    fulls = [int(each) for each in re.findall(r"^\d{8}-\S+ .*? revision (\d+)", machine.backup("list").stdout, re.MULTILINE)]
    later = [call.revision for call in world.record.calls if call.is_answered and call.revision >= max(fulls, default=0)]
    return chance.choice(later) if later else None


def check_backups(world: World, chance: random.Random) -> None:
    """When the clients have left."""
    ledger = Ledger(world.record)
    last = max(call.revision for call in world.record.calls)
    for machine in [each for each in world.voters if "backup" in each.units]:
        if not wait_until(
            lambda machine=machine: _stored_revision(machine.status()["backup"]) >= last, world.healing_seconds, 0.5
        ):
            line = machine.status()["backup"]
            check = "backups" if line.startswith("healthy") else "healing"
            world.record.find(check, "backups behind", f"revision {last} is not stored after {world.healing_seconds} s: {line}")
            continue
        if machine.has_lost_backups:
            # The service notices a deletion at its next listing, and then takes a full backup.
            wait_until(lambda machine=machine: _lists_whole_backup(machine), world.healing_seconds, 0.5)
        for revision in {last, _earlier_revision(world, machine, chance) or last}:
            _check_restore(world, machine, ledger, revision)
