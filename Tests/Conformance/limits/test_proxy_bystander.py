"""No client of a proxy can hurt another: during each kind of abuse, a second client's puts, watch and lease go on."""

import contextlib
import itertools
import socket

import pytest

from harness import web
from harness.abuse import calls, fill, flood, unread, watch
from harness.bystander import Bystander, resident_mib
from harness.client import Client, put_request, range_request
from harness.daemon import Daemon, etcd, free_ports, kill_all, poll, quorate
from harness.http2 import grpc_data, grpc_head, head, preface_then
from harness.protobuf import message
from harness.streams import WatchStream
from harness.timing import DEADLINE
from harness.trio import Proxy

pytestmark = pytest.mark.exclusive

DATA = (b"/data/", b"/data0")


class Front(Proxy):
    """A proxy that the helpers for members accept."""

    @property
    def client_port(self):
        return self.port

    def connect(self, timeout=DEADLINE):
        return Client(self.endpoint, timeout)


@pytest.fixture(scope="module", params=["quorate", "etcd"])
def proxy(request, tmp_path_factory, reference):
    """One thread in front of one member with small limits, so that all clients would share one connection."""
    folder = tmp_path_factory.mktemp("bystander")
    flags = ["--max-concurrent-streams", "500", "--bcrypt-cost", "8", "--unsafe-no-fsync"]
    software = quorate(flags=["--client-memory-bytes", str(256 << 20)]) if request.param == "quorate" else etcd(reference)
    member = Daemon(software, folder / "member", flags=flags)
    (pages,) = free_ports(1)
    own = [
        "--threads",
        "1",
        "--probe-timeout",
        "10s",
        "--connect-timeout",
        "10s",
        "--listen-metrics-urls",
        f"http://127.0.0.1:{pages}",
    ]
    try:
        fill(member.start().client, DATA[0], 500, 1000)
        front = Front(folder / "proxy", [member.client_url], own)
        front.pages, front.member = pages, member
        with contextlib.ExitStack() as stack:
            stack.callback(front.kill)
            yield front.start()
    finally:
        kill_all([member])


def wait_until_steady(proxy):
    seen = []

    def is_steady():
        seen.append((proxy.metric("client_memory_bytes"), resident_mib(proxy)))
        return len(seen) > 3 and seen[-1][0] <= seen[-4][0] + (1 << 20)

    poll(is_steady, "the memory of clients stops growing", 0.2)
    assert max(resident for _, resident in seen) < 200


def ranges_that_nobody_reads(proxy):
    with unread(proxy, *calls("KV/Range", range_request(*DATA), 1500)):
        wait_until_steady(proxy)


def watches_that_nobody_reads(proxy):
    with unread(proxy, *calls("Watch/Watch", watch(b"loud"), 700, flags=0)):
        for _ in range(5):
            proxy.member.client.put(b"loud", bytes(100_000))
        wait_until_steady(proxy)


def more_streams_than_a_member_allows(proxy):
    heads = [grpc_head(stream, "Lease/LeaseKeepAlive") for stream in range(1, 80, 2)]
    with unread(proxy, *heads, connections=30), proxy.connect() as client:
        poll(lambda: sum(proxy.in_flight().values()) >= 1200, proxy.in_flight)
        assert next(client.stream("Lease/LeaseKeepAlive", iter([message((1, 5))]), 10))


def watchers_without_end(proxy):
    with proxy.connect() as client, proxy.connect() as other:
        stream = WatchStream(other)
        assert not stream.create(b"before").get("canceled")
        responses = client.stream("Watch/Watch", (watch(b"/w/%d/" % number + bytes(2000), b"/w0") for number in range(6000)))
        assert len(list(itertools.islice(responses, 6000))) == 6000
        assert not stream.create(b"after" + bytes(3000)).get("canceled")
    # While etcd removes them, a flood of writes can delay a keep-alive beyond etcd's limit of one second.
    poll(
        lambda: web.metrics(proxy.member.client_port)["etcd_debugging_mvcc_watcher_total"][2][""] <= 1,
        "only the bystander's watcher is left",
    )


def clients_that_leave_with_open_calls(proxy):
    for count in [900] * 5 + [50] * 100:
        with socket.create_connection(("127.0.0.1", proxy.port)) as connection:
            connection.sendall(preface_then(*calls("KV/Put", put_request(b"k", b"v"), count)))
            connection.recv(9)


def requests_that_members_reject(proxy):
    for _ in range(10):
        assert web.request(proxy.port, "/version?x={a}|").status == 200
    odd = [head(stream, "GET", "/version", [("x", "a\x01b")], flags=5) for stream in range(1, 20, 2)]
    odd += [grpc_head(stream, "KV/Range", **{"grpc-timeout": "never"}) + grpc_data(stream, b"", 1) for stream in range(21, 40, 2)]
    with unread(proxy, *odd):
        wait_until_steady(proxy)


def a_flood_of_large_writes(proxy):
    assert set(flood(proxy, "KV/Put", put_request(b"large", bytes(1_000_000)), together=100)) == {"OK"}


def a_flood_of_large_reads(proxy):
    assert set(flood(proxy, "KV/Range", range_request(*DATA), together=300)) == {"OK"}


def a_flood_of_passwords(proxy):
    assert flood(proxy, "Auth/UserChangePassword", message((1, b"nobody"), (2, b"secret")), together=20)


MISBEHAVIOURS = [
    ranges_that_nobody_reads,
    watches_that_nobody_reads,
    more_streams_than_a_member_allows,
    watchers_without_end,
    clients_that_leave_with_open_calls,
    requests_that_members_reject,
    a_flood_of_large_writes,
    a_flood_of_large_reads,
    a_flood_of_passwords,
]


def failed_requests(proxy):
    requests = web.metrics(proxy.pages)["quorate_proxy_endpoint_requests_total"][2]
    return sum(count for labels, count in requests.items() if 'outcome="failed"' in labels)


@pytest.mark.variation(but="quorate-ranges_that_nobody_reads")
@pytest.mark.parametrize("misbehave", MISBEHAVIOURS, ids=lambda function: function.__name__)
def test_a_bystander_sees_no_error(proxy, misbehave):
    before = failed_requests(proxy)
    bystander = Bystander(proxy, b"bystander")
    try:
        poll(lambda: bystander.writes or bystander.error, "the bystander runs")
        misbehave(proxy)
        done = len(bystander.writes)
        poll(lambda: len(bystander.writes) > done or bystander.error, "the bystander goes on")
    finally:
        bystander.stop()
    assert bystander.error is None
    assert failed_requests(proxy) == before
