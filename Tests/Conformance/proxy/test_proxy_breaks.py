"""With its shipped timeouts, the proxy spares its clients what a direct client is spared on a broken or slow link."""

import concurrent.futures
import contextlib
import json
import queue
import subprocess
import time

import grpc
import pytest

from harness import web
from harness.client import Client, delete_request, put_request, range_request
from harness.daemon import clean_environment, etcd, poll, quorate
from harness.link import Link
from harness.protobuf import decode, message
from harness.streams import WatchStream, encoded
from harness.timing import DEADLINE, DEADLINE_FLAGS
from harness.trio import Trio
from harness.upstreams import Gate

LOCK, CAMPAIGN, OBSERVE = "v3lockpb.Lock/Lock", "v3electionpb.Election/Campaign", "v3electionpb.Election/Observe"
REQUIRES_LEADER = [("hasleader", "true")]


@contextlib.contextmanager
def linked_proxy(proxies, members, mode="http"):
    with contextlib.ExitStack() as stack:
        links = [stack.enter_context(Link(("127.0.0.1", member.client_port))) for member in members]
        urls = [f"http://{link.endpoint}" for link in links]
        proxy = proxies(urls, "--refresh-interval", "0", "--policy", "round-robin", mode=mode, probes=[])
        yield proxy.start().wait_for_all(len(links)), links


@pytest.mark.exclusive
@pytest.mark.variation(but="quorate-http")
@pytest.mark.parametrize(("software", "mode"), [("quorate", "http"), ("etcd", "http"), ("quorate", "tcp")])
def test_a_break_of_the_whole_link_fails_no_call(daemons, proxies, reference, software, mode):
    trio = Trio(daemons, quorate() if software == "quorate" else etcd(reference))
    direct = trio.members[0].client
    held = direct.grant(600)
    for method, name in ((LOCK, b"lock"), (CAMPAIGN, b"election")):
        direct.call(method, message((1, name), (2, held), (3, b"first" if method == CAMPAIGN else b"")))
    with linked_proxy(proxies, trio.members, mode) as (proxy, links), contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Client(proxy.endpoint, metadata=REQUIRES_LEADER)) for _ in links]
        # Without a lease they could not be repeated.
        locks = [client.start(LOCK, message((1, b"lock"))) for client in clients]
        campaign = clients[0].start(CAMPAIGN, message((1, b"election"), (3, b"second")))
        observers = [client.stream(OBSERVE, iter([message((1, b"election"))])) for client in clients]
        assert all(b"first" in next(observer) for observer in observers)
        watches = [WatchStream(client) for client in clients]
        assert all(watch.create(b"watched")["created"] for watch in watches)
        poll(lambda: (direct.range(b"lock/", b"lock0")["count"], direct.range(b"e", b"f")["count"]) == (4, 2), "all wait")

        for link in links:
            link.is_up.clear()
        writes = [client.start("KV/Put", put_request(b"k", b"v")) for client in clients]
        pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor())
        post = pool.submit(web.request, proxy.port, "/v3/kv/put", "POST", json.dumps({"key": encoded(b"k")}))
        direct.put(b"watched", b"meanwhile")
        direct.call("Lease/LeaseRevoke", message((1, held)))
        time.sleep(7)
        # Each connection recovers at its own retransmission.
        for link in links:
            link.is_up.set()
            time.sleep(0.7)

        assert all(write.result() for write in writes) and post.result().status == 200 and campaign.result()
        assert all(watch.values(1) == [b"meanwhile"] for watch in watches)
        assert all(b"second" in next(observer) for observer in observers)
        while locks:
            winner = poll(lambda: next((call for call in locks if call.done()), None), "a waiter gets the lock")
            locks.remove(winner)
            direct.delete(decode(winner.result(), {2: "key"})["key"])


@pytest.mark.variation
def test_a_worker_that_stays_cut_off_reports_no_leader(daemons, proxies):
    member = daemons(quorate(), "member").start()
    with linked_proxy(proxies, [member]) as (proxy, links), Client(proxy.endpoint, metadata=REQUIRES_LEADER) as client:
        watch = WatchStream(client)
        watch.create(b"k")
        began = time.monotonic()
        links[0].is_up.clear()
        with pytest.raises(grpc.RpcError, match="etcdserver: no leader"):
            watch.receive()
        assert time.monotonic() - began >= 30


@pytest.mark.variation
def test_a_tcp_connection_that_is_opened_during_a_break_waits(daemons, proxies):
    gate = Gate(daemons(quorate(), "member").start().client_port)
    proxy = proxies([gate.url], "--refresh-interval", "0", probes=[]).start()
    gate.swallow()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        post = pool.submit(web.request, proxy.port, "/v3/kv/put", "POST", json.dumps({"key": encoded(b"k")}))
        # Longer than one attempt to connect.
        time.sleep(7)
        gate.swallows = False
        pool.submit(gate.run)
        try:
            assert post.result().status == 200
        finally:
            gate.swallows = True


def test_a_long_read_that_loses_its_member_can_be_repeated_but_a_write_cannot(daemons, proxies, reference):
    member = daemons(quorate(), "member").start()
    for number in range(8):
        member.client.put(b"k%d" % number, b"v" * 500_000)
    with linked_proxy(proxies, [member]) as (proxy, (link,)), Client(proxy.endpoint) as client:
        link.closes_after = 2_000_000
        assert client.outcome("KV/Range", range_request(b"k", b"l")).code == "UNAVAILABLE"

        link.closes_after = 2_000_000
        command = [reference.etcdctl, "--endpoints", proxy.url, *DEADLINE_FLAGS, "get", "--prefix", "k"]
        listed = subprocess.run(command, capture_output=True, timeout=DEADLINE, env=clean_environment(), check=False)
        assert listed.stdout.count(b"k") == 8 and link.closes_after == float("inf"), listed.stderr

        # gRPC's clients may resend a call that was refused.
        link.closes_after = 2_000_000
        assert client.outcome("KV/DeleteRange", delete_request(b"k", b"l", prev_kv=True)).code == "INTERNAL"


@pytest.mark.exclusive
@pytest.mark.variation(but="quorate")
@pytest.mark.parametrize("software", ["quorate", "etcd"])
def test_renewals_do_not_wait_behind_busy_watches(daemons, proxies, reference, software):
    member = daemons(quorate() if software == "quorate" else etcd(reference), "member").start()
    lease = member.client.grant(600)
    with linked_proxy(proxies, [member]) as (proxy, (link,)), Client(proxy.endpoint) as client:
        requests = queue.SimpleQueue()
        renewals = client.stream("Lease/LeaseKeepAlive", iter(requests.get, None))
        watches = [WatchStream(client) for _ in range(2)]
        for number, watch in enumerate(watches):
            watch.create(b"k", b"l%d" % number)
        # The windows of both watches take 6.5 s.
        link.bytes_per_second = 20_000
        for number in range(4):
            member.client.put(b"k%d" % number, bytes(100_000))
        began = time.monotonic()
        for _ in range(3):
            requests.put(message((1, lease)))
            next(renewals)
        assert time.monotonic() - began < 4
        requests.put(None)
        link.bytes_per_second = float("inf")
        assert all(len(watch.values(4)) == 4 for watch in watches)
