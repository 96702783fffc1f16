"""`quorate init --peers`: the same command on every member's host."""

import itertools
import json
import shutil
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.daemon import poll
from harness.peers import Peers, files, reimage
from harness.timing import AS_SHIPPED


def actions(reports):
    return [(report["action"], report["changed"]) for report in reports]


def test_the_line_bootstraps_changes_nothing_and_replaces_the_first_host(hosts):
    hosts.timing = AS_SHIPPED
    peers = Peers(hosts)
    first, second, _ = peers.members
    assert actions([peers.init(first, "--dry-run")]) == [("wait", True)] and not first.folder.exists()
    assert actions(peers.everywhere()) == [("bootstrap", True), ("join", True), ("join", True)]
    first.await_health(3)
    first.ctl("put", "k", "precious")
    before = [files(host) for host in peers.members]
    assert actions(peers.everywhere() + peers.everywhere("--dry-run")) == [("none", False)] * 6
    assert [files(host) for host in peers.members] == before

    reimage(first)
    poll(lambda: peers.init(first, "--dry-run", code=None).get("action") == "replace", second.log_text)
    assert not first.folder.exists()
    first.folder.mkdir()
    first.configure("heartbeat-interval: 5000")
    assert "cannot be kept" in peers.init(first, code=1)["error"]
    reimage(first)
    assert actions(peers.everywhere()) == [("replace", True), ("none", False), ("none", False)]
    assert first.value() == "precious"
    secret = peers.secret.read_bytes().strip()
    for host in peers.members:
        host.kill()
        assert not [file for file in [host.log, *host.folder.rglob("*")] if file.is_file() and secret in file.read_bytes()]


def test_a_placeholder_never_becomes_the_secret(hosts):
    peers = Peers(hosts, 1)
    (host,), proper = peers.members, peers.secret
    placeholder = hosts.folder / "placeholder.secret"
    placeholder.touch(0o600)
    placeholder.write_text("${QUORATE_MEMBERS_SECRET_FROM_VAULT}\n")
    peers.secret = placeholder
    for flags in ["--dry-run"], []:
        assert "unfilled placeholder" in peers.init(host, *flags, code=1)["error"]
    peers.secret = proper
    peers.everywhere()
    assert "unfilled placeholder" in host("invite", "member", "--secret-file", placeholder, code=1).stderr


def test_a_removed_host_returns_only_on_request(hosts):
    peers = Peers(hosts)
    peers.everywhere()
    first, _, third = peers.members
    poll(lambda: f"{third.endpoint}@" in (first.pki / "cluster.json").read_text(), first.log_text)
    first("leave", third.name)
    third.kill()
    assert "was removed" in peers.init(third, code=1)["error"]
    assert (third.folder / "member/member").exists()
    reimage(third)
    assert "--rejoin" in peers.init(third, code=1)["error"]
    assert peers.init(third, "--rejoin")["action"] == "join"
    third.start().await_members(*peers.members)
    for host in peers.members[1:]:
        host.kill()
    assert "only a minority" in first("invite", "member", "--disable-secret", code=1).stderr


def test_only_the_stored_list_is_admitted_and_two_clusters_stop_every_host(hosts):
    peers = Peers(hosts, 1)
    first = peers.members[0]
    first.init()
    first.start()
    assert "has no secret" in peers.init(first)["warnings"][0]
    first("invite", "member", "--peers", peers.text, "--secret-file", peers.secret)
    peers.members += [second := hosts.new(), third := hosts.new()]
    assert "is not among the cluster's peers" in peers.init(second, code=1)["error"]
    for changed in True, False:
        assert json.loads(first("invite", "member", "--peers", peers.text, "-w", "json").stdout)["changed"] == changed
    assert peers.init(second, "--dry-run")["action"] == "join"

    third.init()
    assert "another cluster" in peers.init(third, code=1)["error"]
    third.start()
    assert all("different clusters" in report["error"] for report in peers.everywhere(code=1))
    assert "different clusters" in peers.join(hosts.new(), code=1)["error"]


def test_a_silent_peer_is_not_empty(hosts):
    peers = Peers(hosts, 2)
    first, second = peers.members
    assert second.endpoint in peers.init(first, "--timeout", "1s", code=1)["error"]
    assert not first.pki.exists()


def test_the_lists_must_have_the_same_order(hosts):
    peers = Peers(hosts, 2)
    first, second = peers.members
    with ThreadPoolExecutor(1) as pool:
        other = pool.submit(peers.init, second, peers=f"{second.endpoint},{first.endpoint}", code=1)
        assert "same order" in peers.init(first, code=1)["error"] + other.result()["error"]
    assert not first.pki.exists() and not second.pki.exists()


def test_a_restore_on_another_host_than_the_first_makes_no_empty_cluster(hosts):
    peers = Peers(hosts, 2)
    first, second = peers.members
    with ThreadPoolExecutor(1) as pool:
        other = pool.submit(peers.init, second, "--from", hosts.folder, code=1)
        assert "on every host" in peers.init(first, code=1)["error"] + other.result()["error"]
    assert not first.pki.exists()


def test_a_bootstrap_is_not_resumed_while_a_peer_is_silent(hosts):
    peers = Peers(hosts, 2)
    first, second = peers.members
    first.init()
    assert second.endpoint in peers.init(first, "--timeout", "1s", code=1)["error"]


def test_what_an_earlier_cluster_has_left_prevents_a_bootstrap(hosts):
    peers = Peers(hosts, 2)
    first, second = peers.members
    second.init()
    second.start().kill()
    second("leave", "--force")
    for report in peers.everywhere(code=1):
        assert all(part in report["error"] for part in ("member.left-", "pki.left-", "--from")), report
    assert not first.pki.exists()


def test_a_link_to_a_missing_disk_is_not_an_empty_directory(hosts):
    peers = Peers(hosts, 1)
    host = peers.members[0]
    host.folder.mkdir()
    (host.folder / "member").symlink_to(hosts.folder / "disk/member")
    assert "does not exist" in peers.init(host, "--timeout", "1s", code=1)["error"]
    assert not host.pki.exists()


def test_backups_prevent_an_empty_cluster_and_restore_it(hosts):
    peers, backups = Peers(hosts, 2), hosts.folder / "backups"
    first, second = peers.members
    peers.everywhere()
    first.ctl("put", "k", "precious")
    first.configure_backups(to=backups, shared="true")
    first.backup("create")
    reimage(first, second)
    second.folder.mkdir()
    (second.folder / "backup.yaml").write_text(f"to: {backups}\nshared: true\n")
    assert all(f"--from {backups}" in report["error"] for report in peers.everywhere(code=1))
    backups.rename(hosts.folder / "away")
    assert "cannot be read" in peers.init(second, "--dry-run", code=1)["error"]
    (hosts.folder / "away").rename(backups)
    assert actions(peers.everywhere("--from", backups, "--successor")) == [("bootstrap", True), ("join", True)]
    assert first.value() == "precious"

    # A copy must not admit the original's hosts.
    copy = hosts.new()
    copy.init("--from", backups)
    assert json.loads((copy.pki / "cluster.json").read_text())["policy"] is None


def survive_kills(peers, host):
    """Kills the command one step later each time, until it completes."""
    for step in itertools.count(1):
        done = peers.attempt(host, code=None, QUORATE_TEST_KILL_AT_STEP=str(step))
        assert done.returncode in (0, -signal.SIGKILL), done.stderr
        if done.returncode == 0:
            assert step > 3
            return host.start()


@pytest.mark.slow
def test_killed_commands_are_finished_by_the_next_run(hosts):
    hosts.timing = AS_SHIPPED
    peers = Peers(hosts, 5)
    with ThreadPoolExecutor(5) as pool:
        first, second, *_ = pool.map(lambda host: survive_kills(peers, host), peers.members)
        first.await_members(*peers.members)
        first.ctl("put", "k", "precious")
        reimage(first)
        second.kill()
        shutil.rmtree(second.folder / "member")
        list(pool.map(lambda host: survive_kills(peers, host), [first, second]))
    first.await_members(*peers.members)
    assert second.value() == "precious"


@pytest.mark.slow
def test_a_lost_quorum_needs_a_recovery_after_which_the_hosts_return(hosts):
    hosts.timing = AS_SHIPPED
    peers = Peers(hosts)
    peers.everywhere()
    first, second, third = peers.members
    first.ctl("put", "k", "precious")
    poll(lambda: (third.pki / "cluster.json").read_text().count("@") == 3 and third.value() == "precious", third.log_text)
    reimage(first, second)
    assert "quorate recover" in peers.init(first, "--timeout", "1s", code=1)["error"]
    third("recover", "--lost", f"{first.name},{second.name}", "--yes")
    assert actions(peers.everywhere()) == [("join", True), ("join", True), ("none", False)]
    assert first.value() == "precious"
