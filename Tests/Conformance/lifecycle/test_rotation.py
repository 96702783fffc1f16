"""quorate cert rotate-ca."""

import contextlib
import http.client
import json
import re
import shutil
import ssl
import subprocess
import threading

import pytest

from harness.daemon import clean_environment, poll, quorate
from harness.hosts import run, writing
from harness.pki import Authority
from harness.timing import DEADLINE

#: Proxies ask for a new CA every twentieth of this.
LIFETIME = ("--certificate-lifetime", "60s")


def etcdctl(reference, host, folder, *words):
    files = [f"--{flag}={folder / name}.pem" for flag, name in (("cacert", "ca"), ("cert", "cert"), ("key", "key"))]
    return [reference.etcdctl, f"--endpoints=https://{host.endpoint}", *files, *words]


def reads(reference, host, folder, seconds=DEADLINE):
    command = etcdctl(reference, host, folder, "get", "a", "--consistency=s", f"--command-timeout={seconds}s")
    return subprocess.run(command, capture_output=True, env=clean_environment(), check=False).returncode == 0


def authorities(host):
    return [(host.pki / f"{name}-ca.{kind}").read_text() for name in ("client", "peer") for kind in ("pem", "key")]


@contextlib.contextmanager
def watching(reference, host, output, ca, cert, key):
    """Watches "a" with copies of these files, which no renewal changes. Yields a function that returns the events so far."""
    output.mkdir()
    for name, file in (("ca", ca), ("cert", cert), ("key", key)):
        shutil.copy(file, output / f"{name}.pem")
    with (output / "events").open("wb") as events:
        watch = subprocess.Popen(
            etcdctl(reference, host, output, "watch", "a", "--rev=1"), stdout=events, env=clean_environment()
        )
    try:
        yield (output / "events").read_text
    finally:
        watch.kill()
        watch.wait()


def hold_peer_connection(host, holder):
    """Returns a thread that keeps one connection to the peer port busy until the member closes it."""
    context = ssl.create_default_context(cafile=holder.pki / "peer-ca.pem")
    context.load_cert_chain(holder.pki / "peer.pem", holder.pki / "member.key")
    connection = http.client.HTTPSConnection(host.address, host.peer_port, context=context, timeout=DEADLINE)
    connection.connect()
    connection.auto_open = 0

    def query():
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            while not threading.Event().wait(0.1):
                connection.request("GET", "/version")
                connection.getresponse().read()

    thread = threading.Thread(target=query, daemon=True)
    thread.start()
    return thread


def test_finish_closes_the_connections_of_old_member_certificates(hosts, reference, tmp_path):
    first = hosts.first(*LIFETIME)
    removed = hosts.joined(first)
    first.await_members(first, learners=(removed.name,))
    proxy_files = hosts.proxy(first).folder / "proxy/pki"
    holders = {
        host.name: (host.pki / "client-ca.pem", host.pki / "admin.pem", host.pki / "member.key") for host in (first, removed)
    } | {"proxy": (proxy_files / "ca.pem", proxy_files / "cert.pem", proxy_files / "key.pem")}
    with contextlib.ExitStack() as stack:
        watches = [stack.enter_context(watching(reference, first, tmp_path / name, *files)) for name, files in holders.items()]
        peers = [hold_peer_connection(first, host) for host in (first, removed)]
        first.ctl("put", "a", "before")
        poll(lambda: all("before" in events() for events in watches), first.log_text)
        first("cert", "rotate-ca", "--yes")
        first.ctl("member", "remove", first.member_id(removed.name))
        listed, status = first("cert", "list").stdout, first("status", code=None)
        assert all(peer.is_alive() for peer in peers)
        finish = first("cert", "rotate-ca", "--finish", "--yes")

        first.ctl("put", "a", "after")
        with watching(reference, first, tmp_path / "new", *holders[first.name]) as events:
            poll(lambda: "after" in events(), first.log_text)
        assert ["after" in events() for events in watches] == [False] * 3
        poll(lambda: not any(peer.is_alive() for peer in peers), first.log_text)
    assert re.findall(r'member "(\w+)": connected', listed) == [removed.name], listed
    assert re.findall(r'disconnect member "(\w+)"', finish.stdout) == [removed.name], finish.stdout
    assert "may have the new CA keys" in finish.stderr
    assert status.returncode == 0, status.stdout
    assert all("run quorate cert rotate-ca --finish" in text for text in (listed, status.stdout))
    assert "under way" not in first("cert", "list").stdout + first("status").stdout


@pytest.mark.variation
def test_members_and_proxies_change_cas_without_a_failed_write(hosts, reference, tmp_path):
    members = first, second, third = hosts.three(*LIFETIME)
    proxy = hosts.proxy(first)
    old, new = tmp_path / "old", tmp_path / "new"
    first("cert", "issue", "--client", "app", "--out", old, "--ttl", "1h")
    before, tokens = authorities(first), [second.invite(), second.invite("proxy")]
    assert "no rotation has begun" in first("cert", "rotate-ca", "--finish", code=1).stderr

    backups = hosts.new()
    command = [quorate().command[0], "backup", "run", "--config-file", first.folder / "backup.yaml", "--log-interval=200ms"]
    with backups.log.open("wb") as log:
        backups.process = subprocess.Popen(command, stdout=log, stderr=log, env=clean_environment())
    poll(lambda: list((first.folder / "backup").glob("*/full-*.json")), backups.log_text, 0.2)

    watch = subprocess.Popen(etcdctl(reference, second, old, "watch", "a"), env=clean_environment())
    try:
        with writing(proxy) as writes:
            plan = first("cert", "rotate-ca", "--dry-run").stdout
            assert len(set(re.findall(r"key ([0-9a-f]{32})", plan))) == 4, plan
            assert "destroy the old CA keys" in plan
            assert "add --yes" in first("cert", "rotate-ca", code=1).stderr
            assert authorities(first) == before

            assert "the proxies have certificates" in first("cert", "rotate-ca", "--yes").stdout
            third("cert", "issue", "--client", "fresh", "--out", new, "--ttl", "1h")
            assert all(reads(reference, host, folder) for host in members for folder in (old, new))
            for token in tokens:
                assert "token" in hosts.new().join(token, code=1).stderr

            poll(lambda: '"app": connected' in first("cert", "list").stdout, second.log_text, 0.5)
            plan = second("cert", "rotate-ca", "--finish", "--yes").stdout
            assert re.findall(r'disconnect (\w+) "(\w+)"', plan) == [("client", "app")], plan
            poll(lambda: '"app"' not in first("cert", "list").stdout, second.log_text, 0.5)
        assert not writes.errors
    finally:
        watch.kill()
        watch.wait()

    assert "is finished" in first("cert", "rotate-ca", "--finish", "--yes").stdout
    after = authorities(first)
    assert all(was not in now for was, now in zip(before, after, strict=True))
    assert all(authorities(host) == after for host in members)
    assert (new / "ca.pem").read_text() == (proxy.folder / "proxy/pki/ca.pem").read_text() == after[0]
    # The members must reject the old certificate even if its holder trusts them.
    (old / "ca.pem").write_text(after[0])
    assert not reads(reference, third, old, 1)
    # The backup service and the proxy now have to connect with the new files.
    for host in members:
        host.kill()
    for host in members:
        host.spawn()
    poll(lambda: run("ctl", "--endpoints", proxy.endpoint, "put", "a", "b", code=None).returncode == 0, proxy.log_text)
    assert reads(reference, third, new)
    revision = json.loads(first.ctl("get", "a", "-w", "json").stdout)["header"]["revision"]
    listing = ["backup", "list", "--config-file", first.folder / "backup.yaml"]
    poll(lambda: f"every revision up to {revision} " in run(*listing).stdout, backups.log_text, 0.2)


@pytest.mark.variation
def test_an_interrupted_rotation_continues_and_needs_every_member(hosts, tmp_path):
    members = first, second, third = hosts.three()
    before = authorities(first)
    third.kill()
    assert "quorate leave node3" in first("cert", "rotate-ca", "--yes", code=1).stderr
    assert authorities(first) == before
    third.start()
    token = second.invite()
    # Without a member's step, the first attempt leaves only its plan.
    first("cert", "rotate-ca", "--yes", code=-9, env={"QUORATE_TEST_KILL_AT_STEP": "1"})
    first("cert", "rotate-ca", "--yes", code=-9, env={"QUORATE_TEST_KILL_AT_STEP": "2"})
    assert "run quorate cert rotate-ca again" in first("cert", "rotate-ca", "--finish", "--yes", code=1).stderr
    for step in range(8):
        first("cert", "rotate-ca", "--yes", code=-9, env={"QUORATE_TEST_KILL_AT_STEP": "1"})
        if step == 1:
            assert "the CAs are being replaced" in hosts.new().join(token, code=1).stderr
            assert "stops working at --finish" in second("cert", "issue", "--client", "app", "--out", tmp_path / "app").stderr
            assert "to continue it, run quorate cert rotate-ca" in second("cert", "list").stdout
        if step == 2:
            assert "under way" in second("invite", "member", code=1).stderr
            third.kill()
            third.start()
    assert "continue the rotation that was begun on node1" in third("cert", "rotate-ca", "--yes").stdout
    for _ in members:
        second("cert", "rotate-ca", "--finish", "--yes", code=-9, env={"QUORATE_TEST_KILL_AT_STEP": "1"})
    assert authorities(first) == authorities(second) == authorities(third) != before
    assert not (first.pki / "rotation-plan.json").exists()
    first.await_health(3)


@pytest.mark.variation
def test_hosts_outside_the_plan_need_a_token(hosts, reference, tmp_path):
    first = hosts.first(*LIFETIME)
    absent, revoked = hosts.proxy(first), hosts.proxy(first)
    absent.kill()
    first("cert", "revoke", revoked.name, "--yes")
    first("cert", "issue", "--client", "root", "--out", tmp_path / "old", "--ttl", "1h")
    first.ctl("user", "add", "root:secret")
    first.ctl("user", "grant-role", "root", "root")
    first.ctl("auth", "enable")
    assert 'proxy "' not in first("cert", "rotate-ca", "--yes").stdout

    absent.start("proxy")
    poll(lambda: "run quorate join with a new token" in absent.log_text(), absent.log_text)
    assert f'disconnect proxy "{absent.name}"' in first("cert", "rotate-ca", "--finish", "--dry-run").stdout
    absent.join(first.invite("proxy"))
    late = hosts.joined(first)
    assert reads(reference, late, tmp_path / "old")

    first("cert", "rotate-ca", "--finish", "--yes")
    assert authorities(late) == authorities(first)
    assert (revoked.folder / "proxy/pki/ca.pem").read_text() != authorities(first)[0]
    put = ["ctl", "--endpoints", absent.endpoint, "--user", "root:secret", "put", "a", "b"]
    poll(lambda: run(*put, code=None).returncode == 0, absent.log_text)
    # A second rotation starts from the first one's files.
    absent.kill()
    before = authorities(first)
    first("cert", "rotate-ca", "--yes")
    assert authorities(late) == authorities(first) != before


def test_the_plan_lists_connections_whose_certificates_have_no_name(hosts, tmp_path):
    authority = Authority(tmp_path / "ca")
    first = hosts.first("--ca-cert", authority.certificate, "--ca-key", authority.key)
    first("cert", "rotate-ca", "--yes")
    context = authority.context(authority.issue("proxy", subject="/O=proxy"))
    with contextlib.closing(http.client.HTTPSConnection(first.address, first.client_port, context=context)) as connection:
        connection.request("GET", "/version")
        connection.getresponse().read()
        assert 'client "/O=proxy"' in first("cert", "list").stdout
        assert 'disconnect client "/O=proxy"' in first("cert", "rotate-ca", "--finish", "--dry-run").stdout
