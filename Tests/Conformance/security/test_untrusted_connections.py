"""--close-untrusted-connections, of members and proxies."""

import contextlib
import http.client
import subprocess

import pytest

from harness.daemon import clean_environment, free_ports, poll, quorate
from harness.pki import Authority
from harness.timing import DEADLINE


def responds(connection):
    try:
        connection.request("GET", "/health?serializable=true")
        return bool(connection.getresponse().read())
    except (OSError, http.client.HTTPException):
        return False


@pytest.mark.parametrize("role", ["member", pytest.param("proxy", marks=pytest.mark.variation)])
def test_only_the_connections_of_a_removed_ca_end(tmp_path, role):
    old, new = Authority(tmp_path / "old", "old"), Authority(tmp_path / "new", "new")
    pair, bundle = new.issue("server"), tmp_path / "bundle.crt"
    bundle.write_bytes(old.certificate.read_bytes() + new.certificate.read_bytes())
    port, other = free_ports(2)
    url = f"https://127.0.0.1:{port}"
    flags = {
        "member": ["--advertise-client-urls", url, "--listen-peer-urls", f"http://127.0.0.1:{other}"],
        "proxy": ["--endpoints", f"127.0.0.1:{other}", "--listen-metrics-urls", ""],
    }[role]
    command = [quorate().command[0], role, "--data-dir", tmp_path / "data", "--listen-client-urls", url, *flags]
    command += ["--cert-file", pair.certificate, "--key-file", pair.key, "--client-cert-auth", "--trusted-ca-file", bundle]

    with (tmp_path / "log").open("w") as log, contextlib.ExitStack() as stack:
        process = stack.enter_context(
            subprocess.Popen([*command, "--close-untrusted-connections"], stdout=log, stderr=log, env=clean_environment())
        )
        stack.callback(process.kill)
        text = "ready to serve client requests" if role == "member" else "serving clients"
        poll(lambda: text in (tmp_path / "log").read_text(), (tmp_path / "log").read_text)

        def connect(authority):
            context = new.context(authority.issue("client"))
            connection = http.client.HTTPSConnection("localhost", port, timeout=DEADLINE, context=context)
            stack.callback(connection.close)
            connection.connect()
            connection.auto_open = False
            return connection

        former, present = connect(old), connect(new)
        assert responds(former) and responds(present)
        bundle.write_bytes(new.certificate.read_bytes())
        poll(lambda: responds(present) and not responds(former), (tmp_path / "log").read_text, 0.2)
        assert responds(present)
