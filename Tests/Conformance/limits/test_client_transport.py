"""The transport of member and proxy on real sockets: the memory budget, open JSON streams, and a client's GOAWAY."""

import socket
import time

import pytest

from harness import web
from harness.client import Client, put_request, range_request
from harness.daemon import poll, quorate
from harness.http2 import frame, frames, grpc_data, grpc_head, head, preface_then
from harness.timing import DEADLINE

DATA, HEADERS, SETTINGS, GOAWAY, WINDOW_UPDATE = 0, 1, 4, 7, 8
END_STREAM = 1
BUDGET = ("--client-memory-bytes", str(64 << 20))


@pytest.fixture(params=["server", "proxy"])
def front(request, daemons, proxies):
    """The port for clients, the port of the metrics, and their prefix."""
    member = daemons(quorate(), "m", flags=BUDGET).start()
    if request.param == "server":
        return member.client_port, member.client_port, "quorate_server"
    proxy = proxies([member.client_url], *BUDGET, mode="http")
    proxy.start_without_waiting()
    proxy.wait_for_all(1)
    return proxy.port, proxy.pages, "quorate_proxy"


@pytest.mark.exclusive
def test_a_flood_of_large_writes_is_slowed_and_not_refused(front):
    port, metrics_port, prefix = front
    with Client(f"127.0.0.1:{port}", timeout=DEADLINE) as client:
        calls = [client.start("KV/Put", put_request(b"k", bytes(500_000))) for _ in range(60)]
        assert [call.exception() for call in calls] == [None] * 60
    limited = web.metrics(metrics_port)[f"{prefix}_client_limited_total"][2]
    assert limited and all('action="slowed"' in labels and 'client="127.0.0.1"' in labels for labels in limited)
    # A member also keeps up to a quarter of the budget in its log.
    left = (1 << 17) + (16 << 20 if prefix == "quorate_server" else 0)
    poll(
        lambda: sum(web.metrics(metrics_port)[f"{prefix}_client_memory_bytes"][2].values()) < left,
        "the memory to be released",
    )


def test_a_json_watch_over_http2_takes_requests_while_it_is_answered(front):
    create = frame(DATA, 0, 1, b'{"create_request":{"key":"YQ=="}}\n')
    with socket.create_connection(("127.0.0.1", front[0]), timeout=DEADLINE) as connection:
        connection.sendall(preface_then(head(1, "POST", "/v3/watch"), create))
        lines = (payload for kind, _, _, payload in frames(connection) if kind == DATA)
        assert b'"created":true' in next(lines)
        connection.sendall(create)
        assert b'"watch_id":"1"' in next(lines)


def test_a_response_arrives_whole_after_the_clients_goaway(front):
    with Client(f"127.0.0.1:{front[0]}") as client:
        client.put(b"k", bytes(100_000))
    more = (1 << 20).to_bytes(4, "big")
    with socket.socket() as connection:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        connection.settimeout(DEADLINE)
        connection.connect(("127.0.0.1", front[0]))
        windows = frame(SETTINGS, 0, 0, b"\0\4" + more), frame(WINDOW_UPDATE, 0, 0, more)
        connection.sendall(
            preface_then(
                *windows, grpc_head(1, "KV/Range"), grpc_data(1, range_request(b"k"), END_STREAM), frame(GOAWAY, 0, 0, bytes(8))
            )
        )
        # Longer than the second for which other connections linger. A frame for a closed socket would reset the connection.
        time.sleep(1.5)
        connection.sendall(frame(WINDOW_UPDATE, 0, 0, more))
        assert any(kind == HEADERS and flags & END_STREAM for kind, flags, _, _ in frames(connection))
