"""Programs that need etcd's v2 API, through two proxies. `Tests/Conformance/fetch-clients` installs them."""

import contextlib
import time

import pytest

from harness import web
from harness.daemon import quorate
from harness.deployment import run
from harness.patroni import FOLDER, POSTGRES, patroni_nodes
from harness.timing import AS_SHIPPED
from harness.trio import QUICK_PROBES, Trio
from harness.v2 import Keys

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not (FOLDER / "bin/patroni").exists(), reason="Patroni is not installed")]

#: Counts without compare-and-swap, so only the lock keeps increments from being lost.
LOCKING = """
import concurrent.futures, sys, etcd

def work(port):
    client = etcd.Client(port=int(port), allow_reconnect=True)
    assert client.leader["clientURLs"] == client.machines
    for _ in range(25):
        with etcd.Lock(client, "counter"):
            client.write("/counter", int(client.read("/counter").value) + 1)

with concurrent.futures.ThreadPoolExecutor(8) as pool:
    list(pool.map(work, sys.argv[1:] * 4))

dead, heir = (etcd.Lock(etcd.Client(port=int(port)), "abandoned") for port in sys.argv[1:])
assert dead.acquire(lock_ttl=5) and not heir.acquire(blocking=False)
assert heir.acquire() and not dead.is_acquired
"""


@pytest.fixture
def cluster(daemons, proxies):
    trio = Trio(daemons, quorate(), timing=AS_SHIPPED)
    return trio.members, [
        proxies(trio.urls, "--v2-prefix", "/v2", mode="http", folder=name, probes=QUICK_PROBES).start() for name in "ab"
    ]


def test_the_lock_of_python_etcd(cluster):
    _, both = cluster
    keys = Keys(both[0].port)
    keys.put("/counter", value=0)
    done = run(FOLDER / "bin/python", "-c", LOCKING, *(proxy.port for proxy in both))
    assert done.returncode == 0, done.stderr
    assert keys.get("/counter").body["node"]["value"] == "200"


@pytest.mark.skipif(POSTGRES is None, reason="PostgreSQL is not installed")
def test_patroni_never_has_two_leaders(cluster):
    members, both = cluster

    def is_primary(node):
        with contextlib.suppress(OSError):
            return web.request(node.pages, "/primary").status == 200

    def observe(seconds):
        """The names of the primaries, in the order in which they were seen."""
        seen, end = [], time.monotonic() + seconds
        while time.monotonic() < end:
            # A handover in between must not look like two primaries.
            states = [is_primary(node) for node in (first, second, first)]
            assert not all(states), first.log.read_text()[-3000:]
            seen += [
                node.name for node, state in zip((first, second), states[:2], strict=True) if state and seen[-1:] != [node.name]
            ]
            time.sleep(0.1)
        return seen

    with patroni_nodes(both[0].endpoint, quick=True, section="etcd") as start:
        first, second = start("first", "primary"), start("second", "replica", both[1].endpoint)
        first.answers("create table notes as select 1 as number", "SELECT 1")
        second.answers("select sum(number) from notes", "1")
        leader = next(
            member for member in members if (status := member.client.status())["leader"] == status["header"]["member_id"]
        )
        leader.kill()
        both[0].kill()
        both[0].start()
        # Longer than the leader key's TTL.
        assert observe(30) == ["first"]
        both[0].kill()
        assert observe(45) == ["first", "second"]
        leader.start()
        both[0].start()
        assert observe(10) == ["second"]
        first.becomes("replica")
        second.answers("insert into notes values (2)", "INSERT 0 1")
        first.answers("select sum(number) from notes", "3")
        second.hands_over(first)
        first.becomes("primary")
