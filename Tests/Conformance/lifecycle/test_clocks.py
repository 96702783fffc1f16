"""Hosts whose clocks are wrong, and are corrected."""

import subprocess

import pytest

from harness.daemon import poll
from harness.faults import Clock
from harness.hosts import run
from harness.pki import openssl


@pytest.mark.variation
def test_a_wrong_clock_is_named_and_its_correction_needs_no_command(hosts, tmp_path):
    clock, first, second = Clock(tmp_path), hosts.new(), hosts.new()
    first.environment = clock.environment
    clock.set(days=-15_000)
    assert "clock is wrong" in first.init(code=1).stderr
    clock.set(hours=10)
    first.init()
    # As earlier releases dated it.
    peer = first.pki / "peer-ca.pem"
    dated = ["openssl", "x509", "-in", peer, "-key", first.pki / "peer-ca.key", "-days", "3650"]
    peer.write_bytes(subprocess.run(dated, env=clock.environment | {"PATH": "/usr/bin"}, capture_output=True, check=True).stdout)
    copy = tmp_path / "ca.pem"
    copy.write_text((first.pki / "client-ca.pem").read_text())
    first.start()
    assert "behind the member's" in second.join(first.invite(), code=1).stderr
    assert "clock is behind" in run("status", "--dir", first.folder, code=1).stdout

    clock.set()
    poll(lambda: first.log_text().count("it is not valid yet") == 3, first.log_text, 0.2)
    first.ctl("put", "a", "b")
    openssl("verify", "-CAfile", copy, first.pki / "server.pem")
    openssl("verify", "-CAfile", peer, first.pki / "peer.pem")

    ahead = Clock(tmp_path, "ahead")
    ahead.set(hours=10)
    assert "ahead of the member's" in second.join(first.invite(), code=1, env=ahead.environment).stderr
    assert first.members() == [(first.name, False)]


def test_an_expired_ca_gives_no_token(hosts, tmp_path):
    clock, host = Clock(tmp_path), hosts.new()
    host.init()
    clock.set(days=3_651)
    for role in ("member", "proxy"):
        done = host("invite", role, code=1, env=clock.environment)
        assert "expired at" in done.stderr
        assert not done.stdout
