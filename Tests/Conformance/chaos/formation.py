"""Sets up hosts with `init` and `join`, as the manual does."""

import contextlib
import os
import re

import grpc

from harness import releases
from harness.client import operation, put_request
from harness.recorded import PREFIX

from .key_clients import LISTED
from .machine import HOME, METRICS_PORT, Machine
from .routes import PASSWORD, USER
from .shell import execute
from .unwelcome_clients import LIMITS, Flood
from .v2_client import V2_PREFIX
from .world import World, output_of

QUOTA = 24 << 20
PASSWORD_FILE = HOME / "password"


def _start_member(world: World, machine: Machine) -> None:
    shape = world.shape
    settings = {"listen-metrics-urls": f"http://127.0.0.1:{METRICS_PORT}"}
    if shape.distant:
        settings |= {"heartbeat-interval": str(100 * shape.scale), "election-timeout": str(1000 * shape.scale)}
    if shape.etcd:
        settings["compatibility-version"] = f'"{releases.line}"'
    if shape.authentication:
        # Members hash passwords at a low priority, and seeds share the machine.
        settings["bcrypt-cost"] = "4"
    if shape.small_quota:
        settings["quota-backend-bytes"] = str(QUOTA)
    if shape.short_log:
        settings |= {"snapshot-count": "100", "snapshot-catchup-entries": "50"}
    if shape.limits:
        settings["limits"] = LIMITS
    machine.configure(settings)
    # The test's own edit must survive a power cut.
    execute("sync", "--file-system", machine.folder)
    machine.enable("member")
    if shape.backups:
        machine.enable("backup")
    machine.boot()
    world.members = [*world.members, machine]


def learners(world: World, console: Machine) -> dict[str, bool] | None:
    """Whether each started member is a learner, by its name."""
    with world.admin(console) as client, contextlib.suppress(grpc.RpcError):
        return {each["name"].decode(): "is_learner" in each for each in client.members() if "name" in each}
    return None


def join(world: World, console: Machine, machine: Machine, *flags: str) -> None:
    def attempt() -> None:
        token = output_of(console.quorate("invite", machine.role, "--quiet")).split()[-1]
        place = ["--address", machine.address] if machine.role == "member" else ["--client-port", machine.port]
        output_of(machine.quorate("join", token, "--name", machine.name, *place, *flags))

    world.insist(attempt)
    if machine.role == "member":
        _start_member(world, machine)
        world.expect(f"{machine.name} starts", lambda: machine.name in (learners(world, console) or {}))


def _promote(world: World, console: Machine, machine: Machine) -> None:
    """etcd has no automatic promotion. With authentication, an etcd leader also refuses one that another member passes on."""
    if listed := re.search(rf"^(\w+), started, {machine.name},", console.ctl("member", "list").stdout, re.MULTILINE):
        console.ctl("member", "promote", listed[1], endpoints=f"https://{(world.leader() or console).endpoint}")


def await_promotion(world: World, console: Machine, machine: Machine) -> None:
    def is_voter() -> bool:
        if world.shape.etcd:
            _promote(world, console, machine)
        return (learners(world, console) or {}).get(machine.name) is False

    world.expect(f"{machine.name} becomes a voter", is_voter)
    machine.is_voter = True


def _add_etcd(world: World, console: Machine, machine: Machine) -> None:
    files = machine.root / "certificates"
    world.command(
        console.quorate, "cert", "issue", "--member", machine.name, "--address", machine.address, "--ttl", "1d", "--out", files
    )
    peer_url, client_url = f"https://{machine.address}:2380", f"https://{machine.endpoint}"
    peers = [f"{each.name}=https://{each.address}:2380" for each in [*world.members, machine]]
    flags = {
        "name": machine.name,
        "data-dir": machine.folder,
        "listen-client-urls": client_url,
        "advertise-client-urls": client_url,
        "listen-peer-urls": peer_url,
        "initial-advertise-peer-urls": peer_url,
        "initial-cluster": ",".join(peers),
        "initial-cluster-state": "existing",
        "quota-backend-bytes": QUOTA if world.shape.small_quota else 0,
        "client-cert-auth": "true",
        "cert-file": files / "cert.pem",
        "key-file": files / "key.pem",
        "trusted-ca-file": files / "ca.pem",
        "peer-cert-file": files / "peer-cert.pem",
        "peer-key-file": files / "key.pem",
        "peer-trusted-ca-file": files / "peer-ca.pem",
    }
    execute("sync", "--file-system", files)
    world.command(console.ctl, "member", "add", machine.name, "--learner", "--peer-urls", peer_url)
    machine.is_etcd = True
    etcd = str(releases.newest(releases.line).etcd)
    machine.enable("member", [etcd, *(f"--{name}={value}" for name, value in flags.items())]).is_etcd = True
    machine.boot()
    world.members = [*world.members, machine]


def ensure_user(world: World, console: Machine, name: str) -> None:
    prefixes = ["--readwrite", PREFIX.decode(), "--readwrite", V2_PREFIX]
    world.command(console.ctl, "user", "ensure", name, "--new-password-file", PASSWORD_FILE, *prefixes)


def _enable_authentication(world: World, console: Machine) -> None:
    PASSWORD_FILE.write_text(PASSWORD + "\n")
    world.command(console.ctl, "user", "add", f"root:{PASSWORD}", already="already exists")
    world.command(console.ctl, "user", "grant-role", "root", "root")
    for name in USER, "batch":
        ensure_user(world, console, name)
    world.command(console.ctl, "auth", "enable")
    # Only full backups hold users, so the manual asks for one now.
    for member in [each for each in world.voters if "backup" in each.units]:
        world.command(member.backup, "create")


def _write_list(world: World, console: Machine) -> None:
    puts = [operation(put=put_request(key, value)) for key, value in LISTED.items()]
    with world.admin(console) as client:
        for start in range(0, len(puts), 8):
            world.insist(lambda start=start: client.txn(success=puts[start : start + 8]))


def take_image(world: World, machine: Machine, name: str) -> None:
    """The host must not be running."""
    world.images[name] = HOME / world.unique("image")
    execute("cp", "--archive", "--sparse=always", machine.folder, world.images[name])


def _bootstrap(world: World) -> Machine:
    first = world.new_machine("member")
    lifetime = ["--certificate-lifetime", "90s"] if world.shape.short_certificates else []
    world.command(first.quorate, "init", "--name", first.name, "--address", first.address, *lifetime)
    first.is_voter = True
    _start_member(world, first)
    world.expect("the first member starts", lambda: first.daemon.is_ready)
    world.root_certificate = world.issue(first, "root")
    with first.paused():
        take_image(world, first, "alone")
    return first


def _add_proxy(world: World, console: Machine) -> None:
    machine = world.new_machine("proxy")
    join(world, console, machine)
    machine.configure({"v2-prefix": V2_PREFIX} if world.shape.v2 else {})
    machine.enable("proxy").start()
    world.expect(f"{machine.name} starts", lambda: machine.daemon.is_ready)
    world.proxies.append(machine)


def start_flood(world: World, console: Machine) -> None:
    world.applications.add_visitor(Flood(world.issue(console, "batch"), lambda: world.voters))


def set_up(world: World) -> None:
    shape = world.shape
    world.program = os.environ["QUORATE_PREVIOUS_BINARY" if shape.previous_release else "QUORATE_BINARY"]
    first = _bootstrap(world)
    for _ in range(shape.voters - 1 - shape.etcd):
        join(world, first, world.new_machine("member"), *(["--voter"] if shape.etcd else []))
        # etcd 3.5 cannot replay a log in which two members were learners at once.
        if shape.etcd:
            await_promotion(world, first, world.members[-1])
    for member in world.members:
        await_promotion(world, first, member)
    if shape.etcd:
        _add_etcd(world, first, world.new_machine("member"))
        await_promotion(world, first, world.members[-1])
    if shape.standby:
        join(world, first, world.new_machine("member"), "--standby")
    _write_list(world, first)
    if shape.authentication:
        _enable_authentication(world, first)
    for _ in range(shape.proxies):
        _add_proxy(world, first)
    world.applications.certificate = world.issue(first, USER)
    world.count_voters()
    for machine in [*world.members, *world.proxies]:
        world.put_into_service(machine)
    if shape.limits:
        start_flood(world, first)
