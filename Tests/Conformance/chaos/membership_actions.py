"""What operators do to members and hosts."""

import os
import re
import signal

from .formation import await_promotion, join, learners
from .machine import Machine
from .network_troubles import packets_of
from .record import Recovery
from .steps import action
from .turn import Turn, names
from .world import CommandError, output_of

#: `recover` raises the revision by this much.
REVISION_BUMP = 10**12


def _add_voters(turn: Turn, console: Machine, count: int, *flags: str) -> None:
    world = turn.world
    joining = [turn.new_member() for _ in range(count)]
    with turn.condition(victims=names(joining)):
        world.count_voters(*joining)
        for machine in joining:
            turn.note(f"{machine.name} joins")
            join(world, console, machine, *flags)
        for machine in joining:
            await_promotion(world, console, machine)
            world.put_into_service(machine)


def _restart(turn: Turn, console: Machine, members: list[Machine], *flags: str) -> None:
    """Three voters or more keep their quorum through a restart."""
    with turn.condition(**{"restarting" if len(turn.world.voters) >= 3 else "victims": names(members)}):
        turn.world.command(console.quorate, "restart", *flags)


@action("hosts", weight=1.5)
def restart(turn: Turn) -> None:
    (member,) = turn.victims()
    _restart(turn, member, [member])


@action("hosts", fits=lambda shape: not shape.etcd, changes_members=True, weight=1.5)
def restart_cluster(turn: Turn) -> None:
    _restart(turn, turn.console(), turn.world.members, "--cluster")


@action("hosts", targets=("leader", "follower", "standby", "proxy", "all"))
def reboot(turn: Turn) -> None:
    machines = turn.victims(etcd=True)
    with turn.condition(victims=names(machines), is_trouble=True):
        for machine in machines:
            machine.halt(signal.SIGTERM)
        turn.wait()
        for machine in machines:
            machine.boot()


@action("hosts", fits=lambda shape: shape.previous_release, weight=0)
def upgrade(turn: Turn) -> None:
    """As the package does: proxies and backup services restart at once, and each member when that is safe."""
    world = turn.world
    world.program = os.environ["QUORATE_BINARY"]
    machines = [each for each in [*world.members, *world.proxies] if not each.is_etcd]
    turn.chance.shuffle(machines)
    for machine in machines:
        turn.note(machine.name)
        with turn.condition(victims=names([machine])):
            machine.install(world.program)
            for role, unit in machine.units.items():
                if role == "member":
                    world.command(machine.quorate, "restart")
                else:
                    unit.stop()
                    unit.start()
    world.images.clear()


@action("hosts", changes_members=True)
def add_member(turn: Turn) -> None:
    """A second member would stay a learner, so it comes with a third."""
    world = turn.world
    turn.require(len(world.voters) < 6)
    if len(world.voters) == 1 and len(world.members) > 1:
        _add_voters(turn, turn.console(), 1, "--voter")
    _add_voters(turn, turn.console(), max(1, 3 - len(world.voters)))


@action("hosts", fits=lambda shape: shape.voters > 1, changes_members=True)
def remove_member(turn: Turn) -> None:
    world = turn.world
    if len(world.voters) < 4:
        _add_voters(turn, turn.console(), 1)
    turn.release()
    (member,) = turn.victims()
    with turn.condition(victims=names([member])):
        world.retire(member)
        world.command(member.quorate, "leave")
        member.halt(signal.SIGTERM)
        world.count_voters()


@action("hosts", fits=lambda shape: shape.voters > 1, changes_members=True, weight=2)
def lose_and_replace_host(turn: Turn) -> None:
    world = turn.world
    (lost,) = turn.victims()
    console = turn.console()
    with turn.condition(victims=names([lost])):
        with turn.condition(victims=names([lost]), is_trouble=True):
            _lose(turn, [lost])
            turn.wait()
        world.retire(lost)
        # etcd stalls for several seconds while it removes a silent peer.
        with turn.condition(victims=names(each for each in world.members if each.is_etcd)):
            _add_voters(turn, console, 1, "--replace", lost.name)


def _lose(turn: Turn, machines: list[Machine]) -> None:
    turn.world.network.drop([match for machine in machines for match in packets_of(machine)])
    for machine in machines:
        machine.halt()


@action("hosts", fits=lambda shape: shape.voters >= 3 and not shape.etcd, changes_members=True)
def move_member(turn: Turn) -> None:
    world = turn.world
    (member,) = turn.victims()
    with turn.condition(victims=names([member]), hidden=names([member])):
        with turn.condition(victims=names([member]), is_trouble=True):
            member.address = world.network.renumber(member.name, member.address)
        world.command(member.quorate, "move", "--address", member.address, "--yes")
        if backup := member.units.get("backup"):
            backup.stop()
            backup.start()
        world.applications.reconnect(member.name)
    world.images.clear()


@action("hosts", fits=lambda shape: shape.voters > 1)
def move_leader(turn: Turn) -> None:
    world, console = turn.world, turn.console()

    def attempt() -> None:
        with world.admin(console) as client:
            voters = sorted(each["id"] for each in client.members() if "is_learner" not in each)
        endpoints = ",".join(f"https://{each.endpoint}" for each in world.voters)
        output_of(console.ctl("move-leader", f"{turn.chance.choice(voters):x}", endpoints=endpoints))

    world.insist(attempt)


def _recover_on_newest(survivors: list[Machine], lost: list[Machine]) -> tuple[Machine, str]:
    """Returns the host and its plan."""
    for machine in survivors:
        result = machine.quorate("recover", "--lost", ",".join(names(lost)), "--yes")
        if result.returncode == 0 or "newer" not in result.stdout:
            return machine, output_of(result)
    raise CommandError("each survivor says that another has a newer log")


@action(
    "hosts",
    targets=("all",),
    fits=lambda shape: not shape.etcd and (shape.voters > 1 or shape.standby),
    runs_alone=True,
    weight=2,
)
def lose_quorum_and_recover(turn: Turn) -> None:
    world, record = turn.world, turn.world.record
    lost = turn.chance.sample(world.voters, len(world.voters) // 2 + 1)
    survivors = [each for each in world.members if each not in lost]
    turn.require(survivors)
    turn.note(", ".join(sorted(names(lost))))
    everyone = names([*world.members, *world.proxies])
    with turn.condition(victims=everyone):
        with turn.condition(victims=everyone, is_trouble=True):
            _lose(turn, lost)
            turn.wait()
        for machine in lost:
            world.retire(machine)
        start = (len(record.recoveries) + 1) * REVISION_BUMP
        record.recoveries.append(Recovery(start, start))
        console, plan = world.insist(lambda: _recover_on_newest(survivors, lost))
        if announced := re.search(r"even if acknowledged.*is at revision (\d+)", plan, re.DOTALL):
            record.recoveries[-1] = Recovery(int(announced[1]), start)
            turn.note(f"recovered on {console.name}; writes after revision {announced[1]} may be lost")
        world.images.clear()
        world.expect("the survivors are members", lambda: (learners(world, console) or {}).keys() == names(survivors))
        if not console.is_voter:
            console.is_voter = True
            world.put_into_service(console)
        waiting = [each for each in survivors if each.is_voter]
        world.count_voters()
        while len(world.voters) < 3:
            has_free_slot = len(world.voters) == len(world.members)
            _add_voters(turn, console, 3 - len(world.voters) if has_free_slot else 1, *([] if has_free_slot else ["--voter"]))
        for machine in waiting:
            await_promotion(world, console, machine)
