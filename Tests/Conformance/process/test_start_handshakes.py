"""TLS clients that dial a member while it opens its data."""

import concurrent.futures
import contextlib
import os
import socket
import ssl
from collections.abc import Callable

import pytest

from harness import web
from harness.client import Client, put_request
from harness.daemon import Daemon, poll, quorate
from harness.hosts import run
from harness.http2 import frames, head, preface_then
from harness.pki import ClusterTLS
from harness.timing import DEADLINE

HEADERS, GOAWAY = 1, 7


@pytest.fixture
def tls(tmp_path):
    return ClusterTLS(tmp_path / "pki")


def probe(member: Daemon, tls: ClusterTLS, path: str) -> int | None:
    with contextlib.suppress(OSError):
        return web.request(member.client_port, path, context=tls.connecting).status


def starting(daemons: Callable[..., Daemon], tls: ClusterTLS, seconds: int) -> Daemon:
    flags = [flag for pair in zip(tls.flags[2::4], tls.flags[3::4], strict=True) for flag in pair]
    member = daemons(quorate(), "m", flags=flags, environment={"QUORATE_TEST_SLOW_REPLAY": str(seconds)})
    member.client_scheme = "https"
    member.spawn()
    poll(lambda: probe(member, tls, "/livez") == 200, member.log_tail)
    return member


def dial(member: Daemon, tls: ClusterTLS, protocols: list[str], timeout: float = DEADLINE) -> ssl.SSLSocket:
    tls.connecting.set_alpn_protocols(protocols)
    plain = socket.create_connection(("127.0.0.1", member.client_port), timeout)
    return tls.connecting.wrap_socket(plain, server_hostname="localhost", do_handshake_on_connect=False)


def first_response(link: ssl.SSLSocket, path: str) -> int:
    """The kind of the frame that answers or ends the request."""
    link.do_handshake()
    link.sendall(preface_then(head(1, "GET", path, flags=5)))
    return next(frame[0] for frame in frames(link) if frame[0] in (HEADERS, GOAWAY))


def test_grpc_clients_are_served_on_their_first_connection(daemons, tls):
    member = starting(daemons, tls, 5)
    patient = [("grpc.initial_reconnect_backoff_ms", 20_000), ("grpc.min_reconnect_backoff_ms", 20_000)]
    with Client(member.endpoint, credentials=tls.credentials, options=patient) as client:
        assert isinstance(client.outcome("KV/Put", put_request(b"a", b"1")), bytes)


def test_probes_are_answered_while_grpc_clients_wait(daemons, tls):
    member = starting(daemons, tls, 600)
    with dial(member, tls, ["grpc-exp", "h2"]) as waiting, concurrent.futures.ThreadPoolExecutor() as pool:
        handshake = pool.submit(waiting.do_handshake)
        for _ in range(3):
            with dial(member, tls, ["h2", "http/1.1"]) as link:
                assert first_response(link, "/livez") == HEADERS
        tls.connecting.set_alpn_protocols(["http/1.1"])
        assert (probe(member, tls, "/livez"), probe(member, tls, "/health")) == (200, 503)
        is_waiting = not handshake.done()
        member.stop()
    assert is_waiting


def test_commands_get_the_reason_instead_of_waiting(daemons, tls):
    member = starting(daemons, tls, 600)
    refused = run("ctl", "endpoint", "status", "--endpoints", member.client_url, *tls.words, code=1)
    assert "the member is starting" in refused.stderr
    status = run("status", member.client_url, *tls.words, code=1)
    assert status.stdout.startswith("UNHEALTHY") and "the member is starting" in status.stdout


def test_clients_that_stop_waiting_keep_no_descriptor(daemons, tls):
    member = starting(daemons, tls, 600)

    def descriptors() -> int:
        return len(os.listdir(f"/proc/{member.process.pid}/fd"))

    before = descriptors()
    with contextlib.ExitStack() as stack:
        for _ in range(50):
            link = stack.enter_context(dial(member, tls, ["h2"]))
            link.setblocking(False)
            with pytest.raises(ssl.SSLWantReadError):
                link.do_handshake()
        poll(lambda: descriptors() >= before + 45, "the member has accepted them")
    poll(lambda: descriptors() <= before + 5, "the member has closed them")
