"""A cluster from `init` in which two users share a proxy, and one of them is limited and misbehaves."""

import contextlib
import itertools
import threading
from collections.abc import Callable, Iterator

from harness.client import Client, Outcome, put_request
from harness.hosts import Host, Hosts
from harness.protobuf import message
from harness.streams import WatchStream

LIMITS = """limits:
  users:
    batch: {requests-per-second: 100, written-bytes-per-second: 1MB, watchers: 50, leases-per-second: 2, lease-ttl: 1m}
  prefixes:
    /batch/: {bytes: 2MB, keys: 20}"""


def enable_users(host: Host, *names: str) -> None:
    """Each user's password is its name, and it may use the keys under /NAME/."""
    for name in ("root", *names):
        host.ctl("user", "add", f"{name}:{name}")
        host.ctl("role", "add", name)
        host.ctl("role", "grant-permission", name, "readwrite", f"/{name}/", "--prefix")
        host.ctl("user", "grant-role", name, name)
    host.ctl("auth", "enable")


def shared_proxy(hosts: Hosts, settings: str = LIMITS, members: int = 1) -> tuple[Host, Host]:
    """Returns the first member and the proxy. The users are `shop` and `batch`."""
    first = hosts.new()
    first.init()
    first.configure(f"bcrypt-cost: 4\nquota-backend-bytes: {16 << 20}\n{settings}")
    first.start()
    first.await_members(first, *(hosts.joined(first) for _ in range(members - 1)))
    enable_users(first, "shop", "batch")
    return first, hosts.proxy(first)


def logged_in(endpoint: str, user: str) -> Client:
    with Client(endpoint) as anonymous:
        return anonymous.as_user(user, user)


@contextlib.contextmanager
def flooding(client: Client) -> Iterator[set[str]]:
    """Fills /batch/, rewrites a large key, and leaks leases and watchers. Yields the refusals so far."""
    refusals: set[str] = set()
    done, numbers, watches = threading.Event(), itertools.count(), WatchStream(client, 3600)

    def call(method: str, request: bytes) -> None:
        if isinstance(outcome := client.outcome(method, request), Outcome):
            refusals.add(outcome.text)

    def watch() -> None:
        if reason := watches.create(b"/batch/watched/%d" % next(numbers)).get("cancel_reason"):
            refusals.add(reason.decode().partition("desc = ")[2])
            done.wait(0.01)

    def repeat(action: Callable[[], None]) -> None:
        while not done.is_set():
            action()

    client.put(b"/batch/large", bytes(500_000))
    actions = [
        *[lambda: call("KV/Put", put_request(b"/batch/%d" % next(numbers), bytes(1000)))] * 2,
        *[lambda: call("KV/Put", put_request(b"/batch/large", bytes(500_000)))] * 4,
        *[lambda: call("Lease/LeaseGrant", message((1, 60)))] * 4,
        watch,
    ]
    threads = [threading.Thread(target=repeat, args=(action,)) for action in actions]
    for thread in threads:
        thread.start()
    try:
        yield refusals
    finally:
        done.set()
        for thread in threads:
            thread.join()
