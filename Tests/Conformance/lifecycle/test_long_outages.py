"""Proxies whose certificates expired while hosts were off."""

import json
import time

import pytest

from harness.daemon import poll
from harness.faults import Clock
from harness.hosts import writing
from harness.pki import Authority, Pair


def await_log(host, text):
    poll(lambda: text in host.log_text(), host.log_text, 0.2)


@pytest.mark.variation
def test_proxies_return_only_if_the_cluster_was_off_too(hosts, tmp_path):
    clock = Clock(tmp_path)
    hosts.environment = clock.environment
    members = first, second, third = hosts.three()
    good, revoked, absent = hosts.new(), hosts.new(), hosts.new()
    for host in (good, revoked):
        host.join(first.invite("proxy"))
    authority = Authority(tmp_path / "ca")
    authority.certificate, authority.key = first.pki / "client-ca.pem", first.pki / "client-ca.key"
    crl = authority.revoke(Pair(revoked.folder / "proxy/pki/cert.pem", None))
    for host in members:
        host.kill()
        host.configure(f"client-crl-file: {crl}")

    clock.set(days=100)
    good.start("proxy")
    first.spawn()
    second.start()
    await_log(good, "renewed a certificate")
    with writing(good):
        await_log(revoked.start("proxy"), " revoked")
    absent.join(first.invite("proxy"))
    for host in (good, revoked, first, second):
        host.kill()

    # The third member is off for 200 days, but the others run when this proxy's certificate expires.
    clock.set(days=200)
    for host in (first, second):
        (host.pki / "outages").write_text(json.dumps({"runsUntil": str(int(time.time()) + 201 * 86_400)}))
        host.spawn()
    third.start()
    poll(lambda: first.members() and second.members(), first.log_text)
    absent.start("proxy")
    await_log(third, "not during a recent outage")
    assert "renewed a certificate" not in absent.log_text() + revoked.log_text()
