"""`quorate recover --lost` and `quorate restore`: one command each, and never two clusters."""

import contextlib
import http.client
import json
import os
import pathlib
import re
import signal
import ssl
import subprocess
import time

import grpc
import pytest

from harness.client import Client
from harness.daemon import clean_environment, poll, quorate
from harness.hosts import Host, Hosts, run, writing
from harness.pki import Authority, Pair
from harness.timing import AS_SHIPPED, DEADLINE, QUICK

KILLED = -signal.SIGKILL


def header(host: Host) -> dict[str, int]:
    return json.loads(host.ctl("get", "k", "-w", "json").stdout)["header"]


def back_up(host: Host) -> str:
    return host.backup("create").stdout.split()[0]


def kept(host: Host) -> list[pathlib.Path]:
    return sorted((host.folder / "member/member").glob("before-*"))


def is_suspended(host: Host) -> bool:
    return (host.folder / "member/member/suspension.json").exists()


def await_suspension(host: Host, by: Host) -> None:
    poll(lambda: f"suspended by quorate restore on {by.name}" in host("status", code=None).stdout, host.log_text)


def exits_as_superseded(host: Host) -> None:
    assert host.process.wait(DEADLINE) == 76, host.log_text()
    assert is_suspended(host)
    assert "run quorate leave on this host" in host.log_text()
    assert "has replaced this member's cluster" in host("status", code=2).stdout


def through(proxy: Host, key: bytes) -> bytes | None:
    with Client(proxy.endpoint, timeout=2) as client, contextlib.suppress(grpc.RpcError):
        return client.range(key)["kvs"][0]["value"]
    return None


def test_one_survivor_recovers_and_the_lost_members_cannot_return(hosts: Hosts) -> None:
    hosts.timing = AS_SHIPPED
    one, two, three = hosts.three()
    proxy = hosts.proxy(one)
    lease = one.ctl("lease", "grant", 600).stdout.split()[1]
    one.ctl("put", "k", "v", "--lease", lease)
    one.ctl("user", "add", "root:secret")
    one.ctl("user", "grant-role", "root", "root")
    old = header(one)
    assert "needs no recovery" in one("recover", "--lost", "node2,node3", "--yes", "--timeout", "1s", code=1).stderr
    two.kill()
    three.kill()

    assert "quorate recover --lost node" in one("recover", code=1).stderr
    assert "no member is named node9" in one("recover", "--lost", "node2,node3,node9", "--yes", code=1).stderr
    assert "node3" in one("recover", "--lost", "node2", "--yes", code=1).stderr
    assert "even if acknowledged" in one("recover", "--lost", "node2,node3", "--dry-run").stdout
    assert "add --yes" in one("recover", "--lost", "node2,node3", code=1).stderr
    assert not is_suspended(one)
    assert not kept(one)

    one("recover", "--lost", "node2,node3", "--yes")
    new = header(one)
    assert new["cluster_id"] != old["cluster_id"]
    assert new["revision"] == old["revision"] + 10**12
    assert one.members() == [("node1", False)]
    assert one.value() == "v"
    assert "k" in one.ctl("lease", "timetolive", lease, "--keys").stdout.split("attached keys")[1]
    assert one.ctl("user", "list").stdout.split() == ["root"]
    assert "compacted" in one.ctl("get", "k", "--rev", old["revision"], code=1).stderr
    assert json.loads(run("recover", "--data-dir", kept(one)[0]).stdout)["cluster"] == f"{old['cluster_id']:x}"
    poll(lambda: through(proxy, b"k") == b"v", proxy.log_text)

    # Together they would be a quorum of the old cluster.
    for host in (two, three):
        host.spawn()
    for host in (two, three):
        exits_as_superseded(host)
    one.kill()
    two.spawn()
    exits_as_superseded(two)
    one.start()
    with writing(proxy):
        for host in (two, three):
            host("leave")
            host.join(one.invite())
            host.start()
        one.await_members(one, two, three)


def test_a_member_that_rejects_the_certificate_is_not_taken_for_lost(hosts: Hosts, tmp_path: pathlib.Path) -> None:
    one, two, three = hosts.three()
    one.kill()
    foreign = Authority(tmp_path / "foreign").issue("node1")
    Pair(one.pki / "peer.pem", one.pki / "member.key").replace_by(foreign)
    done = one("recover", "--lost", "node2,node3", "--yes", "--timeout", "1s", code=1)
    assert "accepts connections, but not this host's" in done.stderr
    assert not is_suspended(one)
    two.ctl("put", "k", "v")
    assert three.value() == "v"


@pytest.mark.variation
def test_the_newest_of_two_survivors_keeps_every_write_and_the_revision(hosts: Hosts) -> None:
    hosts.timing = AS_SHIPPED
    one, two, three = hosts.three()
    four = hosts.joined(one)
    one.await_members(one, two, three, four)
    one.await_health(4)
    one.kill()
    poll(lambda: two.ctl("put", "k", "late", code=None).returncode == 0, two.log_text)
    old = header(two)
    three.kill()
    # It runs on, out of reach.
    four.process.send_signal(signal.SIGSTOP)
    poll(lambda: "no leader" in run("status", "--dir", two.folder, code=None).stdout, two.log_text)
    assert "node2 has a newer log" in one("recover", "--lost", "node3,node4", "--yes", code=1).stderr
    two.kill()
    one.spawn()
    poll(
        lambda: "node1 responds" in two("recover", "--lost", "node1,node3,node4", "--dry-run", code=None).stderr,
        one.log_text,
    )

    interrupted = two("recover", "--lost", "node3,node4", "--yes", code=KILLED, env={"QUORATE_TEST_KILL_AT_STEP": "5"})
    assert "No acknowledged write is lost" in interrupted.stdout
    two.start()
    two("recover", "--lost", "node3,node4", "--yes")
    two.await_members(one, two)
    assert (one.value(), header(one)["revision"]) == ("late", old["revision"])
    assert one.ctl("get", "k", "--rev", 1).stdout == ""
    four.process.send_signal(signal.SIGCONT)
    exits_as_superseded(four)


def test_a_standby_takes_over_from_a_lost_site(hosts: Hosts) -> None:
    hosts.timing = AS_SHIPPED
    one = hosts.first()
    standby = hosts.new()
    standby.join(one.invite(), "--standby")
    wal = standby.folder / "other-disk/wal"
    wal.parent.mkdir()
    standby.configure(f"wal-dir: {wal}")
    standby.start()
    proxy = hosts.proxy(one)
    poll(lambda: standby.endpoint in proxy.log_text(), proxy.log_text)
    lease = one.ctl("lease", "grant", 600).stdout.split()[1]
    one.ctl("put", "k", "v", "--lease", lease)
    poll(lambda: "v" in standby.ctl("get", "k", "--consistency", "s").stdout.split(), standby.log_text)
    one.kill()

    standby("recover", "--lost", "node1", "--yes")
    assert standby.members() == [("node2", False)]
    assert header(standby)["revision"] > 10**12
    assert json.loads(standby.ctl("lease", "timetolive", lease, "-w", "json").stdout)["granted-ttl"] == 600
    assert len(list(wal.parent.glob("wal.before-*/*.wal"))) == 1
    poll(lambda: through(proxy, b"k") == b"v", proxy.log_text)


def test_restore_brings_back_all_members_for_clients_with_users(hosts: Hosts) -> None:
    hosts.timing = AS_SHIPPED
    one, two, three = hosts.three()
    proxy = hosts.proxy(one)
    one.ctl("user", "add", "root:secret")
    one.ctl("user", "grant-role", "root", "root")
    one.ctl("auth", "enable")
    one.ctl("put", "k", "good")
    backup = back_up(two)
    one.ctl("put", "k", "bad")
    old = header(one)

    assert "pass --at TIME" in two("restore", "--yes", code=128).stderr
    assert "All later writes are lost" in two("restore", backup, "--dry-run").stdout
    assert "add --yes" in two("restore", backup, code=1).stderr
    assert header(one) == old

    two("restore", backup, "--yes")
    assert three.members() == [("node1", False), ("node2", False), ("node3", False)]
    for host in (one, two, three):
        assert host.value() == "good"
        assert len(kept(host)) == 1
    assert header(one)["cluster_id"] != old["cluster_id"]
    assert header(one)["revision"] > old["revision"] + 10**8
    behind_proxy = ["ctl", "--endpoints", proxy.endpoint, "--user", "root:secret", "get", "k", "--print-value-only"]
    poll(lambda: run(*behind_proxy, code=None).stdout == "good\n", proxy.log_text)

    # Again from the same backup, and without one member.
    first = header(one)["revision"]
    three.kill()
    two("restore", backup, "--yes")
    assert header(one)["revision"] > first + 10**8
    three.spawn()
    exits_as_superseded(three)


def test_restore_stops_nothing_for_a_damaged_backup_or_a_silent_quorum(hosts: Hosts) -> None:
    one, two, three = hosts.three()
    one.ctl("put", "k", "v")
    backup = back_up(one)
    old = header(one)
    files = [path for path in (one.folder / "backup").rglob("*") if path.is_file() and not path.name.startswith("record-")]
    full = max(files, key=lambda path: path.stat().st_size)
    intact = full.read_bytes()
    full.write_bytes(intact[:-9] + bytes(9))
    assert "no data was changed" in one("restore", backup, "--yes", code=1).stderr
    assert all("restarting on request" not in host.log_text() for host in (one, two, three))
    assert header(one) == old

    full.write_bytes(intact)
    two.kill()
    three.kill()
    assert "could go on as a second cluster" in one("restore", backup, "--yes", code=1).stderr
    assert not is_suspended(one)


def test_a_restore_waits_for_a_member_that_restarts_slowly(
    hosts: Hosts, tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    hosts.timing = QUICK
    real, program, gate = quorate().command[0], tmp_path / "quorate", tmp_path / "gate"
    program.symlink_to(real)
    with monkeypatch.context() as patch:
        patch.setenv("QUORATE_BINARY", str(program))
        one = hosts.first()
    one.ctl("put", "k", "good")
    backup = back_up(one)
    # The member executes this script when it restarts.
    os.mkfifo(gate)
    program.unlink()
    program.write_text(f'#!/bin/sh\nread -r line < {gate}\nexec {real} "$@"\n')
    program.chmod(0o755)
    command = [real, "restore", backup, "--yes", "--dir", one.folder]
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=clean_environment()
    ) as restore:
        assert any("waiting: the member on this host must start" in line for line in restore.stdout)
        gate.write_text("\n")
        assert "The new cluster is running" in restore.stdout.read()
    assert one.value() == "good"


def test_an_interrupted_restore_survives_a_reboot_and_is_cancelled_or_finished(hosts: Hosts) -> None:
    hosts.timing = AS_SHIPPED
    members = one, two, three = hosts.three()
    one.ctl("put", "k", "good")
    backup = back_up(one)
    one.ctl("put", "k", "bad")
    old = header(one)

    def interrupt(step: int) -> None:
        one("restore", backup, "--yes", code=KILLED, env={"QUORATE_TEST_KILL_AT_STEP": str(step)})

    interrupt(3)
    for host in members:
        host.kill()
        host.spawn()
    for host in members:
        await_suspension(host, by=one)
    assert "was begun on node1" in two("restore", "latest", "--from", one.folder / "backup", "--yes", code=1).stderr
    one("restore", "--cancel")
    one.await_health(3)
    assert (three.value(), header(three)["cluster_id"]) == ("bad", old["cluster_id"])

    # The first two start anew. After the third, the new cluster exists, and each run adds one member.
    for step in (1, 2, 4):
        interrupt(step)
    assert "was interrupted after it had replaced" in one("restore", "latest", "--yes", code=1).stderr
    interrupt(1)
    one("restore", backup, "--yes")
    assert [host.value() for host in members] == ["good"] * 3
    assert [len(kept(host)) for host in members] == [1] * 3


@pytest.mark.variation
def test_a_recovery_overrides_the_new_cluster_of_a_lost_initiator(hosts: Hosts) -> None:
    hosts.timing = AS_SHIPPED
    one, two, three = hosts.three()
    one("restore", back_up(one), "--yes", code=KILLED, env={"QUORATE_TEST_KILL_AT_STEP": "5"})
    poll(lambda: one.ctl("put", "k", "only here", code=None).returncode == 0, one.log_text)
    one.kill()
    assert "even if acknowledged" in two("recover", "--lost", "node1", "--yes").stdout
    assert header(three)["revision"] > 2 * 10**12
    one.spawn()
    exits_as_superseded(one)


def test_a_rollback_to_etcd_stays_possible(hosts: Hosts) -> None:
    hosts.timing = AS_SHIPPED
    one = hosts.new()
    one.init()
    one.configure('compatibility-version: "3.5"')
    one.start()
    poll(lambda: '"cluster-version":"3.5' in one.log_text(), one.log_text)
    settings = one.folder / "member.yaml"
    settings.write_text(settings.read_text().replace('compatibility-version: "3.5"\n', ""))
    one("restore", back_up(one), "--yes")
    assert json.loads(one.ctl("endpoint", "status", "-w", "json").stdout)[0]["Status"]["version"].startswith("3.5.")


def test_only_the_peer_port_of_a_suspended_member_takes_part(hosts: Hosts) -> None:
    one = hosts.first()
    one("restore", back_up(one), "--yes", code=KILLED, env={"QUORATE_TEST_KILL_AT_STEP": "3"})
    poll(lambda: "the member is suspended" in one.log_text(), one.log_text)

    def report(port: int, certificate: str, authority: str) -> str:
        context = ssl.create_default_context(cafile=one.pki / authority)
        context.load_cert_chain(one.pki / certificate, one.pki / "member.key")
        with contextlib.closing(http.client.HTTPSConnection(one.address, port, context=context, timeout=DEADLINE)) as connection:
            connection.request("GET", "/members/rebuild")
            return connection.getresponse().read().decode()

    assert "lastIndex" in report(one.peer_port, "peer.pem", "peer-ca.pem")
    assert "lastIndex" not in report(one.client_port, "admin.pem", "client-ca.pem")


def test_a_repeated_restore_keeps_its_recovery_point_and_later_writes_and_can_be_undone(hosts: Hosts) -> None:
    hosts.timing = QUICK
    one = hosts.first()
    one.ctl("put", "k", "chosen")
    back_up(one)
    one("restore", "latest", "--yes", code=KILLED, env={"QUORATE_TEST_KILL_AT_STEP": "1"})
    one.ctl("put", "k", "later")
    back_up(one)
    one("restore", "latest", "--yes", code=KILLED, env={"QUORATE_TEST_KILL_AT_STEP": "5"})
    one.await_health(1)
    one.ctl("put", "order", "paid")
    restored = header(one)
    one("restore", "latest", "--yes")
    assert (one.value(), one.value("order"), header(one)) == ("chosen", "paid", restored)

    one("restore", "latest", "--from", kept(one)[0], "--yes")
    assert (one.value(), one.value("order")) == ("later", "")
    assert header(one)["revision"] > restored["revision"]


def test_the_plan_of_a_restore_states_every_change_in_access(hosts: Hosts) -> None:
    one = hosts.first()
    for words in ("user add gone:pw", "user add app:pw", "role add reader", "user grant-role app reader"):
        one.ctl(*words.split())
    back_up(one)
    assert "authentication setting do not change" in one("restore", "latest", "--dry-run").stdout
    for words in (
        *("user delete gone", "user delete app", "user add app:new", "role grant-permission reader read k"),
        *("user add root:pw", "user grant-role root root", "auth enable"),
    ):
        one.ctl(*words.split())
    plan = one("restore", "latest", "--dry-run").stdout
    for line in (
        "Authentication will be DISABLED",
        'Users that return: "gone"',
        'Users that are deleted: "root"',
        'earlier roles: "app" (roles: "reader")',
        'earlier password: "app"',
        'earlier permissions: "reader"',
    ):
        assert line in plan
    assert not list(one.folder.rglob(".quorate-scratch-*"))


def test_a_damaged_member_is_restored_by_the_commands_that_the_error_names(hosts: Hosts) -> None:
    one = hosts.first()
    one.ctl("put", "k", "v")
    back_up(one)
    one.kill()
    with (one.folder / "member/member/snap/db").open("r+b") as file:
        file.write(b"\xa5" * 32768)
    one.spawn().wait(DEADLINE)
    assert "cannot open the data directory" in one("status", code=2).stdout
    assert "quorate leave --force" in one("restore", "latest", "--yes", code=1).stderr
    one("leave", "--force")
    assert "SUCCESSOR" in one.init("--from-backup", one.folder / "backup").stdout
    assert one.start().value() == "v"


def test_a_standby_with_a_new_address_recovers_and_learns_what_only_the_backups_know(
    hosts: Hosts, tmp_path: pathlib.Path
) -> None:
    one = hosts.first()
    one.configure_backups(to=tmp_path / "store", shared="true")
    standby = hosts.joined(one, "--standby")
    enforcing = one.pki / "enforcing-members"
    poll(lambda: enforcing.exists() and standby.endpoint in enforcing.read_text(), one.log_text)
    poll((standby.pki / "last-contact").exists, standby.log_text)
    standby.kill()
    one.ctl("put", "k", "late")
    back_up(one)
    one("cert", "revoke", "stolen", "--yes")
    one.kill()
    os.utime(standby.pki / "last-contact", (time.time() - 3 * 3600,) * 2)
    # An address that is reserved for documentation. It is only bound.
    settings = standby.folder / "member.yaml"
    text = settings.read_text().replace(standby.address, "192.0.2.1")
    settings.write_text(re.sub(r"(?m)^(election-timeout|heartbeat-interval):.*\n", "", text))
    standby.timing = QUICK
    assert "quorate move --address NEW-ADDRESS --force" in standby("recover", "--lost", "node1", "--yes", code=1).stderr
    standby.address = "127.0.0.32"
    standby("move", "--address", standby.address, "--force", "--yes")
    standby.spawn()
    poll(lambda: standby("status", code=None).returncode < 2, standby.log_text)
    plan = standby("recover", "--lost", "node1", "--yes").stdout
    assert "3 h old" in plan
    assert 'stay revoked: "stolen"' in plan
    standby(*re.search(r"NEWER.*run: quorate (.*)", plan)[1].split(), "--yes")
    assert standby.value() == "late"
    assert 'revoked "stolen"' in standby("cert", "list").stdout


@pytest.mark.variation
@pytest.mark.parametrize("cancels", [False, True])
def test_the_host_of_an_overtaken_restore_joins_the_new_cluster(hosts: Hosts, cancels: bool) -> None:
    hosts.timing = AS_SHIPPED
    one, two, three = hosts.three()
    one.ctl("put", "k", "good")
    restore = ["restore", back_up(one), "--from", one.folder / "backup", "--yes"]
    one.ctl("put", "k", "bad")
    three(*restore, code=KILLED, env={"QUORATE_TEST_KILL_AT_STEP": "2"})
    three.kill()
    assert [is_suspended(host) for host in (one, two, three)] == [False, False, True]
    one(*restore)

    three.spawn()
    await_suspension(three, by=three)
    assert "run quorate leave here and join again" in three(*restore, code=1).stderr
    if cancels:
        three("restore", "--cancel")
        exits_as_superseded(three)
    three("leave")
    # Without systemd, the suspended process holds its ports until it notices that its data is gone.
    three.process.wait(DEADLINE)
    three.join(one.invite())
    three.start()
    one.await_members(one, two, three)
    assert three.value() == "good"


@pytest.mark.variation
def test_an_interrupted_restore_is_finished_under_another_leader(hosts: Hosts) -> None:
    hosts.timing = AS_SHIPPED
    members = one, *_ = hosts.three()
    one.ctl("put", "k", "good")
    backup = back_up(one)
    one.ctl("put", "k", "bad")
    # The first run starts the new cluster, and the second adds one member.
    for step in ("4", "1"):
        one("restore", backup, "--yes", code=KILLED, env={"QUORATE_TEST_KILL_AT_STEP": step})
    poll(lambda: [is_learner for _, is_learner in one.members()] == [False, False], one.log_text)
    listed = json.loads(one.ctl("member", "list", "-w", "json").stdout)["members"]
    one.ctl("move-leader", next(f"{member['ID']:x}" for member in listed if member["name"] != "node1"))
    one("restore", backup, "--yes")
    assert [host.value() for host in members] == ["good"] * 3


@pytest.mark.variation
def test_of_two_interrupted_restores_one_finishes_after_the_other_is_cancelled(hosts: Hosts) -> None:
    hosts.timing = AS_SHIPPED
    members = one, two, three = hosts.three()
    one.ctl("put", "k", "good")
    restore = ["restore", back_up(one), "--from", one.folder / "backup", "--yes"]
    one.ctl("put", "k", "bad")
    # The second command would refuse if it could reach the first one's host.
    three(*restore, code=KILLED, env={"QUORATE_TEST_KILL_AT_STEP": "2"})
    three.kill()
    two(*restore, code=KILLED, env={"QUORATE_TEST_KILL_AT_STEP": "2"})
    three.spawn()
    await_suspension(three, by=three)
    await_suspension(two, by=two)
    assert "was begun on node3" in two(*restore, code=1).stderr
    assert "was begun on node2" in three(*restore, code=1).stderr
    three("restore", "--cancel")
    two(*restore)
    assert [host.value() for host in members] == ["good"] * 3
