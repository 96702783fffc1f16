"""A member recovers from a bad block without a command."""

import os
import random
import re
import shutil

import pytest

from harness import web
from harness.cluster import Cluster
from harness.daemon import etcd, poll, quorate
from harness.damage import BLOCK, KINDS, damage_block
from harness.faults import Faults, library
from harness.hosts import run
from harness.mounts import private_tmpfs
from harness.notify_socket import NotifySocket
from harness.timing import DEADLINE

CORRUPT, DISK = 65, 74
KEYS = {b"k%03d" % n: b"mark%03d" % n + random.Random(n).randbytes(1500) for n in range(80)}
SNAPSHOTS = ["--snapshot-count", "50"]
#: Written before and after the newest snapshot.
SPENT, NEEDED = b"mark010", b"mark065"


def fill(client):
    for key, value in KEYS.items():
        client.put(key, value)


def has_all_keys(client):
    return {each["key"]: each["value"] for each in client.range(b"k", b"l")["kvs"]} == KEYS


def in_wal(data, text):
    segment = max(data.glob("member/wal/*.wal"))
    return segment, segment.read_bytes().index(text)


def rewrites(member):
    return web.metrics(member.client_port)["quorate_server_automatic_repairs_total"][2]['{result="rewritten"}']


@pytest.mark.parametrize("kind", KINDS)
def test_damage_to_spent_records_of_a_majority_blocks_nothing(daemons, reference, tmp_path, kind):
    cluster = Cluster(daemons, [quorate("3.5")] * 3, reference, flags=SNAPSHOTS).start()
    fill(cluster[0].client)
    cluster.settle().stop()
    for member in cluster.members[1:]:
        damage_block(*in_wal(member.data_dir, SPENT), kind, Faults(member, library(tmp_path)))
        assert "does not need the damaged part" in run("check", member.data_dir, env=member.environment).stdout
    cluster.start()
    for member in cluster.members[1:]:
        assert has_all_keys(member.client) and rewrites(member) == 1 and list(member.data_dir.glob("member/wal/*.broken"))
    assert has_all_keys(cluster[2].become(etcd(reference)).start().client)


@pytest.mark.parametrize("kind", KINDS)
def test_an_only_member_starts_with_a_hole_that_its_page_file_covers(daemons, reference, tmp_path, kind):
    member = daemons(quorate("3.5"), "alone").start()
    fill(member.client)
    member.stop()
    damage_block(*in_wal(member.data_dir, NEEDED), kind, Faults(member, library(tmp_path)))
    member.start().client.put(b"new", b"1")
    assert has_all_keys(member.become(etcd(reference)).start().client) and member.client.get(b"new") == b"1"


def test_a_running_member_finds_damage_and_writes_files_that_etcd_opens(daemons, reference, tmp_path):
    member = daemons(quorate("3.5"), "alone", flags=SNAPSHOTS)
    faults = Faults(member, library(tmp_path))
    fill(member.start().client)
    damage_block(*in_wal(member.data_dir, NEEDED), "unreadable", faults)
    poll(lambda: "saved snapshot" in member.log_text(), member.log_tail)
    damage_block(max(member.data_dir.glob("member/snap/*.snap")), 30, "flipped", faults)
    poll(
        lambda: len(list(member.data_dir.glob("member/*/*.broken"))) == 2 and rewrites(member),
        member.log_tail,
        0.5,
        seconds=60 + DEADLINE,
    )
    assert member.log_text().count("found a damaged file") == 2
    assert has_all_keys(member.become(etcd(reference)).start().client)


def test_an_unreadable_free_page_blocks_neither_a_snapshot_nor_a_start(daemons, tmp_path):
    member = daemons(quorate(), "alone")
    faults, page_file = Faults(member, library(tmp_path)), member.data_dir / "member/snap/db"
    ctl = ["ctl", "--endpoints", member.endpoint]
    member.start().client.put(b"old", b"obsolete" * 100_000)
    fill(member.client)
    run(*ctl, "snapshot", "save", tmp_path / "before.db")
    member.client.put(b"old", b"")
    run(*ctl, "compact", len(KEYS) + 3, "--physical")
    free = page_file.read_bytes().index(b"obsolete" * 90_000) + 100 * BLOCK
    damage_block(page_file, free, "unreadable", faults)
    run(*ctl, "snapshot", "save", tmp_path / "after.db")
    run("snapshot", "status", tmp_path / "after.db")
    member.stop()
    assert has_all_keys(member.start().client) and rewrites(member) == 1 and faults.content("bad") is None


def test_a_snapshot_fails_on_an_unreadable_page_that_is_in_use(daemons, tmp_path):
    member = daemons(quorate(), "alone")
    faults, page_file = Faults(member, library(tmp_path)), member.data_dir / "member/snap/db"
    save = ["ctl", "--endpoints", member.endpoint, "snapshot", "save", tmp_path / "saved.db"]
    member.start().client.put(b"large", b"precious" * 100_000)
    run(*save)
    damage_block(page_file, page_file.read_bytes().index(b"precious") + BLOCK, "unreadable", faults)
    done = run(*save, code=None)
    assert done.returncode != 0 and "Input/output error" in done.stderr


@pytest.mark.variation
def test_a_failed_read_of_a_mapped_page_is_remembered_for_the_next_start(daemons):
    member = daemons(quorate(), "alone").start()
    fill(member.client)
    member.stop()
    page_file, marker = member.data_dir / "member/snap/db", member.data_dir / "member/read-error"
    intact = page_file.read_bytes()
    member.flags = ["--backend-batch-interval=1h"]
    member.start()
    os.truncate(page_file, 0)
    run("ctl", "--endpoints", member.endpoint, "get", "k000", "--command-timeout=2s", code=None)
    assert member.wait_exit() == DISK and marker.exists()
    page_file.write_bytes(intact)
    assert has_all_keys(member.start().client) and not marker.exists()


def test_a_repair_says_what_it_waits_for(daemons, reference, tmp_path):
    cluster = Cluster(daemons, [quorate()] * 3, reference).start()
    fill(cluster[0].client)
    cluster.settle().stop()
    member, systemd = cluster[2], NotifySocket(tmp_path / "notify")
    (member.data_dir / "member/snap/db").write_bytes(b"\xff" * 32768)
    member.environment = systemd.environment
    member.spawn()
    systemd.wait(
        lambda said: re.search("waiting for another member .*refused", said.get("STATUS", "")) and "EXTEND_TIMEOUT_USEC" in said
    )
    for other in cluster.members[:2]:
        other.spawn()
    systemd.wait(lambda said: "READY" in said)
    assert has_all_keys(member.client)


def test_offline_defragmentation_keeps_the_file_if_its_copy_differs(daemons, tmp_path):
    member = daemons(quorate(), "alone").start()
    member.client.put(b"large", b"v" * 500_000)
    member.stop()
    before = {file: file.read_bytes() for file in member.data_dir.glob("member/snap/*")}
    Faults(member, library(tmp_path)).begin("lost", ".defrag")
    assert "the copy differs" in run("utl", "defrag", "--data-dir", member.data_dir, env=member.environment, code=1).stderr
    assert {file: file.read_bytes() for file in member.data_dir.glob("member/snap/*")} == before


@pytest.fixture
def trio(hosts, tmp_path):
    """Three members from `init` with data. Returns the first, the stopped last one, and that one's directory and faults."""
    first = hosts.new()
    first.init()
    first.configure("snapshot-count: 50")
    members = [first.start(), hosts.joined(first), hosts.joined(first)]
    first.await_members(*members)
    first.await_health(3)
    with members[2].connect() as client:
        fill(client)
    members[2].process.terminate()
    members[2].process.wait()
    return first, members[2], members[2].folder / "member", Faults(members[2], library(tmp_path))


def comes_back(hosts, victim):
    victim.start()
    hosts.all[0].await_members(*hosts.all[:3])
    hosts.all[0].await_health(3)
    with victim.connect() as client:
        assert has_all_keys(client)


def test_a_member_from_init_replaces_itself_once_a_day(hosts, trio):
    first, victim, data, faults = trio
    for line in ("user add root:secret", "user grant-role root root", "auth enable"):
        first.ctl(*line.split())
    before = first.ctl("member", "list").stdout
    damage_block(*in_wal(data, NEEDED), "unreadable", faults)
    comes_back(hosts, victim)
    [old] = [folder.name.partition("-")[2] for folder in data.glob("member/wal.damaged-*")]
    assert old in before and old not in first.ctl("member", "list").stdout
    victim.ctl("put", "last-entry", "1")
    victim.kill()
    damage_block(*in_wal(data, b"last-entry"), "unreadable", faults)
    assert victim.spawn().wait(DEADLINE) == CORRUPT and "already replaced itself" in victim.log_text()
    files = ["--cacert", victim.pki / "client-ca.pem", "--cert", victim.pki / "admin.pem", "--key", victim.pki / "member.key"]
    run("repair", "--data-dir", data, "--yes", *files, env=victim.environment)
    comes_back(hosts, victim)


@pytest.mark.variation
def test_a_member_replaces_itself_when_the_leader_shows_its_loss(hosts, trio, tmp_path):
    _, victim, data, _ = trio
    shutil.copytree(data, tmp_path / "copy")
    victim.start().ctl("put", "later", "1")
    victim.kill()
    shutil.rmtree(data)
    (tmp_path / "copy").rename(data)
    comes_back(hosts, victim)
    assert "restarting to replace this member" in victim.log_text()


@pytest.mark.variation
def test_a_replacement_keeps_the_wal_on_its_own_disk(hosts, trio, tmp_path):
    _, victim, data, faults = trio
    with private_tmpfs(tmp_path / "wal-disk", 300) as disk:
        for file in data.glob("member/wal/*"):
            shutil.move(file, disk)
        (data / "member/wal").rmdir()
        (data / "member/wal").symlink_to(disk)
        damage_block(*in_wal(data, NEEDED), "flipped", faults)
        comes_back(hosts, victim)
        assert list(disk.glob("*.wal")) and list(disk.glob("damaged-*/*.wal")) and not list(data.glob("member/wal.*"))
        victim.kill()
        (data / "member/replacement.json").write_bytes(bytes(300))
        comes_back(hosts, victim)


@pytest.mark.variation
def test_a_damaged_clone_does_not_replace_its_stopped_original(hosts, trio):
    first, victim, _, faults = trio
    clone, before = hosts.clone(victim), first.ctl("member", "list").stdout
    settings = clone.folder / "member.yaml"
    settings.write_text(settings.read_text().replace(victim.address, clone.address))
    damage_block(*in_wal(clone.folder / "member", NEEDED), "flipped", faults)
    clone.spawn()
    poll(lambda: "does not reach this process" in clone.log_text(), clone.log_text)
    comes_back(hosts, victim)
    assert first.ctl("member", "list").stdout == before


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(
    ("pattern", "share"), [("snap/*.snap", 0.5), *((name, n / 4) for name in ("wal/*.wal", "snap/db") for n in range(5))]
)
def test_a_cluster_from_init_recovers_from_any_block(hosts, trio, pattern, share, kind):
    _, victim, data, faults = trio
    file = max(data.glob("member/" + pattern))
    damage_block(file, int((len(file.read_bytes().rstrip(b"\0")) - 1) * share), kind, faults)
    comes_back(hosts, victim)
