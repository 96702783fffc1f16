"""A member that holds other data than the rest gets theirs; of directories left behind the newest is found."""

import contextlib
import json
import os
import subprocess
import threading
import types

import grpc
import pytest

from harness import releases
from harness.cluster import Cluster, Load, write
from harness.daemon import clean_environment, etcd, poll, quorate
from harness.faults import Faults, library
from harness.pages import falsify, page_file
from harness.timing import DEADLINE, QUICK

BINARY = os.environ.get("QUORATE_BINARY") or releases.ROOT / ".build" / "release" / "quorate"
IN_USE = 75
NO_BOOT_CHECK = "--experimental-initial-corrupt-check=false"
AT_COMPACTION = "--experimental-compact-hash-check-enabled=true"
EVERY_SECOND = "--experimental-compact-hash-check-time=1s"


@pytest.fixture
def found(daemons, reference):
    """Founds a cluster from a word: "qqe" is two of Quorate and one of real etcd."""

    def make(word, *flags, **options):
        softwares = [quorate(flags=["--auto-repair=false"]) if each == "q" else etcd(reference) for each in word]
        return Cluster(daemons, softwares, reference, [NO_BOOT_CHECK, *flags], **options).start()

    return make


def command(*words, code=0, members=()):
    """What a command prints; of one that fails what it says is wrong, too."""
    environment = clean_environment() | {"ETCDCTL_ENDPOINTS": ",".join(each.endpoint for each in members)}
    done = subprocess.run([str(BINARY), *map(str, words)], capture_output=True, text=True, timeout=DEADLINE, env=environment)
    assert done.returncode == code, (words, done)
    return done.stdout + done.stderr


def alter(member, text=b"wrong value"):
    falsify(page_file(member.data_dir), b"right value", text)


def files(member):
    return {path: (path.stat().st_mtime_ns, path.stat().st_size) for path in member.data_dir.rglob("*")}


def fill(cluster):
    cluster[0].client.put(b"victim", b"right value")
    write(cluster[0], 100)
    cluster.settle()


def damage(cluster, member, text=b"wrong value"):
    member.stop()
    alter(member, text)
    member.start()
    cluster.leader()


@pytest.mark.variation(but="qqq")
@pytest.mark.parametrize("word", ["qqq", "eee", "eqe"])
def test_a_stopped_member_gets_the_data_of_the_majority(found, word):
    cluster = found(word, AT_COMPACTION, EVERY_SECOND)
    fill(cluster)
    wrong, right = cluster[2], cluster[0]
    assert "All members have the same data." in command("repair", members=cluster.members)
    damage(cluster, wrong)
    said = command("repair", members=cluster.members, code=1)
    assert "m3  hash" in said and "but the majority has" in said and "copy the data of m1" in said, said
    id = cluster.id(wrong)
    cluster.lead(right)
    right.client.compact(right.client.revision() - 3)
    poll(lambda: "CORRUPT" in cluster.ctl("alarm", "list", member=right), "the alarm is raised")
    words = ("repair", "--data-dir", wrong.data_dir, "--from", right.client_url)
    assert "is in use by another process" in command(*words, code=IN_USE)
    wrong.stop()
    before = files(wrong)
    assert f"will be replaced with that of {right.client_url}" in command(*words, "--dry-run", "--yes")
    assert files(wrong) == before
    said = command(*words)
    kept = wrong.data_dir / "member" / "snap" / "db.replaced-1"
    assert str(kept) in said and b"wrong value" in kept.read_bytes()
    # Whoever is accused answers no reads yet.
    wrong.spawn()
    poll(lambda: cluster.tries("endpoint", "hashkv", member=wrong), "the member has caught up")
    assert cluster.id(wrong) == id
    poll(lambda: wrong.client.hash_kv() == right.client.hash_kv(), "the hashes are equal")
    for flags in ((), ("--yes", "--dry-run")):
        assert "quorate repair --yes" in command("repair", *flags, members=cluster.members)
    assert "The alarm is disarmed." in command("repair", "--yes", members=cluster.members)
    assert cluster.ctl("alarm", "list") == ""
    write(cluster[1], 50)
    cluster.settle()
    assert wrong.client.get(b"victim") == b"right value"
    for each in (wrong, right):
        each.stop()
        each.start()
    cluster.settle()


@pytest.mark.variation
@pytest.mark.parametrize("word", ["eee", "qqq"])
def test_without_a_majority_the_operator_decides(found, word):
    """etcd accuses the member 0, which is everybody."""
    cluster = found(word, AT_COMPACTION, EVERY_SECOND)
    fill(cluster)
    first, second, third = cluster.members
    damage(cluster, second, b"wrong value")
    damage(cluster, third, b"worse value")
    assert "No majority agrees" in command("repair", members=cluster.members, code=1)
    if word == "eee":
        cluster.lead(first)
        first.client.compact(first.client.revision() - 3)
        poll(lambda: cluster.ctl("alarm", "list", member=first) == "alarm:CORRUPT \n", "the alarm is raised")
    for wrong in (second, third):
        wrong.stop()
        for flags in (["--dry-run"], []):
            said = command("repair", "--data-dir", wrong.data_dir, "--from", first.client_url, *flags)
            assert ("~ victim\n1 keys differ" in said) == (wrong is second), said
        wrong.start()
        cluster.leader()
    assert "All members have the same data." in command("repair", "--yes", members=cluster.members)
    write(first, 50)
    cluster.settle()


def test_what_would_do_harm_is_refused(found, daemons):
    cluster = found("qqq", timing=QUICK)
    fill(cluster)
    stopped, right, wrong = cluster.members
    stranger = daemons(quorate(), "stranger").start()
    stopped.stop()
    file = stopped.data_dir / "member" / "snap" / "db"
    before = file.read_bytes()

    def refusal(source):
        return command("repair", "--data-dir", stopped.data_dir, "--from", source, code=1)

    assert "belongs to cluster" in refusal(stranger.client_url)
    wrong.stop()
    # What is left knows no leader, once it has noticed.
    poll(lambda: right.client.status().get("leader", 0) == 0, "the leader is gone")
    assert "has no leader" in refusal(right.client_url)
    wrong.start()
    assert "--from must be the URL" in command("repair", "--data-dir", stopped.data_dir, code=128)
    assert "contains no WAL" in command("repair", "--data-dir", stopped.folder / "nothing", "--from", right.client_url, code=1)
    assert file.read_bytes() == before and not list(file.parent.glob("*repair*")) and not list(file.parent.glob("*replaced*"))


@pytest.mark.parametrize("word", ["qqq", "eqe"])
def test_the_newest_of_the_directories_left(found, tmp_path, word):
    cluster = found(word)
    fill(cluster)
    behind, newest, lost = cluster.members
    assert "is in use by another process" in command("recover", "--data-dir", behind.data_dir, code=IN_USE)
    behind.stop()
    write(newest, 20)
    cluster.settle()
    for each in (newest, lost):
        each.stop()
    files = []
    for each in cluster.members:
        files.append(tmp_path / f"{each.name}.json")
        files[-1].write_text(command("recover", "--data-dir", each.data_dir))
    entries = [json.loads(file.read_text())["lastIndex"] for file in files]
    assert entries[0] < entries[1], entries
    said = command("recover", "--compare", *files[:2])
    assert said.startswith("m2  last entry") and "The newest is m2." in said and "Nothing that was acknowledged is lost" in said
    said = command("recover", "--compare", files[0])
    assert "The newest is m1." in said and "Writes stored only on the lost members are gone, even if acknowledged: m2, m3." in said
    assert "are from the same member, m1" in command("recover", "--compare", files[0], files[0], code=1)
    (tmp_path / "other.json").write_text("{}")
    assert "other.json is not the output of quorate recover --data-dir" in command("recover", "--compare", tmp_path / "other.json", code=1)


@contextlib.contextmanager
def under_a_client(members):
    """It writes through these members in turn, sees no error but the alarm's, and loses nothing."""
    acknowledged, errors, finished = [], set(), threading.Event()

    def work():
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(each.connect(DEADLINE)) for each in members]
            count = 0
            while not finished.wait(0.01):
                count += 1
                try:
                    clients[count % len(clients)].put(b"client/%d" % count, b"v")
                    acknowledged.append(b"client/%d" % count)
                except grpc.RpcError as error:
                    errors.add(error.details())

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield
        before = len(acknowledged)
        poll(lambda: len(acknowledged) > before + len(members), lambda: f"writes go on: {errors}")
    finally:
        finished.set()
        thread.join()
    assert errors <= {"etcdserver: corrupt cluster"}
    for each in members:
        assert {pair["key"] for pair in each.client.range(b"client/", b"client0")["kvs"]} >= set(acknowledged)


def repair(cluster, target, *words, code=0):
    return command("repair", target.name, "--data-dir", target.data_dir, *words, members=cluster.members, code=code)


@pytest.mark.variation(but="qqq-alarm-leader")
@pytest.mark.parametrize("word, alarm, role", [("qqq", "alarm", "leader"), ("qee", "alarm", "follower"), ("qee", None, "leader")])
def test_a_running_member_gets_the_data_of_the_majority(found, word, alarm, role):
    """Clients see no error but those of the alarm, and none at all without the hash check that raises it."""
    cluster = found(word, AT_COMPACTION, EVERY_SECOND) if alarm else found(word)
    fill(cluster)
    wrong, right, _ = cluster.members
    damage(cluster, wrong)
    cluster.lead(wrong if role == "leader" else right)
    id = cluster.id(wrong)
    right.client.compact(right.client.revision() - 3)
    if alarm:
        poll(lambda: "CORRUPT" in cluster.ctl("alarm", "list", member=right), "the alarm is raised")
        with under_a_client(cluster.members):
            said = repair(cluster, wrong)
    else:
        load = Load(cluster, b"load")
        load.start()
        with wrong.client.watch(b"victim") as responses:
            assert next(responses)["created"]
            said = repair(cluster, wrong)
            ended = next(responses)
            assert ended["canceled"] and ended["compact_revision"] > 0, ended
        load.stop()
        assert load.acknowledged and not load.unanswered
    kept = wrong.data_dir / "member" / "snap" / "db.replaced-1"
    assert "m1 now has the data of m" in said and str(kept) in said and "The majority has the same data." in said, said
    assert b"wrong value" in kept.read_bytes()
    assert cluster.ctl("alarm", "list") == "" and cluster.id(wrong) == id
    write(wrong, 50)
    cluster.settle()
    assert wrong.client.get(b"victim") == b"right value"
    assert "m1 has the same data as the majority." in repair(cluster, wrong)
    wrong.stop()
    wrong.start()
    cluster.settle()


def test_in_a_cluster_with_users(found):
    """The member that is repaired has to be let in at the one that gives its data."""
    cluster = found("qqq")
    fill(cluster)
    wrong = cluster[2]
    damage(cluster, wrong)
    for words in (["user", "add", "root:secret"], ["user", "grant-role", "root", "root"], ["auth", "enable"]):
        cluster.ctl(*words)
    refused = command("repair", members=cluster.members, code=1)
    assert "user name is empty" in refused and "have the same" not in refused, refused
    refused = repair(cluster, wrong, code=1)
    assert "Authenticate with --user root:PASSWORD" in refused, refused
    assert "The majority has the same data." in repair(cluster, wrong, "--user", "root:secret")
    assert "All members have the same data." in command("repair", "--user", "root:secret", members=cluster.members)


@pytest.mark.variation
@pytest.mark.parametrize("word, change", [("qqq", "put a 1"), ("eqe", "lease grant 600"), ("qqq", "role add reader")])
def test_a_member_restored_from_an_older_snapshot(daemons, reference, tmp_path, word, change):
    """Its hash is that of the others up to its revision."""
    old = daemons(quorate(), "old").start()
    old.client.put(b"k", b"v")
    old.client.snapshot(tmp_path / "older")
    command("ctl", *change.split(), members=[old])
    old.client.snapshot(tmp_path / "newer")
    old.stop()
    softwares = [quorate(flags=["--auto-repair=false"]) if each == "q" else etcd(reference) for each in word]
    cluster = Cluster(daemons, softwares, reference, [NO_BOOT_CHECK])
    peers = ",".join(f"{each.name}={each.peer_url}" for each in cluster.members)
    for each, snapshot in zip(cluster.members, ["newer", "older", "newer"]):
        flags = ["--name", each.name, "--initial-cluster", peers, "--initial-advertise-peer-urls", each.peer_url]
        command("snapshot", "restore", tmp_path / snapshot, "--data-dir", each.data_dir, *flags)
    cluster.start()
    said = command("repair", "--yes", members=cluster.members, code=1)
    assert "only the majority has" in said and "m2: data differs from the majority" in said, said
    assert "m2 now has the data of m1" in repair(cluster, cluster[1])
    assert "All members have the same data." in command("repair", members=cluster.members)


@pytest.mark.variation
def test_a_running_member_without_a_majority(found):
    cluster = found("qqe")
    fill(cluster)
    first, second, third = cluster.members
    damage(cluster, second, b"wrong value")
    damage(cluster, third, b"worse value")
    assert "no majority agrees: name the member with the correct data in --from" in repair(cluster, second, code=1)
    said = repair(cluster, second, "--from", "m1")
    assert "~ victim\n1 keys differ" in said and "m2 now has the data of m1." in said and "The majority has the same data." in said, said
    assert "the data of m3 also differs from the majority's" in repair(cluster, second, "--from", "m3", code=1)
    third.stop()
    command("repair", "--data-dir", third.data_dir, "--from", first.client_url)
    third.start()
    cluster.settle()


@pytest.mark.variation
def test_one_against_one_against_one_under_a_client(found):
    cluster = found("eqq")
    fill(cluster)
    first, second, third = cluster.members
    damage(cluster, second, b"wrong value")
    damage(cluster, third, b"worse value")
    cluster.lead(first)
    with under_a_client(cluster.members):
        for wrong in (second, third):
            assert "The majority has the same data." in repair(cluster, wrong, "--from", "m1")
    cluster.settle()
    assert [each.client.get(b"victim") for each in cluster.members] == [b"right value"] * 3


def test_a_killed_repair_of_a_stopped_member_leaves_the_old_data_or_the_new(found, tmp_path):
    cluster = found("qqq")
    fill(cluster)
    right, _, wrong = cluster.members
    cluster.lead(right)
    wrong.stop()
    alter(wrong)
    folder = wrong.data_dir / "member" / "snap"
    old, new = command("utl", "hashkv", folder / "db").split(",")[0], str(right.client.hash_kv()[0])
    words = ["repair", "--data-dir", str(wrong.data_dir), "--from", right.client_url, "--yes"]
    process = types.SimpleNamespace(folder=tmp_path, environment=clean_environment())
    faults = Faults(process, library(tmp_path))
    # Each sync takes long enough to be killed in.
    faults.begin("delay", 200)
    arrived, kept = folder / "tmp-repair", folder / "db.replaced-1"
    for has_come in [(folder / "tmp-repair.part").exists, arrived.exists, kept.exists, lambda: b"right value" in (folder / "db").read_bytes()]:
        repairing = subprocess.Popen([str(BINARY), *words], env=process.environment)
        try:
            poll(lambda: has_come() or repairing.poll() == 0, "the next step")
        finally:
            repairing.kill()
            repairing.wait()
        assert command("utl", "hashkv", folder / "db").split(",")[0] in (old, new)
    wrong.start()
    cluster.settle()
    assert wrong.client.get(b"victim") == b"right value"


@pytest.mark.variation
def test_what_a_running_member_refuses(found):
    cluster = found("qqq")
    fill(cluster)
    first, second, third = cluster.members
    words = ("repair", "m2", "--data-dir", first.data_dir)
    assert "this host's member is m1, not m2: run this on the host of m2" in command(*words, members=cluster.members, code=1)
    assert "there is no other member" in repair(cluster, first, "--from", "http://127.0.0.1:1", code=1)
    assert "no Quorate member responds on this host" in command("repair", "m1", "--data-dir", first.folder, members=cluster.members, code=1)
    socket = first.data_dir / "member" / "quorate.control"
    third.stop()
    poll(lambda: "too few of the other members are healthy" in repair(cluster, first, code=1), "it has noticed")
    # What a killed process has left does not keep the next one from listening.
    first.kill()
    assert socket.exists()
    first.start()
    third.start()
    cluster.settle()
    assert "m1 has the same data as the majority." in repair(cluster, first)
    first.stop()
    assert not socket.exists()


def test_a_dry_run_changes_neither_a_running_member_nor_the_membership(found):
    cluster = found("qqq")
    fill(cluster)
    right, wrong = cluster[0], cluster[2]
    damage(cluster, wrong)

    def dry_run(member, *words, code=0):
        return command("repair", *words, "--data-dir", member.data_dir, "--dry-run", "--yes", members=cluster.members, code=code)

    assert "m3 will get the data of a member of the majority" in dry_run(wrong, "m3")
    assert "m3 will get the data of m2" in dry_run(wrong, "m3", "--from", "m2")
    assert "m1 has the same data as the majority" in dry_run(right, "m1")
    assert "this host's member is m1, not m3" in dry_run(right, "m3", code=1)
    assert "the data of m3 is not known to match" in dry_run(right, "m1", "--from", "m3", code=1)
    assert "m9 is not another member" in dry_run(wrong, "m3", "--from", "m9", code=1)
    assert wrong.client.get(b"victim") == b"wrong value"
    wrong.stop()
    before = files(wrong), cluster.ctl("member", "list", member=right)
    assert "will be removed from the cluster" in dry_run(wrong, "--member", "m3")
    assert "--from takes a URL" in dry_run(wrong, "--from", "m1.invalid", "--command-timeout=1s", code=1)
    assert (files(wrong), cluster.ctl("member", "list", member=right)) == before
