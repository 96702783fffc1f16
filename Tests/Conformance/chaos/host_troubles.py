"""Troubles of processes, disks and whole hosts."""

import contextlib
import shutil
import signal
import time
from collections.abc import Iterable, Iterator

from harness.damage import BLOCK, damage_block, zero_end_of_wal
from harness.wal import end_of_records

from .formation import take_image
from .machine import Machine
from .network_troubles import ANY_MEMBER, ANY_OR_ALL, packets_of
from .record import Record, now
from .shape import Shape
from .shell import execute
from .steps import trouble
from .turn import Turn, names

#: After so many seconds, no member still waits for a connection that it dialled during an outage.
PEER_DIAL_TIMEOUT = 7


def can_self_heal(shape: Shape) -> bool:
    """A member repairs or replaces itself only with a majority of Quorate members, and with a setting that `init` now writes."""
    return shape.voters >= 3 and not shape.etcd and not shape.previous_release


@contextlib.contextmanager
def switched_off(turn: Turn, machines: list[Machine]) -> Iterator[None]:
    """The hosts fall silent first, so that no connection is closed in good order."""
    with turn.world.network.dropping([match for machine in machines for match in packets_of(machine)]):
        for machine in machines:
            machine.halt()
        yield


@trouble(targets=(*ANY_OR_ALL, "proxy"), weight=2)
def kill(turn: Turn) -> None:
    """The supervisor restarts the process, and it may be killed again while it starts."""
    victims = turn.victims(etcd=True)
    role = turn.chance.choice([*victims[0].units, victims[0].role])
    with turn.condition(victims=names(victims if role != "backup" else [])) as condition:
        for _ in range(turn.chance.choice([1, 1, 3])):
            condition.onsets.append(now())
            for unit in [victim.units[role] for victim in victims if role in victim.units]:
                unit.send(signal.SIGKILL)
            time.sleep(turn.chance.uniform(2, 3))


@trouble(targets=(*ANY_OR_ALL, "proxy"), weight=2)
def pause(turn: Turn) -> None:
    victims = turn.victims(etcd=True)
    with turn.condition(victims=names(victims)), contextlib.ExitStack() as stack:
        for victim in victims:
            stack.enter_context(victim.paused())
        turn.wait()


@trouble(targets=(*ANY_OR_ALL, "all"), needs_disks=True, weight=2)
def cut_power(turn: Turn) -> None:
    victims = turn.victims(etcd=True)
    with turn.condition(victims=names(victims)):
        with switched_off(turn, victims):
            for victim in victims:
                victim.disk.cut_power()
            turn.wait()
        for victim in victims:
            victim.boot()


@trouble(targets=ANY_OR_ALL, needs_disks=True, weight=1.5)
def stall_disk(turn: Turn) -> None:
    victims = turn.victims()
    with turn.condition(victims=names(victims)), contextlib.ExitStack() as stack:
        for victim in victims:
            stack.enter_context(victim.disk.stalled())
        turn.wait()


@trouble(targets=ANY_OR_ALL, needs_disks=True, weight=1.5)
def slow_disk(turn: Turn) -> None:
    """The disk stalls again and again: either each write waits, or some wait for long."""
    victims = turn.victims()
    stalled, working = turn.chance.choice([(0.2, 0.001), (0.7, 0.001), (0.8, 0.7)])
    with turn.condition(victims=names(victims), is_erratic=True):
        for _ in turn.ticks():
            with contextlib.ExitStack() as stack:
                for victim in victims:
                    stack.enter_context(victim.disk.stalled())
                time.sleep(stalled)
            time.sleep(working)


@trouble(targets=ANY_OR_ALL, needs_disks=True)
def fill_disk(turn: Turn) -> None:
    """The member notices only when a file has to grow, so the failure can begin at any time."""
    victims = turn.victims()
    with turn.condition(victims=names(victims), is_erratic=True) as condition, contextlib.ExitStack() as stack:
        for victim in victims:
            stack.enter_context(victim.disk.full())
        for _ in turn.ticks():
            if not all(victim.daemon.is_running for victim in victims):
                condition.onsets.append(now() - 0.5)
            time.sleep(0.2)


def _has_written(record: Record, hosts: Iterable[str], since: float) -> bool:
    writes = (each for name in hosts for each in record.experiences[name].between(since, now(), "write"))
    return any(each.began > since and not each.error for each in writes)


@contextlib.contextmanager
def _losing_data(turn: Turn, victim: Machine, boot_seconds: float = 0) -> Iterator[None]:
    """Raft cannot keep what a quorum held only with the victim's help, so the others first commit a write without it."""
    world, record = turn.world, turn.world.record
    with turn.condition(victims=names([victim])) as condition:
        with switched_off(turn, [victim]):
            halted = now()
            world.expect("the others go on", lambda: _has_written(record, names(world.voters), halted), despite=condition)
            yield
        time.sleep(boot_seconds)
        victim.boot()
        world.expect(f"{victim.name} serves again", lambda: _has_written(record, [victim.name], halted), despite=condition)


def _self_healing_victim(turn: Turn, loses_entries: bool) -> Machine:
    turn.require(len(turn.world.voters) >= 3)
    (victim,) = turn.victims()
    turn.require(not (loses_entries and victim.has_lost_entries))
    victim.has_lost_entries |= loses_entries
    return victim


def _damage_blocks(turn: Turn, victim: Machine, pattern: str) -> None:
    file = max((victim.folder / "member/member").glob(pattern))
    used = end_of_records(file.read_bytes()) if file.suffix == ".wal" else len(file.read_bytes().rstrip(b"\0"))
    for _ in range(turn.chance.choice([1, 1, 8]) if len(turn.world.voters) > 1 else 1):
        offset, how = turn.chance.randrange(used), turn.chance.choice(["flipped", "zeroed"])
        damage_block(file, offset, how, None)
        turn.note(f"block {offset // BLOCK} of {used // BLOCK} of {file.name} is {how}")


@trouble(fits=can_self_heal, changes_members=True, weight=2)
def damage_disk(turn: Turn) -> None:
    pattern = turn.chance.choice(["snap/db", "wal/*.wal"])
    victim = _self_healing_victim(turn, loses_entries=pattern != "snap/db")
    with _losing_data(turn, victim):
        _damage_blocks(turn, victim, pattern)


@trouble(fits=can_self_heal, changes_members=True, weight=1.5)
def damage_pages_in_use(turn: Turn) -> None:
    """The member notices when it reads one of them. The restart at the end finds the rest."""
    victim = _self_healing_victim(turn, loses_entries=False)
    with turn.condition(victims=names([victim]), is_erratic=True):
        _damage_blocks(turn, victim, "snap/db")
        time.sleep(turn.seconds)
        with _losing_data(turn, victim):
            pass


@trouble(fits=lambda shape: shape.voters == 1 and not shape.previous_release, changes_members=True, weight=2)
def damage_only_wal(turn: Turn) -> None:
    turn.require(len(turn.world.voters) == 1)
    (victim,) = turn.victims()
    with turn.condition(victims=names([victim])):
        with switched_off(turn, [victim]):
            if turn.chance.random() < 0.7:
                zero_end_of_wal(victim.folder / "member")
            else:
                _damage_blocks(turn, victim, "wal/*.wal")
        victim.boot()


@trouble(targets=("all",), fits=can_self_heal, changes_members=True, runs_alone=True, weight=1.5)
def zero_wal_of_bare_quorum(turn: Turn) -> None:
    """A bare quorum loses power. One member loses the end of its WAL, and returns first, with the voters that lack the writes."""
    world = turn.world
    turn.victims()
    voters = turn.chance.sample(world.voters, len(world.voters))
    absent, quorum = voters[: (len(voters) - 1) // 2], voters[(len(voters) - 1) // 2 :]
    victim = quorum[0]
    turn.require(absent and not victim.has_lost_entries)
    victim.has_lost_entries = True
    with turn.condition(victims=names(voters)) as condition:
        with switched_off(turn, absent):
            halted = now()
            world.expect("the others go on", lambda: _has_written(world.record, names(quorum), halted), despite=condition)
            with switched_off(turn, quorum):
                zero_end_of_wal(victim.folder / "member")
        for machine in [victim, *absent]:
            machine.boot()
        time.sleep(2 * PEER_DIAL_TIMEOUT)
        for machine in quorum[1:]:
            machine.boot()


def _revert(turn: Turn, victim: Machine, image: str, boot_seconds: float = 0) -> None:
    with _losing_data(turn, victim, boot_seconds):
        shutil.rmtree(victim.folder)
        execute("cp", "--archive", turn.world.images.pop(image), victim.folder)
        execute("sync", "--file-system", victim.folder)


@trouble(fits=can_self_heal, changes_members=True, weight=1.5)
def revert_host(turn: Turn) -> None:
    """To an image from the start of the run, or from a moment ago if the host has changed too much since."""
    victim = _self_healing_victim(turn, loses_entries=True)
    if victim.name not in turn.world.images:
        with turn.condition(victims=names([victim])), victim.paused():
            take_image(turn.world, victim, victim.name)
        time.sleep(3)
    _revert(turn, victim, victim.name)


@trouble(targets=("all",), fits=can_self_heal, runs_alone=True, weight=0.3)
def revert_first_host(turn: Turn) -> None:
    """To an image from before the others joined. It would serve out of their reach, so its network returns first."""
    world = turn.world
    victim = world.members[0]
    turn.require("alone" in world.images and victim.number == 1 and len(world.voters) >= 3 and not victim.has_lost_entries)
    victim.has_lost_entries = True
    _revert(turn, victim, "alone", boot_seconds=PEER_DIAL_TIMEOUT)


@trouble(targets=ANY_MEMBER, fits=lambda shape: shape.backups)
def delete_backups(turn: Turn) -> None:
    (victim,) = turn.victims()
    pattern = turn.chance.choice(["*", "full-*", "[!fhr.]*"])
    turn.note(f"the files {pattern}")
    victim.has_lost_backups = True
    for file in (victim.folder / "backup").glob(f"*/{pattern}"):
        file.unlink(missing_ok=True)
