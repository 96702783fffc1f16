"""Open connections of members and proxies, after a change of a CA bundle or a CRL."""

import contextlib
import http.client
import subprocess

import pytest

from harness.daemon import clean_environment, free_ports, poll, quorate
from harness.hosts import run
from harness.pki import Authority
from harness.timing import DEADLINE


@contextlib.contextmanager
def running(role, flags, folder):
    log = folder / f"{role}.log"
    command = [quorate().command[0], role, "--data-dir", folder / role, *flags]
    with log.open("w") as file, subprocess.Popen(command, stdout=file, stderr=file, env=clean_environment()) as process:
        try:
            text = "ready to serve client requests" if role == "member" else "serving clients"
            poll(lambda: text in log.read_text(), log.read_text)
            yield log
        finally:
            process.kill()


def responds(connection):
    try:
        connection.request("GET", "/health?serializable=true")
        return bool(connection.getresponse().read())
    except (OSError, http.client.HTTPException):
        return False


@pytest.mark.parametrize("role", ["member", pytest.param("proxy", marks=pytest.mark.variation)])
def test_only_the_connections_of_a_removed_ca_or_a_listed_certificate_end(tmp_path, role):
    old, new = Authority(tmp_path / "old", "old"), Authority(tmp_path / "new", "new")
    pair, bundle = new.issue("server"), tmp_path / "bundle.crt"
    bundle.write_bytes(old.certificate.read_bytes() + new.certificate.read_bytes())
    revoked = new.revoke()
    port, other = free_ports(2)
    url = f"https://127.0.0.1:{port}"
    flags = {
        "member": ["--advertise-client-urls", url, "--listen-peer-urls", f"http://127.0.0.1:{other}"],
        "proxy": ["--endpoints", f"127.0.0.1:{other}", "--listen-metrics-urls", ""],
    }[role]
    flags += ["--listen-client-urls", url, "--cert-file", pair.certificate, "--key-file", pair.key]
    flags += ["--client-cert-auth", "--trusted-ca-file", bundle, "--client-crl-file", revoked]

    with running(role, flags, tmp_path) as log, contextlib.ExitStack() as stack:

        def connect(certificate):
            context = new.context(certificate)
            connection = http.client.HTTPSConnection("localhost", port, timeout=DEADLINE, context=context)
            stack.callback(connection.close)
            connection.connect()
            connection.auto_open = False
            return connection

        stolen = new.issue("stolen")
        former, listed, present = connect(old.issue("client")), connect(stolen), connect(new.issue("client"))
        assert all(map(responds, (former, listed, present)))
        bundle.write_bytes(new.certificate.read_bytes())
        new.revoke(stolen)
        poll(lambda: responds(present) and not responds(former) and not responds(listed), log.read_text, 0.2)
        assert responds(present)


@pytest.mark.variation
def test_a_proxy_leaves_a_member_whose_ca_it_no_longer_trusts(tmp_path):
    old, new = Authority(tmp_path / "old", "old"), Authority(tmp_path / "new", "new")
    pair, bundle = old.issue("server"), tmp_path / "bundle.crt"
    bundle.write_bytes(old.certificate.read_bytes())
    port, peer, front = free_ports(3)
    url = f"https://localhost:{port}"
    member = ["--listen-client-urls", url, "--advertise-client-urls", url, "--listen-peer-urls", f"http://127.0.0.1:{peer}"]
    member += ["--cert-file", pair.certificate, "--key-file", pair.key]
    proxy = ["--listen-client-urls", f"http://127.0.0.1:{front}", "--listen-metrics-urls", "", "--endpoints", url]
    proxy += ["--cacert", bundle]

    def writes():
        return run("ctl", "--endpoints", f"127.0.0.1:{front}", "--command-timeout=2s", "put", "k", "v", code=None).returncode == 0

    with running("member", member, tmp_path), running("proxy", proxy, tmp_path) as log:
        poll(writes, log.read_text, 0.2)
        bundle.write_bytes(new.certificate.read_bytes())
        poll(lambda: "or CA is no longer trusted" in log.read_text() and not writes(), log.read_text, 0.2)
