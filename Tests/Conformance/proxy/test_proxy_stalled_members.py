"""With its shipped timeouts, the proxy leaves a member that answers its probes but completes work slowly or not at all."""

import contextlib
import json
import queue
import threading

import grpc
import pytest

from harness import web
from harness.client import Client, put_request, range_request
from harness.daemon import etcd, poll, quorate
from harness.link import Link
from harness.power import volume
from harness.protobuf import decode, message
from harness.relay import Network
from harness.streams import JSONWatch, WatchStream, encoded, json_events
from harness.trio import Trio, enable_root

pytestmark = pytest.mark.exclusive
LOCK = "v3lockpb.Lock/Lock"


@pytest.fixture
def network():
    network = Network()
    yield network
    network.stop()


def start_proxy(proxies, urls, mode="http"):
    """It prefers the first endpoint."""
    flags = ["--refresh-interval", "0", "--prefer-endpoints", urls[0].removeprefix("http://")]
    proxy = proxies(urls, *flags, mode=mode, probes=[])
    proxy.start_without_waiting()
    return proxy.wait_for_all()


def problem(proxy, url):
    page = json.loads(web.request(proxy.pages, "/proxy/endpoints").text)
    return next(each.get("problem") or "" for each in page["endpoints"] if each["endpoint"] == url)


@pytest.mark.variation(but="quorate-True")
@pytest.mark.parametrize("has_authentication", [False, True])
@pytest.mark.parametrize("software", ["quorate", "etcd"])
def test_a_member_that_cannot_reach_its_leader_is_left(
    daemons, proxies, reference, network, tmp_path, software, has_authentication
):
    audit = tmp_path / "audit.log"
    flags = ["--bcrypt-cost", "4", *(["--audit-log", str(audit)] if software == "quorate" else [])]
    trio = Trio(daemons, quorate() if software == "quorate" else etcd(reference), network, flags=flags)
    stalled, _, leader = trio.members
    metadata = []
    if has_authentication:
        enable_root(leader.client)
        metadata = [("token", leader.client.log_in("root", "pw"))]
    proxy = start_proxy(proxies, [member.client_url for member in trio.members])
    with Client(proxy.endpoint, metadata=metadata) as client:
        client.put(b"k", b"before")
        network.silence((stalled.name, leader.name))
        sent = client.start("KV/Put", put_request(b"sent", b"v"))
        # The read moves, and the write stays while its member responds.
        assert client.get(b"k") == b"before"
        assert proxy.states()[stalled.client_url] != "serving"
        # In front of etcd with authentication, the probes use /readyz, which is linearizable itself.
        if software == "quorate" or not has_authentication:
            poll(lambda: "has stalled" in problem(proxy, stalled.client_url), proxy.states)
            assert not sent.done()
        client.put(b"k", b"after")
        assert [proxy.states()[member.client_url] for member in trio.members[1:]] == ["serving", "serving"]
        network.heal()
        proxy.wait_for_all()
        answered = proxy.answered()[stalled.client_url]
        assert client.get(b"k") == b"after"
        assert proxy.answered()[stalled.client_url] > answered
    assert software == "etcd" or "KV/Range" not in audit.read_text()


@pytest.mark.variation(but="quorate")
@pytest.mark.parametrize("software", ["quorate", "etcd"])
def test_a_read_without_a_user_waits_for_the_leader(daemons, reference, network, software):
    """The proxy takes the refusal of such a read as proof that the member has caught up."""
    trio = Trio(daemons, quorate() if software == "quorate" else etcd(reference), network, flags=["--bcrypt-cost", "4"])
    follower, _, leader = trio.members
    enable_root(leader.client)
    request = range_request(b"\0")
    assert "user name is empty" in follower.client.outcome("KV/Range", request).text
    network.silence((follower.name, leader.name))
    assert "user name is empty" not in follower.client.outcome("KV/Range", request, timeout=1).text


@pytest.mark.variation(but="quorate-http")
@pytest.mark.parametrize(("software", "mode"), [("quorate", "http"), ("etcd", "http"), ("quorate", "tcp"), ("etcd", "tcp")])
def test_a_member_that_falls_behind_is_left_without_a_request(daemons, proxies, reference, network, software, mode):
    trio = Trio(daemons, quorate() if software == "quorate" else etcd(reference), network)
    stalled, _, leader = trio.members
    proxy = start_proxy(proxies, [member.client_url for member in trio.members], mode)
    with Client(proxy.endpoint) as client:
        watch = WatchStream(client)
        watch.create(b"k")
        network.cut_off(stalled)
        leader.client.put(b"k", b"v")
        poll(lambda: proxy.metric("endpoint_ejections_total") == 1, proxy.states)
        if mode == "http":
            assert watch.values(1) == [b"v"]
        else:
            with pytest.raises(grpc.RpcError):
                watch.receive()
            assert "does not complete linearizable reads" in proxy.log.read_text()
        assert client.get(b"k") == b"v"


@pytest.mark.slow
def test_an_etcd_leader_is_left_although_its_stalled_disk_blocks_the_probes(daemons, proxies, reference, tmp_path):
    with contextlib.ExitStack() as stack:
        disks = {name: stack.enter_context(volume(tmp_path / f"disk-{name}", "ext4")) for name in ("m0", "m1", "m2")}

        def make(software, folder, **options):
            return daemons(software, folder, data_dir=disks[folder].path / "data", **options)

        trio = Trio(make, etcd(reference), timing=[])
        ids = {each["id"]: each["name"].decode() for each in trio.members[0].client.members()}
        leader = next(each for each in trio.members if each.name == ids[trio.members[0].client.status()["leader"]])
        proxy = start_proxy(proxies, [each.client_url for each in sorted(trio.members, key=lambda each: each is not leader)])
        client = stack.enter_context(Client(proxy.endpoint))
        client.put(b"k", b"before")
        stack.enter_context(disks[leader.name].stalled())
        with pytest.raises(grpc.RpcError):
            leader.client.call("KV/Put", put_request(b"k", b"stalls"), timeout=0.2)
        # This holds the lock that Status needs, as a commit does if the stall catches one.
        calls = [leader.client.start("Maintenance/Defragment", b"")]

        def has_left():
            calls.append(client.start("KV/Put", put_request(b"k", b"during"), timeout=1))
            return proxy.states()[leader.client_url] != "serving"

        poll(has_left, proxy.states)
        assert "has stalled" in proxy.log.read_text()
        client.put(b"k", b"after")


@pytest.mark.variation(but="grpc")
@pytest.mark.parametrize("protocol", ["grpc", "json", "renewals"])
def test_a_preference_does_not_hold_calls_at_a_slow_member(daemons, proxies, protocol):
    trio = Trio(daemons, quorate())
    lease = trio.members[-1].client.grant(600)
    with Link(("127.0.0.1", trio.members[0].client_port), round_trip=0.6) as link:
        slow = f"http://{link.endpoint}"
        proxy = start_proxy(proxies, [slow, *(member.client_url for member in trio.members[1:])])
        with Client(proxy.endpoint) as client:
            watch = WatchStream(client)
            watch.create(b"k")
            requests = queue.SimpleQueue()
            renewals = client.stream("Lease/LeaseKeepAlive", iter(requests.get, None))

            def has_left():
                if protocol == "grpc":
                    client.put(b"other", b"v")
                elif protocol == "json":
                    assert web.request(proxy.port, "/v3/kv/put", "POST", json.dumps({"key": encoded(b"other")})).status == 200
                else:
                    requests.put(message((1, lease)))
                    assert decode(next(renewals), {3: "ttl"})["ttl"] == 600
                return proxy.in_flight()[slow] == 0

            poll(has_left, proxy.states)
            requests.put(None)
            assert "ten times as long" in problem(proxy, slow)
            client.put(b"k", b"v")
            assert watch.values(1) == [b"v"]


@pytest.mark.variation(but="http")
@pytest.mark.parametrize("mode", ["http", "tcp"])
def test_a_short_stall_ends_no_session(daemons, proxies, network, mode):
    trio = Trio(daemons, quorate(), network)
    stalled, _, leader = trio.members
    holder = leader.client.grant(600)
    leader.client.call(LOCK, message((1, b"lock"), (2, holder)))
    proxy = start_proxy(proxies, [member.client_url for member in trio.members], mode)
    with Client(proxy.endpoint) as client, JSONWatch(proxy.port) as watch:
        watch.send(json.dumps({"create_request": {"key": encoded(b"quiet")}}))
        assert json.loads(watch.receive())["result"]["created"]
        waiter = client.start(LOCK, message((1, b"lock")))
        poll(lambda: leader.client.range(b"lock/", b"lock0")["count"] == 2, "the call waits")
        for _ in range(3):
            leader.client.put(b"other", b"v")
        stalled.client.compact(leader.client.revision())
        network.silence((stalled.name, leader.name))
        read = client.start("KV/Range", range_request(b"other"))
        poll(lambda: "has stalled" in problem(proxy, stalled.client_url), proxy.states)
        network.heal()
        leader.client.put(b"quiet", b"v")
        leader.client.call("Lease/LeaseRevoke", message((1, holder)))
        assert json_events(watch, 1) == [(b"quiet", b"v")] and waiter.result() and read.result()


class Bottleneck(Link):
    """Its connections share one queue."""

    def __init__(self, address):
        self._queue = threading.Lock()
        super().__init__(address)

    def _send(self, part, target):
        with self._queue:
            super()._send(part, target)


@pytest.mark.variation
def test_a_large_response_on_a_slow_link_ejects_nobody(daemons, proxies):
    trio = Trio(daemons, quorate())
    trio.members[-1].client.put(b"large", bytes(900_000))
    with contextlib.ExitStack() as stack:
        links = [stack.enter_context(Bottleneck(("127.0.0.1", member.client_port))) for member in trio.members]
        proxy = start_proxy(proxies, [f"http://{link.endpoint}" for link in links])
        client = stack.enter_context(Client(proxy.endpoint))
        for link in links:
            link.bytes_per_second = 200_000
        for request in (("KV/Range", range_request(b"large")), ("KV/Put", put_request(b"k", bytes(600_000)))):
            call = client.start(*request)
            while not call.done():
                client.get(b"small")
            assert call.result()
        assert proxy.metric("endpoint_ejections_total") == 0
