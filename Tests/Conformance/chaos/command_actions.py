"""The commands whose short timeouts a distant member could exceed."""

from harness.client import Client

from .machine import HOME, Machine
from .steps import action
from .turn import Turn
from .world import World

LEASE_TTL = 120


def _run_ctl(world: World, console: Machine, member: Machine) -> None:
    """Each command has its default timeouts, and begins without a connection."""
    endpoints = [each.endpoint for each in world.voters]
    commands = {
        ("put", "distant", "value"): ["OK"],
        ("get", "distant"): ["value"],
        ("history", "distant"): ["value"],
        ("lock", "distant-lock", "echo", "held"): ["held"],
        ("member", "list"): [each.name for each in world.members],
        ("endpoint", "health", "--cluster"): [f"{each} is healthy" for each in endpoints],
        ("endpoint", "status", "--cluster"): endpoints,
        ("endpoint", "hashkv", "--cluster"): endpoints,
        ("wait", "--healthy"): ["healthy"],
        ("top", "--count", "1"): [member.endpoint],
        ("clients",): [],
        ("slow",): [],
        ("snapshot", "save", HOME / world.unique("snapshot")): [],
    }
    for words, parts in commands.items():
        output = world.command(lambda *each: console.ctl(*each, endpoints=f"https://{member.endpoint}"), *words)
        # Some commands only warn of a member that has not responded in time.
        if "no report from" in output or not all(part in output for part in parts):
            world.record.find("healing", "incomplete output", f"ctl {words[0]}: {' / '.join(output.splitlines())[:800]}")


def _change_leader(world: World, console: Machine, client: Client) -> None:
    leader = world.leader() or console
    voters = [each for each in world.insist(client.members) if "is_learner" not in each]
    successor = next(each["id"] for each in voters if each["name"].decode() != leader.name)
    endpoints = ",".join(f"https://{each.endpoint}" for each in world.voters)
    world.command(lambda: console.ctl("move-leader", f"{successor:x}", endpoints=endpoints))


@action("hosts", targets=("follower",), fits=lambda shape: shape.distant, runs_alone=True, weight=0)
def run_commands(turn: Turn) -> None:
    """Afterwards a new leader must identify its peers, or it writes no checkpoint after two fifths of a lease's TTL."""
    world = turn.world
    (member,) = turn.victims()
    console = turn.console()
    with world.admin(console) as client:

        def remaining() -> int:
            return world.insist(lambda: client.lease(lease)).get("ttl", 0)

        # With a login for each, the commands take longer than the lease lasts.
        _run_ctl(world, console, member)
        world.command(console.quorate, "cert", "list")
        _change_leader(world, console, client)
        lease = world.insist(lambda: client.grant(LEASE_TTL))
        world.expect("half of a lease's TTL passes", lambda: remaining() < LEASE_TTL / 2)
        _change_leader(world, console, client)
        if (seconds := remaining()) > LEASE_TTL * 3 / 4:
            world.record.find("healing", "no checkpoint", f"a new leader has extended a lease of {LEASE_TTL} s to {seconds} s")
