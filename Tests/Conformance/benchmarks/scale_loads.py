"""The loads of `run scale`. Each builds state of a given size, and yields the operations to measure on it."""

import contextlib
import itertools
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from scale_connection import BulkConnection

from harness import web
from harness.client import Client, delete_request, operation, put_request, range_request, txn_request
from harness.daemon import Daemon, poll
from harness.protobuf import embedded, message
from harness.streams import WatchStream
from harness.trio import Proxy

PREFIX, PREFIX_END = b"app/", b"app0"
PASSWORD = "example"
TTL = 3600
TICK_SECONDS = 2


@dataclass(frozen=True)
class Step:
    name: str
    run: Callable[[], object]
    #: Builds the state that `run` destroys. It is not measured, and the step runs once for each measurement.
    prepare: Callable[[], object] | None = None


@dataclass(frozen=True)
class Load:
    steps: Callable[..., Iterator[Step]]
    usual_size: int
    unit: str
    members: int = 1
    flags: tuple[str, ...] = ()


def key(number: int) -> bytes:
    return b"%s%08d" % (PREFIX, number)


def call(name: str, client: Client, method: str, request: bytes = b"") -> Step:
    return Step(name, lambda: client.call(method, request))


def numbered(name: str, run: Callable[[int], object]) -> Step:
    """A step that gets a new number each time, greater than any size."""
    numbers = itertools.count(10_000_000)
    return Step(name, lambda: run(next(numbers)))


def idle(seconds: int) -> Step:
    return Step(f"{seconds} s without requests", lambda: time.sleep(seconds))


def metrics(member: Daemon) -> Step:
    return Step("/metrics", lambda: web.request(member.client_port, "/metrics"))


def first_response(client: Client, method: str, request: bytes) -> None:
    responses = client.stream(method, iter([request]))
    next(responses)
    responses.cancel()


def fill(client: Client, count: int, lease: int = 0) -> None:
    for first in range(0, count, 125):
        numbers = range(first, min(first + 125, count))
        client.txn(success=[operation(put=put_request(key(number), b"value", lease)) for number in numbers])


def call_each(member: Daemon, method: str, requests: Iterator[bytes]) -> None:
    with contextlib.closing(BulkConnection(member)) as connection:
        connection.call_each(method, requests)


def grant_leases(member: Daemon, count: int) -> None:
    call_each(member, "Lease/LeaseGrant", (message((1, TTL), (2, number + 1)) for number in range(count)))


def watch_request(number: int, progress_notify: bool = False) -> bytes:
    return embedded(1, message((1, key(number)), (4, progress_notify)))


def user_without_password(name: str) -> bytes:
    return message((1, name), (3, message((1, True))))


def grant_permission(client: Client, role: str, first: bytes, end: bytes = b"") -> None:
    client.call("Auth/RoleGrantPermission", message((1, role), (2, message((1, 2), (2, first), (3, end)))))


def share_role(member: Daemon, permission_count: int, user_count: int) -> None:
    """Gives the new role `shared` to the existing users user0, user1 and so on."""
    member.client.call("Auth/RoleAdd", message((1, "shared")))
    for number in range(permission_count):
        grant_permission(member.client, "shared", key(number))
    for number in range(user_count):
        member.client.call("Auth/UserGrantRole", message((1, f"user{number}"), (2, "shared")))


@contextlib.contextmanager
def authentication(member: Daemon) -> Iterator[tuple[Client, Client]]:
    """Enables authentication, and yields clients for root and for `app`, who may use PREFIX. The user `other` has no client."""
    for name in ("root", "app", "other"):
        member.client.call("Auth/UserAdd", message((1, name), (2, PASSWORD)))
        member.client.call("Auth/RoleAdd", message((1, name)))
        member.client.call("Auth/UserGrantRole", message((1, name), (2, name)))
    grant_permission(member.client, "app", PREFIX, PREFIX_END)
    member.client.call("Auth/AuthEnable", b"")
    member.client.metadata = [("token", member.client.log_in("root", PASSWORD))]
    with member.client.as_user("app", PASSWORD) as app:
        yield member.client, app


def add_user(root: Client) -> Step:
    return numbered("add a user", lambda number: root.call("Auth/UserAdd", user_without_password(f"user{number}")))


def revoke_permission(root: Client) -> Step:
    return Step(
        "revoke another user's permission",
        lambda: root.call("Auth/RoleRevokePermission", message((1, "other"), (2, "other"))),
        prepare=lambda: grant_permission(root, "other", b"other"),
    )


def large_lease(size: int, member: Daemon) -> Iterator[Step]:
    with authentication(member) as (root, app):
        fill(root, size, root.grant(TTL, 1))
        yield Step("keep-alive", lambda: first_response(app, "Lease/LeaseKeepAlive", message((1, 1))))
        yield call("put", app, "KV/Put", put_request(key(0), b"value", 1))
        yield call("list its keys", app, "Lease/LeaseTimeToLive", message((1, 1), (2, True)))
        yield call("list leases", app, "Lease/LeaseLeases")
        revoke = message((1, 2))
        yield Step("revoke", lambda: app.call("Lease/LeaseRevoke", revoke), lambda: fill(root, size, root.grant(TTL, 2)))


def leases(size: int, member: Daemon) -> Iterator[Step]:
    grant_leases(member, size)
    with authentication(member) as (root, app):
        yield Step("grant and revoke", lambda: app.call("Lease/LeaseRevoke", message((1, app.grant(TTL)))))
        yield Step("keep-alive", lambda: first_response(app, "Lease/LeaseKeepAlive", message((1, 1))))
        yield call("list leases as root", root, "Lease/LeaseLeases")
        yield call("list leases", app, "Lease/LeaseLeases")
        yield call("status", root, "Maintenance/Status")
        yield metrics(member)


def leader_change(size: int, *members: Daemon) -> Iterator[Step]:
    grant_leases(members[0], size)
    by_id = {member.client.status()["header"]["member_id"]: member for member in members}

    def move() -> None:
        leader = poll(lambda: members[0].client.status().get("leader"), "a leader")
        target = next(id for id in by_id if id != leader)
        by_id[leader].client.call("Maintenance/MoveLeader", message((1, target)))
        by_id[target].client.revision()

    yield Step("move the leader", move, prepare=lambda: None)


def watchers(size: int, member: Daemon) -> Iterator[Step]:
    with authentication(member) as (root, app), contextlib.closing(BulkConnection(member, **dict(app.metadata))) as connection:
        streams = [connection.stream("Watch/Watch", map(watch_request, range(size)))]
        yield call("put", app, "KV/Put", put_request(PREFIX, b"value"))
        yield numbered("add a watcher", lambda number: connection.send(streams[0], watch_request(number)))
        yield Step("request progress", lambda: connection.send(streams[0], embedded(3, b"")))
        yield add_user(root)
        yield revoke_permission(root)

        def reopen() -> None:
            if not streams:
                streams.append(connection.stream("Watch/Watch", map(watch_request, range(size))))

        yield Step("close the stream", lambda: connection.reset(streams.pop()), reopen)


def progress_tick(size: int, member: Daemon) -> Iterator[Step]:
    """No watcher wants progress notifications, so a tick has nothing to send."""
    with contextlib.closing(BulkConnection(member)) as connection:
        connection.stream("Watch/Watch", map(watch_request, range(size)))
        yield idle(TICK_SECONDS)


def watch_streams(size: int, member: Daemon) -> Iterator[Step]:
    """Each connection has 20 streams with one watcher each."""
    with authentication(member) as (root, app), contextlib.ExitStack() as stack:
        for first in range(0, size, 20):
            connection = stack.enter_context(contextlib.closing(BulkConnection(member, hasleader="true", **dict(app.metadata))))
            connection.call_each("Watch/Watch", map(watch_request, range(first, first + 20)), is_unary=False)
        yield call("put", app, "KV/Put", put_request(PREFIX, b"value"))
        yield Step("open and close a stream", lambda: first_response(app, "Watch/Watch", watch_request(0)))
        yield Step("put and compact", lambda: root.compact(root.put(PREFIX, b"value")["header"]["revision"], physical=False))
        yield add_user(root)
        yield metrics(member)
        yield idle(1)


def users(size: int, member: Daemon) -> Iterator[Step]:
    """All users share a role with ten permissions, and there are as many other roles as users."""
    call_each(member, "Auth/RoleAdd", (message((1, f"role{number}")) for number in range(size)))
    for number in range(size):
        member.client.call("Auth/UserAdd", user_without_password(f"user{number}"))
    share_role(member, 10, size)
    with authentication(member) as (root, app):
        yield call("put", app, "KV/Put", put_request(PREFIX, b"value"))
        yield call("list users", root, "Auth/UserList")
        yield call("list roles", root, "Auth/RoleList")
        yield Step("grant a permission to one user", lambda: grant_permission(root, "other", b"other"))
        yield Step("grant a permission to all users", lambda: grant_permission(root, "shared", key(0)))
        yield add_user(root)
        yield numbered("add a role", lambda number: root.call("Auth/RoleAdd", message((1, f"role{number}"))))


def permissions(size: int, member: Daemon) -> Iterator[Step]:
    """Fifty users share the role."""
    call_each(member, "Auth/UserAdd", (user_without_password(f"user{number}") for number in range(50)))
    share_role(member, size, 50)
    with authentication(member) as (root, app):
        membership = message((1, "app"), (2, "shared"))
        root.call("Auth/UserGrantRole", membership)
        yield call("put", app, "KV/Put", put_request(key(0), b"value"))
        yield Step("grant a permission", lambda: grant_permission(root, "shared", key(0)))
        yield Step(
            "revoke and grant the role", lambda: [root.call(f"Auth/User{verb}Role", membership) for verb in ("Revoke", "Grant")]
        )


def tokens(size: int, member: Daemon) -> Iterator[Step]:
    with authentication(member) as (root, app):
        login = message((1, "app"), (2, PASSWORD))
        call_each(member, "Auth/Authenticate", itertools.repeat(login, size))
        yield call("put", app, "KV/Put", put_request(PREFIX, b"value"))
        yield call("log in", app, "Auth/Authenticate", login)
        other = message((1, "other"), (2, PASSWORD))
        yield Step(
            "change the password of a token's user",
            lambda: root.call("Auth/UserChangePassword", other),
            prepare=lambda: root.log_in("other", PASSWORD),
        )
        user = user_without_password("brief")
        yield Step("add and delete a user", lambda: [root.call(f"Auth/User{verb}", user) for verb in ("Add", "Delete")])


def keys(size: int, member: Daemon) -> Iterator[Step]:
    """No response holds more than one key. The locks of etcd's Go client read the oldest key in a transaction that writes."""
    client = member.client
    fill(client, size)
    oldest = range_request(PREFIX, PREFIX_END, limit=1) + message((5, 1), (6, 2))
    write = operation(put=put_request(b"other", b"value"))
    all_exist = message((1, 1), (2, 1), (3, PREFIX), (64, PREFIX_END)) + b"\x28\x00"
    election = message((1, PREFIX[:-1]))
    yield call("count", client, "KV/Range", range_request(PREFIX, PREFIX_END, count_only=True))
    yield call("get the first key", client, "KV/Range", range_request(PREFIX, PREFIX_END, limit=1))
    yield call("get the oldest key", client, "KV/Range", oldest)
    yield call("put and get the oldest key", client, "KV/Txn", txn_request(success=[write, operation(range=oldest)]))
    yield call("compare all and put", client, "KV/Txn", txn_request([all_exist], [write]))
    yield call("get an election's leader", client, "v3electionpb.Election/Leader", election)
    yield Step("observe an election", lambda: first_response(client, "v3electionpb.Election/Observe", election))
    yield Step(
        "delete all", lambda: client.call("KV/DeleteRange", delete_request(PREFIX, PREFIX_END)), lambda: fill(client, size)
    )


def backlogs(size: int, member: Daemon) -> Iterator[Step]:
    """Eight paused watchers behind one proxy."""
    proxy = Proxy(member.folder / "proxy", [member.client_url], ["--threads", "1"]).start()
    with contextlib.ExitStack() as stack:
        stack.callback(proxy.kill)
        watchers = stack.enter_context(contextlib.ExitStack())

        def open_watchers() -> None:
            watchers.close()
            for number in range(8):
                client = watchers.enter_context(Client(proxy.endpoint, options=[("grpc.http2.bdp_probe", 0)]))
                WatchStream(client).create(PREFIX, PREFIX_END + b"%d" % number)

        def write_and_shrink() -> None:
            # etcd copies a backlog during the writes, and Quorate after the compaction.
            for _ in range(size):
                member.client.put(key(0), bytes(1_000_000))
            member.client.compact(member.client.revision())
            member.client.call("Maintenance/Defragment", b"")

        yield Step("write, compact and defragment", write_and_shrink, open_watchers)


LOADS: dict[str, Load] = {
    "lease": Load(large_lease, 10_000, "keys of one lease"),
    "leases": Load(leases, 10_000, "leases"),
    "leader": Load(leader_change, 10_000, "leases on two members", members=2),
    "watchers": Load(watchers, 10_000, "watchers on one stream"),
    "tick": Load(progress_tick, 10_000, "watchers", flags=(f"--experimental-watch-progress-notify-interval={TICK_SECONDS}s",)),
    "streams": Load(watch_streams, 1_000, "watch streams"),
    "backlogs": Load(backlogs, 5, "MB for each paused watcher"),
    "users": Load(users, 100, "users and roles"),
    "permissions": Load(permissions, 100, "permissions of one role"),
    "tokens": Load(tokens, 1_000, "simple tokens"),
    "keys": Load(keys, 10_000, "keys in the range"),
}
