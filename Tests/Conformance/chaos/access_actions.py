"""What operators do to users and certificates."""

from .formation import ensure_user, start_flood
from .machine import Machine
from .routes import USER
from .shape import Shape
from .steps import action
from .turn import Turn
from .unwelcome_clients import Flood, Outsider
from .world import World


def manages_certificates(shape: Shape) -> bool:
    return not shape.etcd


def _admit_guest(world: World, console: Machine, writes: bool = False) -> tuple[str, Outsider]:
    """A client that is served at first, so that its later failures prove something."""
    name = world.unique("guest")
    if world.shape.authentication:
        ensure_user(world, console, name)
    guest = Outsider(world.issue(console, name), lambda: world.members, world.record, writes)
    world.applications.add_visitor(guest)
    world.expect(f"{name} is served", lambda: guest.was_served)
    return name, guest


@action("data", fits=lambda shape: shape.authentication, weight=2)
def change_users(turn: Turn) -> None:
    world, console = turn.world, turn.console()
    name, guest = _admit_guest(world, console, writes=True)
    ensure_user(world, console, USER)
    change = turn.chance.choice([["user", "delete", name], ["role", "delete", name], ["user", "revoke-role", name, name]])
    world.command(console.ctl, *change, already="is not granted" if "revoke-role" in change else "name not found")
    guest.bar(" ".join(change))


@action("data", fits=manages_certificates, weight=2)
def revoke(turn: Turn) -> None:
    """A member that was out of reach cannot know of it until the trouble is over."""
    world, console = turn.world, turn.console()
    name, guest = _admit_guest(world, console)
    world.command(console.quorate, "cert", "revoke", name, "--yes")
    world.await_calm()
    guest.bar(f"cert revoke {name}")


@action("certificates", fits=manages_certificates, changes_members=True)
def rotate_cas(turn: Turn) -> None:
    world, console = turn.world, turn.console()
    applications = world.applications
    _, guest = _admit_guest(world, console)
    world.command(console.quorate, "cert", "rotate-ca", "--yes")
    world.root_certificate = world.issue(console, "root")
    applications.certificate = world.issue(console, USER)
    for member in world.voters:
        applications.reconnect(member.name)
    for flood in [each for each in applications.visitors if isinstance(each, Flood) and not each.is_stopped.is_set()]:
        flood.is_stopped.set()
        start_flood(world, console)
    world.command(console.quorate, "cert", "rotate-ca", "--finish", "--yes")
    guest.bar("cert rotate-ca --finish")
    world.images.clear()
