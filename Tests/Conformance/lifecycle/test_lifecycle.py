"""A cluster's life with `quorate init`, `join` and `leave`, while a client writes through a proxy."""

import itertools
import shutil
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.daemon import clean_environment, etcd, poll, quorate
from harness.hosts import run, writing
from harness.timing import AS_SHIPPED, DEADLINE
from harness.trio import Trio


def test_grow_to_five_and_shrink_to_three(hosts):
    first = hosts.first("--zone", "a")
    proxy = hosts.proxy(first)
    with writing(proxy) as writes:
        second = hosts.joined(first, "--zone", "b")
        first.await_members(first, learners=(second.name,))
        third = hosts.new()
        poll(lambda: "third" in second.log_text(), second.log_text)
        assert "the loss of zone a would end the quorum" in third.join(first.invite(), "--zone", "a").stderr
        third.start()
        first.await_members(first, second, third)

        # At the same time, and through different members.
        new = {hosts.new(): first.invite(), hosts.new(): second.invite()}
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda host: host.join(new[host]), new))
        members = [first, second, third, *(host.start() for host in new)]
        first.await_members(*members)
        first.await_health(5)
        saved = proxy.folder / "proxy/members.json"
        poll(lambda: all(host.endpoint in saved.read_text() for host in members), saved.read_text)

        leader = poll(lambda: next((host for host in members if host.is_leader()), None), "a leader")
        members.remove(leader)
        leader("leave")
        assert leader.process.wait(DEADLINE) == 76
        assert {path.name.partition("-")[0] for path in leader.folder.iterdir()} == {
            "backup.yaml",
            "member.left",
            "member.yaml.previous",
        }
        assert "no member" in leader("leave").stdout
        members[0].await_health(4)

        leader = poll(lambda: next((host for host in members if host.is_leader()), None), "a leader")
        members.remove(leader)
        assert "may have kept the CA keys" in members[0]("leave", leader.name).stderr
        assert leader.process.wait(DEADLINE) == 76
        assert "no longer lists" in leader("leave").stdout
        assert not leader.pki.exists()
        members[0].await_members(*members)
    # An election on a busy machine may cost a write, but a member's departure must not.
    assert not [error for error in writes.errors if "lost the connection" in error or "learner" in error]


@pytest.mark.exclusive
def test_replace_a_dead_host_under_its_name_and_address(hosts):
    hosts.timing = AS_SHIPPED
    first, second, third = hosts.three()
    with writing(hosts.proxy(first)) as writes:
        token = first.invite()
        assert "node3 still responds" in hosts.new().join(token, "--replace", "node3", code=1).stderr
        third.kill()
        assert "still belongs to the cluster" in third("leave", code=1).stderr
        poll(
            lambda: "node3 silent" in first("status", code=None).stdout,
            "silence",
            0.2,
        )
        assert "node3 is silent" in first("leave", "node2", code=1).stderr
        assert "join with --replace node3" in hosts.new().join(token, "--timeout", "1s", code=1).stderr

        # A member that has lost its disk must not start again by itself.
        shutil.rmtree(third.folder / "member")
        assert third.spawn().wait(DEADLINE) == 74
        assert "quorate join TOKEN --replace node3" in third.log_text()
        assert "add --replace node3" in third.join(token, code=1).stderr
        assert (third.pki / "peer-ca.key").exists()
        writes.await_more()
        third.join(token, "--replace", "node3")
        third.start()
        first.await_members(first, second, third)


@pytest.mark.variation
def test_two_members_leave_at_once(hosts):
    *leaving, last = hosts.three()
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda host: host("leave"), leaving))
    assert not any(host.pki.exists() for host in leaving)
    last.await_members(last)


def test_leave_on_a_stopped_member_asks_a_member_that_joined_later(hosts):
    first, second, _ = hosts.three()
    second.kill()
    first.kill()
    assert "still belongs to the cluster" in second("leave", code=1).stderr


@pytest.mark.variation
def test_join_is_killed_at_each_step(hosts):
    first = hosts.first()
    for step in itertools.count(1):
        host, token = hosts.new(), first.invite()
        killed = host.join(token, code=None, env={"QUORATE_TEST_KILL_AT_STEP": str(step)})
        if killed.returncode == 0:
            break
        assert killed.returncode == -signal.SIGKILL, killed.stderr
        if step > 1:
            assert f"already used by {host.name}" in hosts.new().join(token, code=1).stderr
        host.join(token)
        host.start()
        first.await_members(first, learners=(host.name,))
        host("leave")
        first.await_members(first)
    assert step == 6


@pytest.mark.variation(but="2")
@pytest.mark.parametrize("step", [1, 2, 3, 4])
def test_init_is_killed_at_each_step(hosts, step):
    host = hosts.new()
    host.init(code=-signal.SIGKILL, env={"QUORATE_TEST_KILL_AT_STEP": str(step)})
    host.init()
    host.start().ctl("put", "a", "b")
    assert {path.name for path in host.folder.iterdir()} == {"backup.yaml", "member", "member.yaml", "pki"}


@pytest.mark.variation(but="2")
@pytest.mark.parametrize("step", [1, 2, 3])
def test_leave_is_killed_at_each_step(hosts, step):
    first = hosts.first()
    second = hosts.joined(first)
    second("leave", code=-signal.SIGKILL, env={"QUORATE_TEST_KILL_AT_STEP": str(step)})
    second.process.wait(DEADLINE)
    second("leave")
    assert {path.name.partition("-")[0] for path in second.folder.iterdir()} == {
        "backup.yaml",
        "member.left",
        "member.yaml.previous",
    }


def test_a_second_voter_on_request_and_the_last_one_stays(hosts):
    first = hosts.new()
    first.init()
    first.configure("quota-backend-bytes: 123456789\nleader-zones: [a, b]\nauto-compaction-retention: 1h")
    first.start()
    assert "only voter" in first("leave", code=1).stderr
    second = hosts.joined(first, "--voter")
    first.await_members(first, second)
    settings = (second.folder / "member.yaml").read_text()
    assert all(line in settings for line in ("quota-backend-bytes: 123456789", "max-learners: 2", 'leader-zones: "a,b"', '"1h"'))
    assert "no member is named node9" in first("leave", "node9", code=1).stderr


@pytest.mark.variation
def test_a_waiting_join_can_be_interrupted_and_resumed(hosts):
    first, late = hosts.first(), hosts.new()
    for _ in range(2):
        hosts.new().join(first.invite())
    token = first.invite()
    command = [quorate().command[0], "join", token, "--dir", late.folder, *map(str, late.flags)]
    late.process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, env=clean_environment())
    assert b"waiting: other learners must be promoted" in late.process.stderr.readline()
    late.process.send_signal(signal.SIGINT)
    assert b"run the same command again" in late.process.communicate(timeout=DEADLINE)[1]
    for host in hosts.all[2:]:
        host.start()
    late.join(token)
    late.start()
    first.await_members(*hosts.all)


def test_init_never_replaces_a_cluster(hosts):
    host = hosts.first()
    host.kill()
    key = (host.pki / "client-ca.key").read_text()
    refusal = host.init(code=1).stderr
    assert "holds a member's data" in refusal and f"quorate member --config-file {host.folder}/member.yaml" in refusal
    shutil.rmtree(host.folder / "member")
    assert host.spawn().wait(DEADLINE) == 74
    assert "belongs to a cluster" in host.init(code=1).stderr
    assert "No such file" in host.init("--from-backup", host.folder / "missing", code=1).stderr
    (host.folder / "full-1.db.zst").touch()
    for source, reason in (
        ("", "--from must not"),
        ("file://x", "--from file://x"),
        (host.folder / "full-1.db.zst", "one file of a backup"),
    ):
        assert reason in host.init("--from", source, code=128).stderr
    assert (host.pki / "client-ca.key").read_text() == key
    assert "initial-cluster-state: new" in (host.folder / "member.yaml").read_text()


def test_repeated_commands_keep_an_established_members_files(hosts):
    first, second = hosts.first(), hosts.new()
    token = first.invite()
    second.join(token)
    second.start().kill()
    second.configure("# an edit")
    shutil.rmtree(second.folder / "member")
    before = {path: path.read_bytes() for path in second.folder.rglob("*") if path.is_file()}
    assert "its data is gone" in second.join(token, code=1).stderr
    assert "--replace node2" in second.join(first.invite(), code=1).stderr
    assert {path: path.read_bytes() for path in second.folder.rglob("*") if path.is_file()} == before

    token = first.invite()
    killed = {"QUORATE_TEST_KILL_AT_STEP": "4"}
    poll(
        lambda: second.join(token, "--replace", "node2", code=None, env=killed).returncode == -signal.SIGKILL,
        "silence",
        0.5,
    )
    second.join(token, "--replace", "node2")
    assert "# an edit" in (second.folder / "member.yaml.previous").read_text()


def test_init_from_a_backup_needs_no_old_key(hosts, tmp_path):
    old = hosts.first()
    old.ctl("put", "kept", "yes")
    run("backup", "create", "--config-file", old.folder / "backup.yaml")
    old.ctl("snapshot", "save", tmp_path / "snapshot.db")
    old.kill()
    secrets = [(old.pki / name).read_text().splitlines()[1].encode() for name in ("client-ca.key", "peer-ca.key", "member.key")]
    assert not any(secret in (tmp_path / "snapshot.db").read_bytes() for secret in secrets)
    shutil.rmtree(old.pki)
    for source in (old.folder / "backup", tmp_path / "snapshot.db"):
        new = hosts.first("--from-backup", source)
        assert new.ctl("get", "kept", "--print-value-only").stdout == "yes\n"
    new.await_members(new, hosts.joined(new, "--voter"))


def test_etcd_joins_with_issued_certificates_and_can_be_removed(hosts, reference, tmp_path):
    first = hosts.new()
    first.init()
    first.configure(f'compatibility-version: "{reference.version.rpartition(".")[0]}"')
    first.start()
    other, out = hosts.new(), tmp_path / "files"
    first("cert", "issue", "--member", other.name, "--address", other.address, "--out", out)
    peer, client = f"https://{other.address}:{other.peer_port}", f"https://{other.endpoint}"
    first.ctl("member", "add", other.name, "--learner", "--peer-urls", peer)
    flags = {
        "name": other.name,
        "data-dir": other.folder,
        "listen-client-urls": client,
        "advertise-client-urls": client,
        "listen-peer-urls": peer,
        "initial-advertise-peer-urls": peer,
        "initial-cluster": f"{first.name}=https://{first.address}:{first.peer_port},{other.name}={peer}",
        "initial-cluster-state": "existing",
        "cert-file": out / "cert.pem",
        "key-file": out / "key.pem",
        "trusted-ca-file": out / "ca.pem",
        "peer-cert-file": out / "peer-cert.pem",
        "peer-key-file": out / "key.pem",
        "peer-trusted-ca-file": out / "peer-ca.pem",
    }
    command = [*etcd(reference).command, *(f"--{name}={value}" for name, value in flags.items())]
    with other.log.open("wb") as log:
        other.process = subprocess.Popen(command, stdout=log, stderr=log, env=clean_environment())
    first.await_members(first, learners=(other.name,))
    assert "node2 runs etcd or an earlier release" in first("move", "--address", "127.0.0.21", "--yes", code=1).stderr
    poll(lambda: other.endpoint in first.ctl("member", "list").stdout, other.log_text, 0.2)
    listed = first("cert", "list")
    assert "node2 cannot enforce revocations" in listed.stderr
    assert "node2" not in listed.stdout
    for command in (["rotate-ca"], ["revoke", "app"]):
        assert "runs etcd or an older release" in first("cert", *command, "--yes", code=1).stderr
    other.kill()
    assert "has not seen it enforce revocations" in first("cert", "revoke", "app", "--yes", code=1).stderr
    assert not {"rotation.json", "rotation-plan.json", "revoked.json"} & {path.name for path in first.pki.iterdir()}
    first("leave", other.name)
    first.await_members(first)


def test_leave_in_a_cluster_that_was_configured_by_hand(daemons):
    leaving, *rest = Trio(daemons, quorate()).members
    run("leave", "--data-dir", leaving.data_dir)
    assert leaving.wait_exit() == 76
    assert [path.name.partition("-")[0] for path in leaving.folder.glob("data*")] == ["data.left"]
    poll(lambda: len(rest[0].client.members()) == 2, "two members")
