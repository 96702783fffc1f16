"""What members, `status` and `ctl clients` show of the proxies."""

import json

import grpc
import pytest

from harness import web
from harness.client import Client
from harness.daemon import poll, quorate
from harness.heartbeats import METHOD, reporting
from harness.hosts import run
from harness.notify_socket import NotifySocket
from harness.pause import paused
from harness.protobuf import message
from harness.timing import DEADLINE_FLAGS


def listed(member):
    done = member.ctl("clients", "--interval", "10ms", "-w", "json", code=None)
    return json.loads(done.stdout)["proxies"] if done.returncode == 0 else None


def await_listed(member, *expected):
    def matches():
        rows = listed(member)
        return rows is not None and [(row["name"], row["state"]) for row in rows] == list(expected)

    poll(matches, lambda: listed(member), 0.2)


def test_reports_are_counted_listed_and_treated_as_untrusted_text(daemons):
    member = daemons(quorate(), "member").start()
    with reporting(member.endpoint, "stopped"):
        pass
    with (
        reporting(member.endpoint, "well") as client,
        reporting(member.endpoint, "early", version="0.1.0"),
        reporting(member.endpoint, "ill\x1b[2J\nhealthy", problem="x" * 1_000_000),
    ):
        assert client.outcome(METHOD, message((1, "second"))).code == "ALREADY_EXISTS"
        poll(lambda: "3 proxies (1 gone, 1 old, 1 unhealthy)" in run("status", member.client_url, code=None).stdout, "the counts")
        clients = ["ctl", "--endpoints", member.endpoint, *DEADLINE_FLAGS, "clients", "--interval", "10ms"]
        summary, _, *rows = run(*clients).stdout.split("\n\n")[1].splitlines()
        assert summary == "Proxies: 3 connected, 1 unhealthy, 1 gone, 1 old."
        assert [row[:3] for row in rows] == ["ill", "sto", "ear"]
        assert "\x1b" not in rows[0] and len(rows[0]) < 500
        assert "1 gone, 1 old; --limit lists more." in run(*clients, "--limit", "1").stdout
        assert '"early"' not in web.request(member.client_port, "/metrics").text


def test_a_joined_proxy_is_listed_while_it_is_gone_or_sends_no_report(hosts):
    member = hosts.first()
    proxy = hosts.proxy(member)
    poll(lambda: ", 1 proxy," in member("status", code=None).stdout, lambda: member("status", code=None).stdout)
    proxy.kill()
    await_listed(member, (proxy.name, "gone"))
    files = [(proxy.folder / "proxy/pki" / f"{name}.pem").read_bytes() for name in ("ca", "key", "cert")]
    with Client(member.endpoint, credentials=grpc.ssl_channel_credentials(*files)) as earlier_release:
        earlier_release.status()
        await_listed(member, (proxy.name, "old"))
    proxy.start("proxy")
    await_listed(member)


def test_a_failing_renewal_is_reported_until_it_succeeds(hosts, tmp_path):
    member = hosts.first("--certificate-lifetime", "120s")
    proxy, systemd = hosts.new(), NotifySocket(tmp_path / "notify")
    proxy.join(member.invite("proxy"))
    proxy.environment = systemd.environment
    proxy.start("proxy")
    poll(lambda: ", 1 proxy," in member("status", code=None).stdout, member.log_text)
    certificate = proxy.folder / "proxy/pki/cert.pem"
    certificate.rename(tmp_path / "aside")
    systemd.wait(lambda said: "WARNING: cannot renew the certificate: " in said.get("STATUS", ""))
    assert "cannot renew the certificate" in proxy("status", code=None).stdout
    await_listed(member, (proxy.name, "unhealthy"))
    (tmp_path / "aside").rename(certificate)
    await_listed(member)
    assert "cannot renew" not in proxy("status", code=None).stdout


@pytest.mark.slow
def test_a_frozen_proxy_is_gone_until_it_continues(hosts):
    member = hosts.first()
    frozen, _ = hosts.proxy(member), hosts.proxy(member)
    poll(lambda: ", 2 proxies," in member("status", code=None).stdout, member.log_text)
    with paused(frozen.process):
        await_listed(member, (frozen.name, "gone"))
    await_listed(member)
