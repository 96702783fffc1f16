"""Another cluster takes over a member's address between two probes. No request may reach it."""

import contextlib
import json
import socket

import pytest

from harness import web
from harness.client import Client, range_request
from harness.daemon import etcd, poll, quorate
from harness.link import Link
from harness.streams import WebSocket, encoded
from harness.trio import enable_root
from harness.upstreams import Gate

RARE_PROBES = ["--probe-interval", "1h", "--probe-timeout", "20s"]
PUT = json.dumps({"key": encoded(b"k"), "value": encoded(b"v")})


def start_proxy(proxies, link, own, mode):
    """It prefers the link, and can also reach its own cluster directly."""
    url = f"http://{link.endpoint}"
    proxy = proxies([url, own.client_url], "--prefer-endpoints", link.endpoint, mode=mode, probes=RARE_PROBES)
    proxy.start_without_waiting()
    return proxy.wait_for_all(2)


@pytest.mark.parametrize("software", ["quorate", pytest.param("etcd", marks=pytest.mark.variation)])
@pytest.mark.parametrize("protocol", ["grpc", "json", "websocket", "tcp"])
def test_a_write_goes_to_the_proxys_own_cluster(daemons, proxies, reference, software, protocol):
    program = quorate() if software == "quorate" else etcd(reference)
    own, other = (daemons(program, name, name=name).start() for name in ("own", "other"))
    with Link(("127.0.0.1", own.client_port)) as link:
        proxy = start_proxy(proxies, link, own, "tcp" if protocol == "tcp" else "http")
        link.address = ("127.0.0.1", other.client_port)
        # In http mode, the probes' connection even stays with the old member, as after a change in DNS.
        if protocol == "tcp":
            link.close_connections()
        if protocol == "json":
            assert web.request(proxy.port, "/v3/kv/put", "POST", PUT).status == 200
        elif protocol == "websocket":
            with WebSocket(proxy.port) as watch:
                watch.send(json.dumps({"create_request": {"key": encoded(b"k")}}))
                header = json.loads(watch.receive())["result"]["header"]
            assert int(header["cluster_id"]) == own.client.put(b"k", b"v")["header"]["cluster_id"]
        else:
            with Client(proxy.endpoint) as client:
                client.put(b"k", b"v")
        assert (own.client.get(b"k"), other.client.get(b"k")) == (b"v", None)
        poll(lambda: proxy.states()[f"http://{link.endpoint}"] == "forbidden", proxy.states)


@pytest.mark.parametrize("software", ["quorate", "etcd"])
@pytest.mark.parametrize("protocol", ["grpc", "json"])
def test_a_cluster_with_authentication_is_identified_without_a_user(daemons, proxies, reference, software, protocol):
    program = quorate() if software == "quorate" else etcd(reference)
    own, other = (daemons(program, name, name=name, flags=["--bcrypt-cost", "4"]).start() for name in ("own", "other"))
    with Link(("127.0.0.1", own.client_port)) as link:
        proxy = start_proxy(proxies, link, own, "http")
        for member in (own, other):
            enable_root(member.client)
        link.address = ("127.0.0.1", other.client_port)
        if protocol == "json":
            login = web.request(proxy.port, "/v3/auth/authenticate", "POST", '{"name":"root","password":"pw"}')
            token = json.loads(login.text)["token"]
        else:
            with Client(proxy.endpoint) as client:
                token = client.log_in("root", "pw")
        with Client(own.endpoint, metadata=[("token", token)]) as client:
            assert isinstance(client.outcome("KV/Range", range_request(b"k")), bytes)


@pytest.mark.parametrize("mode", ["http", "tcp"])
def test_probes_identify_an_etcd_that_refuses_status(daemons, proxies, reference, mode):
    own, other = (daemons(etcd(reference), name, name=name, flags=["--bcrypt-cost", "4"]).start() for name in ("own", "other"))
    expected = own.client.status()["header"]["cluster_id"]
    for member in (own, other):
        enable_root(member.client)
    proxy = proxies([own.client_url, other.client_url], mode=mode, probes=[])
    proxy.start_without_waiting()
    proxy.wait_for_all(1)
    # The proxy chooses its cluster only when both endpoints have been probed.
    poll(lambda: proxy.states() == {own.client_url: "serving", other.client_url: "forbidden"}, proxy.states)
    assert int(json.loads(web.request(proxy.pages, "/proxy/endpoints").text)["cluster_id"], 16) == expected


def test_a_v2_write_is_checked_where_etcd_has_no_gateway(daemons, proxies, reference):
    flags = ["--enable-v2", "--enable-grpc-gateway=false"]
    own, other = (daemons(etcd(reference), name, name=name, flags=flags).start() for name in ("own", "other"))
    with Link(("127.0.0.1", own.client_port)) as link:
        proxy = start_proxy(proxies, link, own, "http")
        link.address = ("127.0.0.1", other.client_port)
        assert web.request(proxy.port, "/v2/keys/k?value=v", "PUT").status == 201
    assert [web.request(member.client_port, "/v2/keys/k").status for member in (own, other)] == [200, 404]


class ClosingBalancer(Gate):
    """Passes gRPC and WebSockets, and has every other connection closed after its first response."""

    def copy(self, one, other):
        with contextlib.suppress(OSError):
            first = one.recv(65536)
            is_plain = first.startswith((b"GET ", b"POST ")) and b"websocket" not in first
            other.sendall(first.replace(b"\r\n", b"\r\nConnection: close\r\n", 1) if is_plain else first)
        Gate.copy(one, other)


def test_a_load_balancer_that_closes_connections_is_identified_by_a_probe(daemons, proxies):
    own, other = (daemons(quorate(), name, name=name).start() for name in ("own", "other"))
    balancer = ClosingBalancer(own.client_port)
    proxy = proxies([balancer.url], "--refresh-interval", "0", "--cluster-id", f"{own.client.status()['header']['cluster_id']:x}",
                    mode="http", probes=RARE_PROBES).start()  # fmt: skip
    for _ in range(3):
        assert web.request(proxy.port, "/v3/kv/put", "POST", PUT).status == 200
    with WebSocket(proxy.port) as watch:
        watch.send(json.dumps({"create_request": {"key": encoded(b"k")}}))
        assert json.loads(watch.receive())["result"]["created"]
    balancer.member = ("127.0.0.1", other.client_port)
    for connection in balancer.held:
        with contextlib.suppress(OSError):
            connection.shutdown(socket.SHUT_RDWR)
    assert web.request(proxy.port, "/v3/kv/put", "POST", PUT).status == 503
    assert other.client.get(b"k") is None
