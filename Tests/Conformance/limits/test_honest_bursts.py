"""Bursts that honest clients cause, after a pause or by themselves, are slowed and not refused."""

import collections
import contextlib
import socket
import ssl
import threading

import pytest

from harness.client import Client, put_request, range_request
from harness.daemon import poll, quorate
from harness.http2 import frame, frames, grpc_data, grpc_head, preface_then
from harness.pause import paused
from harness.protobuf import message
from harness.streams import WatchStream
from harness.timing import DEADLINE

RST_STREAM, CANCEL = 3, (8).to_bytes(4, "big")


@pytest.fixture(params=["member", "proxy"])
def server(request, daemons, proxies):
    member = daemons(quorate(), "member").start()
    return member if request.param == "member" else proxies([member.client_url], mode="http").start()


def test_calls_that_time_out_during_a_pause_end_no_others(server):
    with Client(server.endpoint, options=[("grpc.enable_retries", 0)]) as client:
        watch = WatchStream(client)
        watch.create(b"a")
        with paused(server.process):
            write = client.start("KV/Put", put_request(b"a", b"1"))
            # In batches, so that each reset closely follows its request.
            for _ in range(10):
                reads = [client.start("KV/Range", range_request(b"a"), timeout=0.2) for _ in range(200)]
                assert {read.code().name for read in reads} == {"DEADLINE_EXCEEDED"}
        assert write.result() and watch.values(1) == [b"1"]


def test_a_connection_is_read_to_the_end_of_a_flood_of_resets(server):
    host, port = server.endpoint.removeprefix("http://").split(":")
    last = 40_001
    flood = [grpc_head(stream, "KV/Range") + frame(RST_STREAM, 0, stream, CANCEL) for stream in range(1, last, 2)]
    with socket.create_connection((host, int(port)), timeout=DEADLINE) as connection:
        connection.sendall(preface_then(*flood, grpc_head(last, "KV/Range"), grpc_data(last, range_request(b"a"), 1)))
        assert any(kind == 0 and stream == last for kind, _, stream, _ in frames(connection))


@pytest.mark.exclusive
def test_writes_that_exceed_the_allowance_together_all_succeed(server):
    with Client(server.endpoint) as client:
        client.put(b"a", b"1")
        with paused(server.process):
            writes = [client.start("KV/Put", put_request(b"a%d" % number, bytes(50_000))) for number in range(3000)]
        assert collections.Counter(write.details() or "OK" for write in writes) == {"OK": 3000}


def test_renewals_that_pile_up_at_a_proxy_are_all_answered(daemons, proxies):
    member = daemons(quorate(), "member").start()
    proxy = proxies([member.client_url], mode="http").start()
    sent = threading.Event()

    def renewals():
        for number in range(12_000):
            if number == 6000:
                sent.set()
            yield message((1, 7))

    with Client(proxy.endpoint) as client:
        with paused(member.process):
            responses = client.stream("Lease/LeaseKeepAlive", renewals())
            poll(lambda: sent.is_set() or responses.done(), "the renewals are sent")
        assert len(list(responses)) == 12_000


def test_no_handshake_is_computed_for_a_client_that_has_left(hosts):
    member = hosts.first()
    output = ssl.MemoryBIO()
    with pytest.raises(ssl.SSLWantReadError):
        ssl.create_default_context().wrap_bio(ssl.MemoryBIO(), output, server_hostname="localhost").do_handshake()
    hello = output.read()
    with contextlib.ExitStack() as stack:
        with paused(member.process):
            address = (member.address, member.client_port)
            connections = [stack.enter_context(socket.create_connection(address, timeout=DEADLINE)) for _ in range(40)]
            for connection in connections:
                connection.sendall(hello)
            for connection in connections[:20]:
                connection.shutdown(socket.SHUT_WR)
        assert [len(connection.recv(1)) for connection in connections] == [0] * 20 + [1] * 20
