"""`quorate repair --data-dir` replaces a member whose write-ahead log is damaged."""

import hashlib
import json
import re
import shutil
import subprocess

import pytest
from test_repair import BINARY, IN_USE, command

from harness.cluster import Cluster, write
from harness.daemon import clean_environment, etcd, poll, quorate
from harness.damage import flip_entry
from harness.faults import library
from harness.pki import ClusterTLS
from harness.protobuf import message

CORRUPT, CONFIGURATION = 65, 1


@pytest.fixture
def damaged(daemons, reference):
    """A cluster ("eeq" is two etcd members and one Quorate) whose last member is stopped and damaged, and that member's ID."""

    def make(word, damage=None, tls=None):
        cluster = Cluster(daemons, [quorate() if each == "q" else etcd(reference) for each in word], reference, tls=tls).start()
        cluster[0].client.put(b"victim", b"right value")
        write(cluster[0], 100)
        cluster.settle()
        member = cluster[-1]
        old = cluster.id(member)
        member.stop()
        cluster.leader()
        (damage or flip)(member)
        return cluster, member, old

    return make


def wal(member):
    return member.data_dir / "member" / "wal"


def record(member):
    return member.data_dir / "member" / "replacement.json"


def flip(member):
    flip_entry(wal(member), b"right value")


def overwrite_head(member):
    """Of two blocks, because an only voter would restore one."""
    with open(next(wal(member).glob("*.wal")), "r+b") as file:
        for offset in (0, 4096):
            file.seek(offset)
            file.write(b"\xff" * 64)


def flip_and_ruin_page_file(member):
    flip(member)
    (member.data_dir / "member" / "snap" / "db").write_bytes(b"\xff" * 32768)


def digests(folder):
    return {
        str(file.relative_to(folder)): hashlib.sha1(file.read_bytes()).digest() for file in folder.rglob("*") if file.is_file()
    }


def members(cluster):
    """Whether each is a learner, by id."""
    listed = json.loads(cluster.ctl("member", "list", "-w", "json", member=cluster[0]))["members"]
    return {each["ID"]: each.get("isLearner", False) for each in listed}


def repair(member, *words, code=0):
    return command("repair", "--data-dir", member.data_dir, *words, code=code)


def comes_back(cluster, member, old):
    """With its unchanged flags, as a voter under a new id."""
    assert member.state == "new"
    member.spawn()
    poll(lambda: not record(member).exists(), member.log_tail, 0.1)
    poll(lambda: list(members(cluster).values()) == [False] * len(cluster.members), "all members vote")
    member.wait_ready()
    assert old not in members(cluster) and cluster.id(member) in members(cluster)
    cluster.settle()
    assert member.client.range(b"victim")["kvs"][0]["value"] == b"right value"


@pytest.mark.variation(but="qqq")
@pytest.mark.parametrize("word", ["qqq", "eeq"])
def test_a_member_with_a_damaged_log_is_replaced(damaged, word):
    cluster, member, old = damaged(word)
    assert member.spawn().wait_exit() == CORRUPT
    before = {name: digests(member.data_dir / "member" / name) for name in ("wal", "snap")}
    assert "The WAL is corrupt" in repair(member)
    after = members(cluster)
    assert old not in after and sorted(after.values()) == [False, False, True]
    assert {name: digests(member.data_dir / "member" / f"{name}.damaged-{old:x}") for name in before} == before
    repair(member)
    assert members(cluster) == after, "a second run adds nobody"
    comes_back(cluster, member, old)
    assert "is in use by another process" in repair(member, code=IN_USE)
    # It survives a restart, and its vote counts.
    member.stop()
    member.start()
    cluster[0].stop()
    poll(lambda: cluster.tries("put", "after", "1", member=member), "two members take writes")


@pytest.mark.variation
def test_over_tls_and_with_authentication(damaged, tmp_path):
    tls = ClusterTLS(tmp_path / "pki")
    cluster, member, old = damaged("qqq", tls=tls)
    for line in ("user add root:secret", "user grant-role root root", "auth enable"):
        cluster.ctl(*line.split())
    cluster.words = ["--user", "root:secret"]
    repair(member, *tls.words, *cluster.words)
    member.spawn()
    poll(lambda: list(members(cluster).values()) == [False] * 3, member.log_tail, 0.2)
    assert old not in members(cluster)


def test_a_member_that_is_etcd_follows_the_printed_steps(damaged):
    cluster, member, old = damaged("qqe")
    said = repair(member, "--from", cluster[0].client_url)
    flags, id = re.search(r"--initial-cluster=(\S+), then run: etcdctl member promote (\w+)", said).groups()
    member.initial_cluster, member.state = flags.replace("NAME=", f"{member.name}="), "existing"
    member.spawn()
    poll(lambda: cluster.tries("member", "promote", id, member=cluster[0]), member.log_tail, 0.2)
    member.wait_ready()
    assert old not in members(cluster.settle())


def test_nothing_is_changed_without_a_quorum(damaged):
    cluster, member, old = damaged("qqq")
    cluster[1].stop()
    before = digests(member.data_dir)
    said = repair(member, "--command-timeout=1s", code=1)
    assert "have no quorum" in said and "m2: " in said and "Nothing was changed" in said
    assert digests(member.data_dir) == before
    cluster[1].start()
    assert old in members(cluster)


def test_the_wrong_cluster_and_the_wrong_member_are_refused(damaged, daemons, tmp_path):
    cluster, member, _ = damaged("qqq")
    stranger = daemons(quorate(), "stranger").start()
    before, listed = digests(member.data_dir), members(cluster)
    assert "belong to cluster" in repair(member, "--from", stranger.client_url, code=1)
    assert "is not that member's directory" in repair(member, "--member", "m1", code=1)
    # A damaged copy of a directory whose member runs.
    shutil.copytree(cluster[0].data_dir, tmp_path / "copy", ignore=shutil.ignore_patterns("*.sock"))
    flip_entry(tmp_path / "copy" / "member" / "wal", b"right value")
    assert "member m1 is running" in command("repair", "--data-dir", tmp_path / "copy", code=1)
    assert digests(member.data_dir) == before and members(cluster) == listed


@pytest.mark.variation
@pytest.mark.parametrize(
    "damage, missing",
    [(overwrite_head, "--member"), (lambda member: shutil.rmtree(wal(member)), "--member"), (flip_and_ruin_page_file, "--from")],
    ids=["head", "no log", "page file too"],
)
def test_the_operator_supplies_what_the_directory_has_lost(damaged, damage, missing):
    cluster, member, old = damaged("qqq", damage)
    flags = {"--member": member.name, "--from": cluster[0].client_url}
    given = ["--from", flags["--from"]] if missing == "--member" else []
    assert missing in repair(member, *given, code=1)
    repair(member, missing, flags[missing])
    comes_back(cluster, member, old)


def test_an_alarm_against_the_old_member_is_lifted(damaged):
    cluster, member, old = damaged("qqq")
    cluster[0].client.call("Maintenance/Alarm", message((1, 1), (2, old), (3, 2)))
    assert not cluster.tries("put", "k", "v")
    repair(member)
    assert cluster.tries("put", "k", "v")


@pytest.mark.variation
@pytest.mark.parametrize("step", ["recorded", "removed", "added", "log moved", "all moved"])
def test_an_interrupted_repair_resumes(damaged, tmp_path, step):
    cluster, member, old = damaged("qqq")
    # Killed at the sync of its record, before its first request for a change. Each later state is made from there by hand.
    faults = tmp_path / "faults"
    faults.mkdir()
    (faults / "hang").write_text("/member")
    environment = clean_environment() | {"LD_PRELOAD": str(library(tmp_path)), "FAULTS": str(faults)}
    process = subprocess.Popen([BINARY, "repair", "--data-dir", member.data_dir], env=environment, stdin=subprocess.DEVNULL)
    try:
        poll((faults / "hung").exists, "the record is written")
        assert "another repair" in repair(member, code=IN_USE)
    finally:
        process.kill()
        process.wait()
    assert old in members(cluster)
    steps = {
        "recorded": lambda: None,
        "removed": lambda: cluster.ctl("member", "remove", f"{old:x}"),
        "added": lambda: poll(
            lambda: cluster.tries("member", "add", "x", "--learner", f"--peer-urls={member.peer_url}"), "added"
        ),
        "log moved": lambda: wal(member).rename(wal(member).with_name(f"wal.damaged-{old:x}")),
        "all moved": lambda: wal(member).with_name("snap").rename(wal(member).with_name(f"snap.damaged-{old:x}")),
    }
    for name in list(steps)[: list(steps).index(step) + 1]:
        steps[name]()
    learners = [id for id, is_learner in members(cluster).items() if is_learner]
    assert member.spawn().wait_exit() == CONFIGURATION and "was interrupted" in member.log_text()
    said = repair(member)
    assert "Resuming" in said and f"wal.damaged-{old:x} and " in said
    comes_back(cluster, member, old)
    assert learners in ([], [cluster.id(member)])


def test_a_successor_does_not_come_back_without_its_log_either(damaged):
    cluster, member, old = damaged("qqq")
    repair(member)
    saved = record(member).read_bytes()
    comes_back(cluster, member, old)
    successor = cluster.id(member)
    member.stop()
    cluster.leader()
    for name in ("wal", "snap"):
        shutil.rmtree(member.data_dir / "member" / name)
    record(member).write_bytes(saved)
    assert member.spawn().wait_exit() == CONFIGURATION and "has lost its WAL" in member.log_text()
    repair(member)
    comes_back(cluster, member, successor)


def test_a_sound_log_keeps_its_member(damaged):
    cluster, member, old = damaged(
        "qqq", lambda member: (member.data_dir / "member" / "snap" / "db").write_bytes(b"\xff" * 32768)
    )
    assert "now has the data of" in repair(member, "--from", cluster[0].client_url)
    assert cluster.id(member.start()) == old


def lose_wal(member):
    shutil.rmtree(wal(member))


@pytest.mark.parametrize("damage", [overwrite_head, lose_wal])
def test_refusals_name_the_way_out_without_other_members(daemons, damage):
    member = daemons(quorate(), "alone").start()
    member.client.put(b"victim", b"right value")
    write(member, 100)
    member.stop()
    damage(member)
    before = len(member.log_text())
    assert member.spawn().wait_exit() == CORRUPT
    refusal = member.log_text(before)
    repair_words = re.search(r"run quorate (repair .*?)\. If no other member", refusal)[1]
    said = [refusal, command("check", member.data_dir, code=1), command(*repair_words.split(), "--command-timeout=200ms", code=1)]
    [restore] = {re.search(r"quorate (snapshot restore .*?) --data-dir NEW-DIRECTORY, .* That loses", text)[1] for text in said}
    successor = daemons(quorate(), "successor")
    command(*restore.split(), "--data-dir", successor.data_dir)
    assert successor.start().client.get(b"victim") == b"right value"


def test_an_empty_page_file_is_not_restored(daemons, tmp_path):
    member = daemons(quorate(), "alone", flags=["--snapshot-count", "20"]).start()
    write(member, 100)
    member.stop()
    page_file = member.data_dir / "member" / "snap" / "db"
    page_file.unlink()
    assert member.spawn().wait_exit() == CORRUPT and "was missing or is empty" in member.log_tail()
    assert "is empty" in command("snapshot", "restore", page_file, "--skip-hash-check", "--data-dir", tmp_path / "new", code=1)


@pytest.mark.variation
def test_a_member_on_an_old_copy_of_its_directory_is_replaced(damaged, tmp_path):
    cluster, member, old = damaged("qqq", lambda member: shutil.copytree(member.data_dir, tmp_path / "copy"))
    member.start()
    cluster.lead(cluster[0])
    write(cluster[0], 20)
    cluster.settle()
    member.stop()
    shutil.rmtree(member.data_dir)
    (tmp_path / "copy").rename(member.data_dir)
    assert member.spawn().wait_exit() == CORRUPT and "--member NAME" in member.log_tail()
    repair(member, "--member", member.name)
    comes_back(cluster, member, old)
