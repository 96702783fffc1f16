"""quorate cert list and cert revoke."""

import subprocess

import pytest

from harness.daemon import clean_environment, poll
from harness.hosts import run
from harness.timing import DEADLINE


def test_a_revoked_client_is_shut_out_of_every_member(hosts, reference, tmp_path):
    first, second, down = hosts.three()
    for folder, name in (("app", "app"), ("spare", "app"), ("other", "other")):
        first("cert", "issue", "--client", name, "--out", tmp_path / folder)

    def etcdctl(host, folder, *words):
        files = [
            f"--{flag}={tmp_path / folder / name}.pem" for flag, name in (("cacert", "ca"), ("cert", "cert"), ("key", "key"))
        ]
        return [reference.etcdctl, f"--endpoints=https://{host.endpoint}", *files, *words]

    def reads(host, folder, seconds=1):
        command = etcdctl(host, folder, "get", "a", "--consistency=s", f"--command-timeout={seconds}s")
        return subprocess.run(command, capture_output=True, env=clean_environment(), check=False).returncode == 0

    unused = second.invite()
    known = down.pki / "other-members"
    poll(lambda: known.exists() and first.endpoint in known.read_text(), down.log_text)
    enforcing = first.pki / "enforcing-members"
    poll(lambda: enforcing.exists() and down.endpoint in enforcing.read_text(), first.log_text)
    down.kill()
    watch = subprocess.Popen(etcdctl(second, "app", "watch", "a"), env=clean_environment())
    try:
        poll(lambda: 'client "app": connected to node2' in first("cert", "list").stdout, second.log_text, 0.5)
        assert "node3 is down" in first("cert", "revoke", "app", "--dry-run").stdout
        assert "add --yes" in first("cert", "revoke", "app", code=1).stderr
        assert not (first.pki / "revoked.json").exists()
        for step in ("1", "2"):
            first("cert", "revoke", "app", "--yes", code=-9, env={"QUORATE_TEST_KILL_AT_STEP": step})
        first("cert", "revoke", "app", "--yes")
        poll(lambda: first("cert", "list").stdout == 'revoked "app"\n', second.log_text, 0.5)
    finally:
        watch.kill()
        watch.wait()
    assert "is revoked" in second("cert", "issue", "--client", "app", "--out", tmp_path / "again", code=1).stderr
    assert "cancelled by a revocation" in hosts.new().join(unused, code=1).stderr

    down.start()
    assert not reads(down, "app")
    late = hosts.new()
    late.join(first.invite())
    assert "app" in (late.pki / "revoked.json").read_text()
    for host in (first, second, down, late.start()):
        assert reads(host, "other", DEADLINE)
        assert not reads(host, "spare")


def test_a_revoked_proxy_needs_a_new_token_and_name(hosts):
    first = hosts.first()
    earlier = first.invite("proxy")
    proxy = hosts.proxy(first)

    def put(host, seconds):
        return run("ctl", "--endpoints", host.endpoint, f"--command-timeout={seconds}s", "put", "a", "b", code=None).returncode

    poll(lambda: put(proxy, 5) == 0, proxy.log_text)
    assert f'proxy "{proxy.name}": connected to node1' in first("cert", "list").stdout
    first("cert", "revoke", proxy.name, "--yes")
    assert put(proxy, 1) != 0
    poll(lambda: "revoked certificate" in proxy("status", code=None).stdout, lambda: proxy("status", code=None).stdout, 0.2)
    other = hosts.new()
    assert "the token is invalid" in other.join(earlier, code=1).stderr
    name, other.name = other.name, proxy.name
    assert "is revoked" in other.join(first.invite("proxy"), code=1).stderr
    other.name = name
    other.join(first.invite("proxy"))
    other.start("proxy")
    poll(lambda: put(other, 5) == 0, other.log_text)


def test_a_revocation_reports_the_member_certificates_that_it_leaves(hosts, reference, tmp_path):
    first = hosts.first()
    issue = ["cert", "issue", "--member", "legacy", "--address", "127.0.0.1", "--out", tmp_path]
    first(*issue)
    plan = first("cert", "revoke", "legacy", "--dry-run").stdout
    assert "not affect members' certificates" in plan
    assert "WARNING" not in plan
    files = [f"--{flag}={tmp_path / name}.pem" for flag, name in (("cacert", "ca"), ("cert", "cert"), ("key", "key"))]
    command = [reference.etcdctl, f"--endpoints=https://{first.endpoint}", *files, "watch", "a"]
    watch = subprocess.Popen(command, env=clean_environment())
    try:
        poll(lambda: 'member "legacy": connected to node1' in first("cert", "list").stdout, first.log_text, 0.2)
        done = first("cert", "revoke", "legacy", "--yes")
        assert all('named "legacy" stays connected to node1' in text for text in (done.stdout, done.stderr))
    finally:
        watch.kill()
        watch.wait()
    assert "is revoked" in first(*issue, code=1).stderr


def test_a_restore_keeps_the_revocations(hosts, tmp_path):
    first = hosts.first()
    first.ctl("snapshot", "save", tmp_path / "saved.db")
    first("cert", "revoke", "app", "--yes")
    first.kill()
    first("leave", "--force")
    first.init("--from-backup", tmp_path / "saved.db")
    assert first.start()("cert", "list").stdout == 'revoked "app"\n'


@pytest.mark.variation
def test_a_revocation_works_with_users_enabled(hosts, tmp_path):
    first = hosts.first()
    for name in ("root", "app"):
        first.ctl("user", "add", f"{name}:secret")
        first.ctl("user", "grant-role", name, "root")
    first.ctl("auth", "enable")
    first("cert", "issue", "--client", "app", "--out", tmp_path)
    files = ["--cacert", tmp_path / "ca.pem", "--cert", tmp_path / "cert.pem", "--key", tmp_path / "key.pem"]
    put = ["ctl", "--endpoints", f"https://{first.endpoint}", *files, "put", "a", "b"]
    run(*put)
    assert "no client certificate for root" in first("cert", "revoke", "root", "--dry-run").stdout
    assert "its password still works" in first("cert", "revoke", "app", "--yes").stdout
    for login in ([], ["--user", "root:secret"]):
        assert run(*put, *login, "--command-timeout=1s", "--dial-timeout=1s", code=None).returncode != 0
    first.ctl("put", "a", "c")
