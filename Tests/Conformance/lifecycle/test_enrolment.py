"""What enrolment refuses, and the certificates that it issues and renews."""

import base64
import hashlib
import json
import shutil
import socket
import ssl
import subprocess
import time

import pytest

from harness.daemon import clean_environment, poll
from harness.hosts import Hosts, run, writing
from harness.pki import Authority, Pair, openssl
from harness.timing import AS_SHIPPED, DEADLINE, DEADLINE_FLAGS
from harness.tls import passes_peer_port

ALPN = "quorate-enrol/1"


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    """For tests that leave the cluster as it was."""
    with Hosts(tmp_path_factory.mktemp("shared")) as made:
        made.first()
        yield made


def reencoded(token, change):
    """With changed contents and a valid checksum."""
    contents = bytearray(base64.urlsafe_b64decode(token.partition(".")[2] + "==")[:-4])
    change(contents)
    return "quorate1." + base64.urlsafe_b64encode(contents + hashlib.sha256(contents).digest()[:4]).decode().rstrip("=")


def flipping(offset):
    def change(contents):
        contents[offset] ^= 1

    return change


def exchange(host, pair, request, port=None, alpn=ALPN):
    """Sends the bytes over TLS, and returns all that comes back."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(pair.certificate, pair.key)
    context.set_alpn_protocols([alpn])
    with (
        socket.create_connection((host.address, port or host.client_port), DEADLINE) as plain,
        context.wrap_socket(plain) as secure,
    ):
        secure.sendall(request)
        return b"".join(iter(lambda: secure.recv(65536), b"")).decode()


def post(path):
    return f"POST {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: 2\r\n\r\n{{}}".encode()


def issued(host, out, *flags):
    assert (
        "any client certificate can read and write all keys"
        in host("cert", "issue", "--client", "app", "--out", out, *flags).stderr
    )
    return Pair(out / "cert.pem", out / "key.pem")


def proxy_pair(host):
    return Pair(host.folder / "proxy/pki/cert.pem", host.folder / "proxy/pki/key.pem")


def field(certificate, *names):
    return openssl("x509", "-noout", "-in", certificate, *names)


@pytest.mark.parametrize("role", ["member", "proxy"])
def test_bad_tokens_are_refused_with_the_reason(shared, role):
    first, host = shared.all[0], shared.new()
    token, short = first.invite(role), first.invite(role, "--ttl", "1s")
    over = time.time() + 2
    poll(lambda: time.time() > over, "the token expires")
    cases = [
        (short, "the token expired at"),
        (token[:-3], "altered or is incomplete"),
        (token[:40] + ("A" if token[40] != "A" else "B") + token[41:], "altered or is incomplete"),
        (reencoded(token, flipping(45)), "it was altered"),
        (reencoded(short, flipping(3)), "it was altered" if role == "proxy" else "the token expired at"),
        (reencoded(token, flipping(20)), "does not match the token"),
        ("hello", "not a join token"),
    ]
    for bad, reason in cases:
        done = host.join(bad, code=1)
        assert reason in done.stderr
        assert bad[-30:] not in done.stderr + first.log_text()
        assert not [path for path in host.folder.rglob("*") if path.is_file()]
    assert first.members() == [(first.name, False)]


def test_an_unreachable_newcomer_changes_nothing(shared, tmp_path):
    first, host = shared.all[0], shared.new()
    file = tmp_path / "token"
    file.write_text("\ufeff" + first("invite", "member").stdout, newline="\r\n")
    with socket.create_server(("127.0.0.1", 0)) as taken:
        done = host(
            "join",
            "--token-file",
            file,
            "--name",
            "n",
            "--address",
            "127.0.0.1",
            "--client-port",
            host.client_port,
            "--peer-port",
            taken.getsockname()[1],
            code=1,
        )
    assert "address already in use" in done.stderr.lower()
    secret = base64.urlsafe_b64decode(file.read_text().split(".")[1].strip() + "==")[41:57]
    body = json.dumps(
        {
            "secret": base64.b64encode(secret).decode(),
            "name": "n",
            "challenge": "c",
            "peerURL": f"https://{host.address}:{host.peer_port}",
        }
    )
    request = f"POST /v1/member HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: {len(body)}\r\n\r\n{body}".encode()
    response = exchange(first, issued(first, tmp_path / "app"), request)
    assert "cannot reach the new member" in response
    assert "PRIVATE KEY" not in response
    assert first.members() == [(first.name, False)]


def test_an_enrolment_connection_reaches_nothing_else(shared, tmp_path):
    first, stranger = shared.all[0], Authority(tmp_path / "ca").issue("root")
    for path in ("/v3/kv/range", "/metrics", "/health", "/etcdserverpb.KV/Range"):
        assert "not an enrolment request" in exchange(first, stranger, post(path))
    assert exchange(first, stranger, 2 * b"GET / HTTP/1.1\r\nhost: x\r\n\r\n").count(" 404 ") == 1
    assert " 413 " in exchange(first, stranger, b"POST /v1/ca HTTP/1.1\r\nhost: x\r\ncontent-length: 5000\r\n\r\n")
    assert exchange(first, stranger, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n") == ""
    assert "unknown authority" in exchange(first, stranger, post("/v1/renew"))
    with pytest.raises(OSError, match=r"(?i)unknown.ca|eof|reset|broken"):
        exchange(first, stranger, post("/v3/kv/range"), alpn="http/1.1")
    with pytest.raises(ssl.SSLError):
        exchange(first, stranger, post("/v1/ca"), port=first.peer_port)
    # Nor does an ordinary connection reach enrolment, and only a proxy may renew.
    app = issued(first, tmp_path / "app")
    assert " 404 " in exchange(first, app, post("/v1/ca"), alpn="http/1.1")
    assert "only a proxy certificate" in exchange(first, app, post("/v1/renew"))


def test_a_proxy_certificate_is_refused_on_the_peer_port_and_as_a_server(shared):
    first, worker, victim = shared.all[0], shared.new(), shared.new()
    token = first.invite("proxy")
    worker.join(token)
    shared.new().join(token)
    pair = proxy_pair(worker)
    assert "CN" not in field(pair.certificate, "-subject")
    with pytest.raises(OSError, match=r"(?i)unknown.ca|eof|reset|broken"):
        exchange(first, pair, post("/raft"), port=first.peer_port, alpn="http/1.1")
    poll(lambda: "signed by unknown authority" in first.log_text(), first.log_text)

    # A member that serves the worker's certificate, and the real CA.
    impostor = shared.new()
    impostor.init()
    for name in ("client-ca.key", "client-ca.pem"):
        shutil.copy(first.pki / name, impostor.pki)
    file = impostor.folder / "member.yaml"
    text = file.read_text().replace(
        f"{impostor.pki}/server.pem\n  key-file: {impostor.pki}/member.key", f"{pair.certificate}\n  key-file: {pair.key}"
    )
    file.write_text(text)
    assert "incompatible key usage" in victim.join(impostor.start().invite(), code=1).stderr


def test_real_etcdctl_with_an_issued_certificate(shared, reference, tmp_path):
    first = shared.all[0]
    pair = issued(first, tmp_path)
    files = ["--cacert", tmp_path / "ca.pem", "--cert", pair.certificate, "--key", pair.key]
    command = [
        reference.etcdctl,
        "--endpoints",
        f"https://{first.endpoint}",
        *DEADLINE_FLAGS,
        *files,
        "put",
        "a",
        "b",
    ]
    assert subprocess.run(command, capture_output=True, text=True, env=clean_environment(), check=True).stdout == "OK\n"
    openssl("verify", "-x509_strict", "-purpose", "sslclient", "-CAfile", tmp_path / "ca.pem", pair.certificate)
    assert {path.stat().st_mode & 0o777 for path in [*first.pki.glob("*.key"), pair.key]} == {0o600}


@pytest.mark.exclusive
def test_requests_are_rate_limited(hosts, tmp_path):
    first, stranger = hosts.first(), Authority(tmp_path / "ca").issue("stranger")
    poll(lambda: " 429 " in exchange(first, stranger, post("/v1/ca")), "a refusal", 0)
    hosts.new().join(first.invite("proxy"))


def test_short_lived_certificates_renew_without_a_restart(hosts):
    first, second, _ = hosts.three("--certificate-lifetime", "30s")
    proxy = hosts.proxy(first)
    files = [first.pki / "server.pem", first.pki / "admin.pem", second.pki / "peer.pem", proxy_pair(proxy).certificate]
    before = [(field(file, "-serial"), field(file, "-subject", "-ext", "extendedKeyUsage,subjectAltName")) for file in files]
    with writing(proxy):
        for file, (serial, rest) in zip(files, before, strict=True):
            poll(lambda file=file, serial=serial: field(file, "-serial") != serial, f"{file} is renewed", 0.5)
            assert field(file, "-subject", "-ext", "extendedKeyUsage,subjectAltName") == rest
    poll(lambda: first.members() and "new client TLS files are in use" in first.log_text(), first.log_text)


def test_a_member_renews_at_start_without_a_quorum(hosts):
    hosts.timing = AS_SHIPPED
    first = hosts.first()
    second = hosts.joined(first, "--voter")
    first.await_members(first, second)
    first.kill()
    second.kill()
    (first.pki / "peer.pem").write_text("damaged")
    file = first.folder / "member.yaml"
    file.write_text(
        file.read_text().replace(f"advertise-client-urls: https://{first.address}", "advertise-client-urls: https://moved.test")
    )
    first.spawn()
    poll(lambda: first.log_text().count("renewed a certificate") == 2, first.log_text)
    assert "DNS:moved.test" in field(first.pki / "server.pem", "-ext", "subjectAltName")
    second.start()


def test_a_revoked_proxy_cannot_renew(hosts, tmp_path):
    first, revoked, other = hosts.first(), hosts.new(), hosts.new()
    for host in (revoked, other):
        host.join(first.invite("proxy"))
    authority = Authority(tmp_path / "ca")
    authority.certificate, authority.key = first.pki / "client-ca.pem", first.pki / "client-ca.key"
    first.configure(f"client-crl-file: {authority.revoke(proxy_pair(revoked))}")
    first.kill()
    first.start()
    assert "revoked" in exchange(first, proxy_pair(revoked), post("/v1/renew"))
    assert "BEGIN CERTIFICATE" in exchange(first, proxy_pair(other), post("/v1/renew"))


def test_an_intermediate_of_the_operator(hosts, tmp_path):
    root = Authority(tmp_path / "root")
    openssl(
        "req", "-x509", "-newkey", "ed25519", "-nodes", "-keyout", tmp_path / "ca.key", "-out", tmp_path / "ca.pem", "-days", 30,
        "-CA", root.certificate, "-CAkey", root.key, "-subj", "/CN=intermediate",
        "-addext", "basicConstraints=critical,CA:TRUE,pathlen:0",
    )  # fmt: skip
    (tmp_path / "chain.pem").write_text((tmp_path / "ca.pem").read_text() + root.certificate.read_text())
    assert "belongs to none" in hosts.new().init("--ca-cert", tmp_path / "ca.pem", "--ca-key", root.key, code=1).stderr
    first = hosts.first("--ca-cert", tmp_path / "chain.pem", "--ca-key", tmp_path / "ca.key")
    second = hosts.joined(first)
    pair = issued(second, tmp_path / "app")
    openssl("verify", "-CAfile", tmp_path / "app/ca.pem", pair.certificate, first.pki / "server.pem")
    assert "renewed" not in first.log_text()
    # Other certificates from the root do not open the cluster.
    with pytest.raises(OSError, match=r"(?i)unknown.ca|eof|reset|broken"):
        exchange(first, root.issue("other"), post("/v3/kv/range"), alpn="http/1.1")


def test_with_the_operators_certificates_only_those_of_the_peer_port_are_issued(hosts, tmp_path):
    authority = Authority(tmp_path / "ca")

    def files(host, **options):
        pair = authority.issue(host.name, names=f"IP:{host.address},IP:127.0.0.1", **options)
        return ["--cert", pair.certificate, "--key", pair.key, "--cacert", authority.certificate]

    first, second, worker = hosts.new(), hosts.new(), hosts.new()
    assert f"not valid for {first.address}" in first.init(*files(second), code=1).stderr
    first.init(*files(first))
    token = first.start().invite()
    assert "pass --cert, --key and --cacert" in second.join(token, code=1).stderr
    own = files(second)
    assert "without --peer-cert" in second.join(token, *own, *as_peer_flags(own), code=1).stderr
    second.join(token, *own)
    second.start()
    app = authority.issue("app", names="IP:127.0.0.1")
    assert not any(passes_peer_port(host, app) for host in (first, second))
    assert "pass --cert, --key and --cacert" in worker.join(first.invite("proxy"), code=1).stderr
    worker.join(first.invite("proxy"), *files(worker, subject="/O=proxy"))
    with writing(worker.start("proxy")):
        assert "has no CA key" in first("cert", "issue", "--client", "app", "--out", tmp_path / "app", code=1).stderr
    assert {file.name for file in tmp_path.glob("host*/**/*.key")} == {"peer-ca.key", "member.key"}


def as_peer_flags(flags):
    return [f"--peer-{word[2:]}" if str(word).startswith("--") else word for word in flags]


def test_one_ca_for_both_ports_needs_the_names_of_the_peers(hosts, tmp_path):
    authority, first, second = Authority(tmp_path / "ca"), hosts.new(), hosts.new()

    def files(host):
        pair = authority.issue(host.name, names=f"IP:{host.address},IP:127.0.0.1")
        return ["--cert", pair.certificate, "--key", pair.key, "--cacert", authority.certificate]

    own = files(first)
    assert "would open the peer port" in first.init(*own, *as_peer_flags(own), code=1).stderr
    assert not first.pki.exists()
    first.configure(f"peer-transport-security:\n  allowed-cn: [{first.name}, {second.name}]")
    first.init(*own)
    token, unlisted = first.start().invite(), hosts.new()
    assert "add it to peer-cert-allowed-cn" in unlisted.join(token, *files(unlisted), code=1).stderr
    second.join(token, *files(second))
    app = authority.issue("app", names="IP:127.0.0.1")
    assert not any(passes_peer_port(host, app) for host in (first, second.start()))


def test_membership_commands_work_with_authentication(hosts):
    first = hosts.first()
    for words in (["user", "add", "root", "--no-password"], ["user", "grant-role", "root", "root"], ["auth", "enable"]):
        first.ctl(*words)
    second = hosts.joined(first, "--voter")
    first.await_members(first, second)
    run("backup", "create", "--config-file", second.folder / "backup.yaml")
    second("leave")
    first.await_members(first)


@pytest.mark.variation
def test_replacing_the_cas(hosts, tmp_path):
    """As docs/reference/certificates.md describes it."""
    first = hosts.first("--certificate-lifetime", "60s")
    proxy = hosts.proxy(first)
    fresh = hosts.new()
    fresh.init()
    with writing(proxy):
        for side in ("client", "peer"):
            with (first.pki / f"{side}-ca.pem").open("a") as bundle:
                bundle.write((fresh.pki / f"{side}-ca.pem").read_text())
        proxy.join(first.invite("proxy"))
        for side in ("client", "peer"):
            shutil.copy(fresh.pki / f"{side}-ca.key", first.pki)
        poll(lambda: first.log_text().count("the CA has changed") == 3, first.log_text, 0.2)
        assert "the CA has been replaced" in exchange(first, proxy_pair(proxy), post("/v1/renew"))
        proxy.join(first.invite("proxy"))
        for side in ("client", "peer"):
            shutil.copy(fresh.pki / f"{side}-ca.pem", first.pki)
    openssl("verify", "-CAfile", fresh.pki / "client-ca.pem", proxy_pair(proxy).certificate, first.pki / "server.pem")
    assert not (proxy.folder / "proxy.yaml.previous").exists()
    assert "BEGIN CERTIFICATE" in exchange(first, proxy_pair(proxy), post("/v1/renew"))
    assert issued(first, tmp_path / "app")
