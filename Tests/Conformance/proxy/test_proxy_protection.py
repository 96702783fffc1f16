"""What the operator of a proxy asked to be protected: by certificates, by --readonly, and against files that say less than they seem to."""

import json
import os
import socket
import ssl
import subprocess

import pytest
from harness import web
from harness.client import Client
from harness.daemon import clean_environment, etcd, free_ports, poll, quorate
from harness.pki import Authority
from harness.timing import DEADLINE
from harness.trio import Trio

PUT = '{"key":"YQ==","value":"Yg=="}'


@pytest.fixture
def member(daemons, reference):
    return daemons(etcd(reference), "member").start()


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    authority = Authority(tmp_path_factory.mktemp("protection") / "ca")
    authority.pair = authority.issue("proxy")
    return authority


# MARK: Certificates


def handshake(port, context):
    """Whether a client gets as far as an answer."""
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=DEADLINE) as raw, context.wrap_socket(raw, server_hostname="localhost") as secure:
            secure.sendall(b"GET /health HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n")
            return secure.recv(12) == b"HTTP/1.1 200"
    except (ssl.SSLError, ConnectionError):
        return False


def answers_plaintext(port):
    try:
        return b"HTTP/1.1 200" in web.raw(port, b"GET /health HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n", half_close=False)
    except (ConnectionError, TimeoutError):
        return False


@pytest.mark.parametrize("name", ["etcd", "quorate"])
@pytest.mark.parametrize("demands", [False, True])
def test_a_proxy_with_certificates_speaks_tls_alone(member, authority, tmp_path, name, demands):
    """By etcd's command line, where the authority alone demands certificates of clients, and by its own."""
    (tmp_path / "etcd").symlink_to(os.path.abspath(quorate().command[0]))
    port, pages = free_ports(2)
    etcds = [tmp_path / "etcd", "grpc-proxy", "start", f"--listen-addr=127.0.0.1:{port}", f"--metrics-addr=https://127.0.0.1:{pages}"]
    own = [quorate().command[0], "proxy", "--listen-client-urls", f"https://127.0.0.1:{port}", "--listen-metrics-urls", f"https://127.0.0.1:{pages}"]
    files = ["--cert-file", authority.pair.certificate, "--key-file", authority.pair.key]
    files += ["--trusted-ca-file", authority.certificate] if demands else []
    with open(tmp_path / "log", "wb") as log:
        process = subprocess.Popen(
            [*(etcds if name == "etcd" else own), "--endpoints", member.endpoint, "--data-dir", tmp_path / "data", *files],
            stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=tmp_path, env=clean_environment(),
        )  # fmt: skip
    try:
        poll(lambda: handshake(port, authority.context(authority.pair)), lambda: (tmp_path / "log").read_text()[-2000:])
        for place in (port, pages):
            assert handshake(place, authority.context(authority.pair))
            assert handshake(place, authority.context()) != demands
            assert not answers_plaintext(place)
    finally:
        process.terminate()
        assert process.wait(DEADLINE) == 0


@pytest.mark.parametrize(
    ("flags", "named"),
    [
        (["--listen-client-urls", "http://127.0.0.1:PORT", "PAIR"], "--cert-file"), (["--auto-tls", "--listen-client-urls", "http://127.0.0.1:PORT"], "--auto-tls"),
        (["--client-cert-auth"], "--client-cert-auth"), (["--mode", "tcp", "PAIR"], "--mode tcp"), (["--listen-client-urls", "https://127.0.0.1:PORT"], "--cert-file"),
    ],
)  # fmt: skip
def test_what_cannot_be_protected_does_not_start(authority, tmp_path, flags, named):
    (port,) = free_ports(1)
    pair = ["--cert-file", str(authority.pair.certificate), "--key-file", str(authority.pair.key)]
    words = [word for flag in flags for word in (pair if flag == "PAIR" else [flag.replace("PORT", str(port))])]
    done = subprocess.run([quorate().command[0], "proxy", *words], capture_output=True, text=True, timeout=DEADLINE, cwd=tmp_path, env=clean_environment())
    assert done.returncode not in (0, None) and named in done.stderr, done.stderr


# MARK: --readonly

H2C = "connection: Upgrade, HTTP2-Settings\r\nupgrade: h2c\r\nhttp2-settings: AAMAAABkAAQAoAAAAAIAAAAA\r\n"
WEBSOCKET = "connection: Upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n"


@pytest.mark.parametrize("offer", [H2C, WEBSOCKET, "connection: Upgrade\r\nupgrade: anything\r\n"], ids=["h2c", "websocket", "other"])
def test_nothing_joined_carries_a_write(member, proxies, offer):
    """What curl --http2 and Java's client begin with, and a write on the same connection."""
    proxy = proxies([member.client_url], "--readonly", mode="http").start()
    write = f"POST /v3/kv/put HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: {len(PUT)}\r\n\r\n{PUT}"
    for path in ("/version", "/v2/keys/a", "/v3/kv/range", "/v3/kv/put", "/%763/kv/put", "/v3/kv/%70ut", "//v3/kv/put", "/x/../v3/kv/put"):
        answer = web.raw(proxy.port, f"GET {path} HTTP/1.1\r\nhost: x\r\n{offer}\r\n{write}".encode(), timeout=2)
        assert b" 101 " not in answer or path == "/v3/kv/range", (path, answer)
        # A frame of text, unmasked as no client may send it, and as one does.
        masked = bytes([0x81, 0x80 | len(PUT), 0, 0, 0, 0]) + PUT.encode()
        web.raw(proxy.port, f"GET {path} HTTP/1.1\r\nhost: x\r\n{offer}\r\n".encode() + masked, timeout=2)
    assert member.client.get(b"a") is None


# MARK: Endpoints


@pytest.mark.variation
def test_a_file_saved_on_windows_takes_nobody_away(daemons, proxies, reference, tmp_path):
    trio = Trio(daemons, etcd(reference))
    file = tmp_path / "endpoints"
    file.write_text("\n".join(trio.urls) + "\n")
    proxy = proxies([], "--endpoints-file", file, "--refresh-interval", "0", mode="http").start()
    proxy.wait_for_all(3)
    text, fewer = ("\r\n".join(urls) + "\r\n" for urls in (trio.urls, trio.urls[:2]))
    table = 'Endpoint\r\n"' + '"\r\n"'.join(trio.urls) + '"\r\n'
    contents = [fewer.encode(), text.encode("utf-16"), b"\xef\xbb\xbf" + fewer.encode(), table.encode(), "\r".join(trio.urls[:2]).encode()]
    # Two endpoints and three in turn, so that there is something to see.
    for turn, content in enumerate(contents):
        file.write_bytes(content)
        proxy.wait_for_all(2 + turn % 2)
    file.write_bytes(text.encode("utf-16")[:-3])
    poll(lambda: "UTF-16" in proxy.log_tail(5), proxy.log_tail)
    assert sorted(proxy.states()) == sorted(trio.urls[:2])


def test_a_restored_cluster_is_followed_and_the_reason_told(daemons, proxies, reference):
    """Another cluster at the same address, as after a restore with a new token."""
    old = daemons(etcd(reference), "old").start()
    proxy = proxies([old.client_url], "--refresh-interval", "0", mode="http").start()
    old.kill()
    new = daemons(etcd(reference), "new")
    new.client_port, new.flags = old.client_port, [*new.flags, "--initial-cluster-token", "restored"]
    new.start()
    poll(lambda: "it belongs to cluster" in proxy.log.read_text(), proxy.log_tail)
    with Client(proxy.endpoint, timeout=DEADLINE) as client:
        client.put(b"a", b"1")
    assert new.client.get(b"a") == b"1"


def test_a_connection_that_offered_http2_goes_on(member, proxies):
    """It is answered by whichever member is chosen, request by request."""
    proxy = proxies([member.client_url], mode="http").start()
    with socket.create_connection(("127.0.0.1", proxy.port), timeout=DEADLINE) as connection:
        reader = connection.makefile("rb")
        for _ in range(3):
            connection.sendall(f"GET /version HTTP/1.1\r\nhost: x\r\n{H2C}\r\n".encode())
            assert reader.readline().startswith(b"HTTP/1.1 200")
            length = 0
            while (line := reader.readline().strip().lower()) != b"":
                length = int(line.split(b":")[1]) if line.startswith(b"content-length:") else length
            assert json.loads(reader.read(length))["etcdserver"]
