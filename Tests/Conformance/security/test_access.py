"""Who may call over plain HTTP: --cors, --host-whitelist, --listen-client-http-urls, as etcd answers."""

import contextlib
import http.client

import grpc
import pytest

from harness import web
from harness.client import Client
from harness.daemon import etcd, free_ports, poll, quorate
from harness.timing import DEADLINE


@pytest.fixture
def pair(daemons, reference):
    def make(*flags):
        made = [daemons(etcd(reference), "reference", flags=flags), daemons(quorate(), "ours", flags=flags)]
        return [daemon.start() for daemon in made]

    return make


def seen(daemon, path="/health", method="GET", **headers):
    reply = web.request(daemon.client_port, path, method, headers=headers)
    return reply.comparable({f"127.0.0.1:{daemon.client_port}": "<CLIENT>"})


def test_origins(pair):
    reference, ours = pair("--cors", "http://one.example:80,http://two.example:8080")
    for method in ("GET", "OPTIONS", "POST"):
        for headers in ({"Origin": "http://one.example:80"}, {"Origin": "http://two.example:8080"}, {}):
            assert seen(ours, method=method, **headers) == seen(reference, method=method, **headers), (headers, method)
        for origin in ("http://three.example", "null"):
            assert seen(ours, method=method, Origin=origin)[0] == 403
    allowed = seen(ours, Origin="http://one.example:80")[1]["access-control-allow-origin"]
    assert allowed == "http://one.example:80"


def test_clients_that_are_not_browsers_may_use_an_alias(daemons, proxies):
    member = daemons(quorate(), "ours").start()
    proxy = proxies([member.client_url], "--v2-prefix", "/v2", mode="http").start()
    assert web.request(proxy.port, "/v2/keys", headers={"Host": "etcd.internal"}).status == 200
    upgrade = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": "a" * 22 + "=="}
    for port in (member.client_port, proxy.port):
        headers = upgrade | {"Host": f"etcd.internal:{port}", "Origin": f"http://etcd.internal:{port}"}
        assert web.request(port, "/v3/watch", headers=headers).status == 101
        assert web.request(port, "/v3/watch", headers=headers | {"User-Agent": "Mozilla/5.0"}).status == 403


def test_hosts(pair):
    reference, ours = pair("--host-whitelist", "localhost,127.0.0.1,[::1]")
    hosts = ("localhost", "localhost:2379", "127.0.0.1:1", "evil.example", "evil.example:80", "[::1]:80", "::1", "a:b:c")
    for host in hosts:
        for method in ("GET", "OPTIONS"):
            assert seen(ours, method=method, Host=host) == seen(reference, method=method, Host=host), (host, method)
    assert seen(ours, Host="evil.example")[0] == 421
    # gRPC is not asked for its authority.
    ours.client.put(b"a", b"1")


def answers(port, path="/health"):
    with contextlib.suppress(OSError):
        return web.raw(port, b"GET %s HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n" % path.encode(), half_close=False)[:12]
    return b""


def test_http_apart_from_grpc(daemons, reference):
    for software in (etcd(reference), quorate()):
        (port,) = free_ports(1)
        flags = ["--listen-client-http-urls", f"http://127.0.0.1:{port}"]
        daemon = daemons(software, software.name, flags=flags).start()
        assert daemon.client.put(b"a", b"1")
        for path in ("/health", "/version", "/metrics", "/readyz"):
            assert answers(port, path) == b"HTTP/1.1 200", (software, path)
            assert not answers(daemon.client_port, path).startswith(b"HTTP/1.1 2"), (software, path)
        with Client(f"127.0.0.1:{port}", timeout=2) as client, pytest.raises(grpc.RpcError):
            client.put(b"a", b"2")
        assert daemon.client.get(b"a") == b"1"
        poll(lambda: '"traffic":"http"' in daemon.log_text() and '"traffic":"grpc"' in daemon.log_text(), daemon.log_tail)


def test_watch_metrics_add_up_both_kinds_of_listener(daemons):
    (port,) = free_ports(1)
    member = daemons(quorate(), "ours", flags=["--listen-client-http-urls", f"http://127.0.0.1:{port}"]).start()

    def metric(name):
        return web.metrics(port)[f"etcd_debugging_mvcc_{name}"][2][""]

    # Each listener has to reach the loop that serves the other, and a member has up to 16.
    with contextlib.ExitStack() as stack:
        streams = [stack.enter_context(stack.enter_context(member.connect()).watch(b"a")) for _ in range(16)]
        assert all(next(stream)["created"] for stream in streams)
        member.client.put(b"a", b"1")
        poll(lambda: metric("events_total") == 16, "the events are counted")
        for _ in range(16):
            gateway = stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=DEADLINE)))
            gateway.request("POST", "/v3/watch", '{"create_request": {"key": "Yg=="}}')
            assert b'"created":true' in stack.enter_context(gateway.getresponse()).readline()
        assert metric("events_total") == 16
        poll(lambda: metric("watcher_total") == 32, "all watchers are counted")
