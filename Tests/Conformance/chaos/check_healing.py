"""Check 5: when the troubles end, all is healthy again without a command, and nothing is left to grow."""

import dataclasses
import os
import pathlib
import re
from collections.abc import Callable, Iterator

import grpc

from harness.client import ALL_KEYS

from .machine import Machine
from .record import CheckError, now
from .routes import describe
from .shell import wait_until
from .supervisor import Unit
from .world import World

#: Beyond what a process used before the first round.
SPARE_DESCRIPTORS, SPARE_THREADS, SPARE_MEBIBYTES = 20, 16, 128
#: Two members open four connections to each other.
DESCRIPTORS_PER_PEER = 8
UNFINISHED_FILE = re.compile(r"\.(tmp|part|partial)\b|(^|/)tmp")

Problem = tuple[str, str]


def _client_problems(world: World, since: float) -> Iterator[Problem]:
    applications = world.applications
    for name, route in applications.routes.items():
        has_v2 = world.shape.v2 and route.experience.role == "proxy"
        for kind in ["write", "read", "renewal", *["v2 write"] * has_v2]:
            requests = [each for each in route.experience.between(since, now(), kind) if each.began > since]
            if not requests or requests[-1].error:
                yield "clients", f"no {kind} succeeds at {name}: {requests[-1].error if requests else 'no response'}"
    for locker in applications.lockers:
        if locker.last_held < since:
            yield "lock", f"the client at {locker.route.name} does not get the lock"
    revision = max((call.revision for call in world.record.calls if call.ended < since and call.writes), default=0)
    for watcher in applications.watchers:
        if watcher.reached < revision:
            yield "watch", f"a watcher at {watcher.route.name} stays at revision {watcher.reached} of {revision}"


def _status_problems(world: World, machine: Machine) -> Iterator[Problem]:
    voters, members = len(world.voters), len(world.members)
    expected = {
        "member": [f"{members} of {members} members up", "no alarms", *([f"{voters} of {voters} voters healthy"] * (voters > 1))],
        "proxy": [f" {voters} of "],
        "backup": [],
    }
    if world.shape.etcd:
        # Only a Quorate leader determines which voters are healthy.
        expected["member"] = ["no alarms"]
    for role, line in machine.status().items():
        if not line.startswith(("healthy", "learner")) or not all(part in line for part in expected[role]):
            yield f"{role} status", f"{machine.name}: {line}"


def _former_members(world: World) -> Iterator[Problem]:
    for proxy in world.proxies:
        if f"of {len(world.members)} endpoints" not in (line := proxy.status()["proxy"]):
            yield "former member", f"{proxy.name}: {line}"


def await_current_proxies(world: World) -> None:
    """This comes last, because a proxy that counts an address too many does no harm to the other checks."""
    _await_none(world, lambda: _former_members(world))


def _unit_problems(world: World) -> Iterator[Problem]:
    for machine in [*world.members, *world.proxies]:
        for unit in [each for each in machine.units.values() if not each.is_ready]:
            yield "unit", f"{unit.name} is {'starting' if unit.is_active else 'not restarted'}: {unit.status_line}"


def _problems(world: World, since: float) -> Iterator[Problem]:
    yield from _unit_problems(world)
    yield from _client_problems(world, since)
    for machine in [*world.members, *world.proxies]:
        if not machine.is_etcd:
            yield from _status_problems(world, machine)


def _await_none(world: World, problems: Callable[[], Iterator[Problem]]) -> None:
    remaining: list[Problem] = []

    def is_clear() -> bool:
        remaining[:] = [problem] if (problem := next(problems(), None)) else []
        return not remaining

    if not wait_until(is_clear, world.healing_seconds, 0.5):
        symptom, text = remaining[0]
        raise CheckError("healing", symptom, f"after {world.healing_seconds} s, {text}")


def await_health(world: World) -> None:
    since = now()
    _await_none(world, lambda: _problems(world, since))


@dataclasses.dataclass(frozen=True)
class Usage:
    descriptors: int
    threads: int
    mebibytes: int

    @classmethod
    def of(cls, unit: Unit, explained_descriptors: int) -> "Usage":
        folder = pathlib.Path(f"/proc/{unit.process.pid}")
        fields = dict(re.findall(r"^(\w+):\s*(\d+)", (folder / "status").read_text(), re.MULTILINE))
        return cls(len(os.listdir(folder / "fd")) - explained_descriptors, int(fields["Threads"]), int(fields["RssAnon"]) >> 10)


def _usages(world: World) -> Iterator[tuple[str, Unit, Usage]]:
    """With the role. A member's descriptors leave out those that its peers and the firewall account for."""
    for machine in [each for each in [*world.members, *world.proxies] if not each.is_etcd]:
        for role, unit in machine.units.items():
            explained = 0
            if role == "member":
                explained = DESCRIPTORS_PER_PEER * (len(world.members) - 1) + world.network.count_forgotten(machine.name)
            if unit.is_running:
                yield role, unit, Usage.of(unit, explained)


def usage_limits(world: World) -> dict[str, Usage]:
    """For each role, from its greatest use now."""
    limits = {}
    measured = list(_usages(world))
    for role in {role for role, _, _ in measured}:
        usages = [usage for each, _, usage in measured if each == role]
        limits[role] = Usage(
            max(each.descriptors for each in usages) + SPARE_DESCRIPTORS,
            max(each.threads for each in usages) + SPARE_THREADS,
            max(each.mebibytes for each in usages) + SPARE_MEBIBYTES,
        )
    return limits


def _leftovers(world: World, limits: dict[str, Usage]) -> Iterator[Problem]:
    yield from _unit_problems(world)
    for role, unit, usage in _usages(world):
        for name, used in vars(usage).items():
            if used > (limit := getattr(limits[role], name)):
                yield name, f"{unit.name} uses {used} {name}, and the limit is {limit}"
    for machine in [each for each in [*world.members, *world.proxies] if not each.is_etcd]:
        for folder, _, files in os.walk(machine.folder):
            for path in [os.path.relpath(f"{folder}/{file}", machine.folder) for file in files]:
                if UNFINISHED_FILE.search(path) and not re.search(r"wal/\d+\.tmp|before-|damaged-", path):
                    yield "files", f"{machine.name} keeps {path}"
    try:
        with world.admin(world.voters[0]) as client:
            if leases := client.leases():
                yield "leases", f"{len(leases)} abandoned leases have not expired"
    except grpc.RpcError as error:
        yield "clients", describe(error)


def await_tidiness(world: World, limits: dict[str, Usage]) -> None:
    """When the clients have left."""
    _await_none(world, lambda: _leftovers(world, limits))


def _differences(world: World) -> Iterator[Problem]:
    contents = {}
    for member in world.members:
        with world.admin(member) as client:
            try:
                contents[member.name] = client.range(*ALL_KEYS, serializable=True).get("kvs")
            except grpc.RpcError as error:
                yield "clients", f"{member.name}: {describe(error)}"
    first = world.members[0].name
    for name, kvs in contents.items():
        if kvs != contents[first]:
            yield "data", f"the keys of {name} differ from those of {first}"


def await_equal_data(world: World) -> None:
    """Also of a standby, which no client reads."""
    _await_none(world, lambda: _differences(world))
