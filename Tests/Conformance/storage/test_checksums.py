"""Damage to the page file that checksums find, and its repair without a majority. The simulator tries every block."""

import json
import os
import random
import shutil

import grpc
import pytest

from harness.backup import Backup
from harness.client import Outcome, put_request, range_request
from harness.cluster import Cluster
from harness.daemon import etcd, poll, quorate
from harness.damage import BLOCK
from harness.hosts import run
from harness.pages import falsify, flip, page_file, zero
from harness.previous_release import needs_previous_release, previous_release
from harness.timing import DEADLINE

CORRUPT = 65
SNAPSHOTS = ["--snapshot-count", "20"]
SEALED = "checksums cover the whole page file"


def keys(prefix, count=60):
    return {
        b"%s%02d" % (prefix, n): random.Random(n).randbytes(300) + b"mark-%s%02d;" % (prefix, n) + bytes(9000 * (n == 50))
        for n in range(count)
    }


def fill(member, prefix=b"k"):
    for key, value in keys(prefix).items():
        member.client.put(key, value)
    member.client.commit_page_file()
    return member


def stored(member):
    return {each["key"]: each["value"] for each in member.client.range(b"\0", b"\0").get("kvs", [])}


def repair(member, *words, code=0):
    done = run("repair", "--data-dir", member.data_dir, *words, code=code)
    return done.stdout + done.stderr


def rebuilds(member):
    return member.log_text().count("rebuilt the corrupt page file")


@pytest.fixture
def alone(daemons):
    return fill(daemons(quorate("3.5"), "alone", flags=SNAPSHOTS).start())


@pytest.fixture
def restored(daemons, alone, tmp_path):
    """A member whose WAL begins at entry 1, but lacks the keys k00 to k59."""
    alone.client.snapshot(tmp_path / "origin.db")
    alone.stop()
    alone.data_dir = tmp_path / "restored"
    flags = ["--name", alone.name, "--initial-advertise-peer-urls", alone.peer_url]
    flags += ["--initial-cluster", f"{alone.name}={alone.peer_url}"]
    run("snapshot", "restore", tmp_path / "origin.db", "--data-dir", alone.data_dir, *flags)
    return alone.start()


def read(member):
    return member.client.outcome("KV/Range", range_request(b"k07"))


def overwrite(member):
    return member.client.outcome("KV/Put", put_request(b"k07", b"new", prev_kv=True))


def watch(member):
    with member.client.watch(b"k", b"l", start_revision=2) as responses, pytest.raises((grpc.RpcError, StopIteration)):
        while True:
            assert all(event["kv"]["value"] in keys(b"k").values() for event in next(responses).get("events", []))


def hash_keys(member):
    with pytest.raises(grpc.RpcError):
        member.client.hash_kv()


def snapshot(member):
    with pytest.raises(grpc.RpcError):
        member.client.snapshot(member.folder / "snapshot.db")


@pytest.mark.parametrize("use", [read, overwrite, watch, hash_keys, snapshot])
def test_a_running_only_member_serves_no_flipped_bit_and_heals(alone, use):
    flip(page_file(alone.data_dir), b"mark-k07;")
    outcome = use(alone)
    assert outcome is None or isinstance(outcome, Outcome) and outcome.code == "UNAVAILABLE"
    poll(lambda: rebuilds(alone), alone.log_tail)
    alone.wait_ready()
    assert stored(alone) == keys(b"k") | ({b"k07": b"new"} if use is overwrite else {})


def test_a_streamed_list_ends_with_an_error_at_a_flipped_bit(alone):
    for number in range(3):
        alone.client.put(b"a%d" % number, bytes(1 << 20))
    alone.client.commit_page_file()
    flip(page_file(alone.data_dir), b"mark-k07;")
    # Once a part of the message is sent, the stream can only be reset.
    assert alone.client.outcome("KV/Range", range_request(b"a", b"l")).code in ("UNAVAILABLE", "INTERNAL")
    poll(lambda: rebuilds(alone), alone.log_tail)


def test_a_flipped_bit_does_not_turn_authentication_off(alone):
    for words in (["user", "add", "root:secret"], ["user", "grant-role", "root", "root"], ["auth", "enable"]):
        run("ctl", "--endpoints", alone.endpoint, *words)
    alone.stop()
    flip(page_file(alone.data_dir), b"authEnabled\x01")
    alone.spawn()
    poll(lambda: "user name is empty" in getattr(read(alone), "text", "k07"), alone.log_tail)
    assert rebuilds(alone) == 1


def test_a_snapshot_supplies_a_small_bucket(restored, tmp_path):
    restored.stop()
    flip(page_file(restored.data_dir), b"authRevision")
    assert "the bucket auth" in repair(restored, "--drop-damaged", code=1)
    assert "from its intact rows" in repair(restored, "--from", tmp_path / "origin.db")
    assert stored(restored.start()) == keys(b"k")


@pytest.mark.parametrize("writer", ["etcd", pytest.param("previous", marks=needs_previous_release)])
def test_other_software_and_quorate_take_turns(daemons, reference, writer):
    other = etcd(reference) if writer == "etcd" else previous_release()
    member, expected = daemons(other, "alone", flags=SNAPSHOTS).start(), {}
    for prefix in (b"a", b"b"):
        fill(member, prefix).client.delete(prefix + b"30")
        member.client.compact(member.client.revision())
        expected |= keys(prefix)
        del expected[prefix + b"30"]
        start = len(member.become(quorate()).log_text())
        poll(lambda start=start: SEALED in member.log_text(start), member.start().log_tail)
        member.stop()
        flip(page_file(member.data_dir), b"mark-%s07;" % prefix)
        assert stored(member.start()) == expected
        assert stored(member.become(other).start()) == expected
    # Without checksums, a zeroed page is still found.
    fill(member, b"c").stop()
    zero(page_file(member.data_dir), b"mark-c07;")
    assert stored(member.become(quorate()).start()) == expected | keys(b"c") and rebuilds(member) == 3


def test_a_restored_member_needs_a_snapshot_of_its_own_history(restored, tmp_path):
    fill(restored, b"l").client.snapshot(tmp_path / "own.db")
    fill(restored, b"m").stop()
    zero(page_file(restored.data_dir), b"mark-m30;")
    damaged = page_file(restored.data_dir).read_bytes()
    assert restored.spawn().wait_exit() == CORRUPT
    assert "began with a restore" in restored.log_text() and "MEMBER-URL" not in restored.log_text()
    said = repair(restored, "--from", tmp_path / "origin.db", "--yes", code=1)
    assert "whose keys are unknown" in said and "--drop-damaged" in said and "MEMBER-URL" not in said
    assert "dry run" in repair(restored, "--from", tmp_path / "own.db", "--dry-run")
    assert page_file(restored.data_dir).read_bytes() == damaged and not list(restored.data_dir.glob("member/snap/tmp*"))
    assert "and the WAL" in repair(restored, "--from", tmp_path / "own.db")
    assert stored(restored.start()) == keys(b"k") | keys(b"l") | keys(b"m")


def test_a_snapshot_supplies_the_rows_that_their_checksums_confirm(restored, tmp_path):
    fill(restored, b"l").client.delete(b"k08")
    restored.stop()
    zero(page_file(restored.data_dir), b"mark-k07;")
    flip(page_file(restored.data_dir), b"mark-k59;")
    assert "from its intact rows" in repair(restored, "--from", tmp_path / "origin.db")
    assert stored(restored.start()) == {key: value for key, value in (keys(b"k") | keys(b"l")).items() if key != b"k08"}


def test_a_snapshot_supplies_a_page_that_a_compaction_has_thinned_out(restored, tmp_path):
    restored.client.put(b"k06", b"new")
    restored.client.delete(b"k08")
    fill(restored, b"l").client.snapshot(tmp_path / "own.db")
    restored.client.compact(restored.client.revision())
    restored.client.commit_page_file()
    expected = stored(restored)
    restored.stop()
    # A file without a position cannot be combined with the WAL.
    falsify(tmp_path / "own.db", b"consistent_index", b"consistent_indey")
    os.truncate(tmp_path / "own.db", (tmp_path / "own.db").stat().st_size - 32)
    zero(page_file(restored.data_dir), b"mark-k07;")
    assert "from its intact rows" in repair(restored, "--from", tmp_path / "own.db")
    assert stored(restored.start()) == expected


def test_a_snapshot_of_a_history_that_differs_only_in_the_damaged_row_is_refused(restored, tmp_path):
    restored.stop()
    shutil.copytree(restored.data_dir, tmp_path / "twin")
    for value in (b"mark-wrong;", b"mark-right;"):
        restored.start().client.put(b"config", value)
        fill(restored, b"l").client.snapshot(tmp_path / f"{value[5:10].decode()}.db")
        restored.stop()
        restored.data_dir = tmp_path / "twin"
    flip(page_file(restored.data_dir), b"mark-right;")
    assert repair(restored, "--from", tmp_path / "wrong.db", "--yes", code=1).count("does not have what the damaged row") == 2
    repair(restored, "--from", tmp_path / "right.db")
    assert restored.start().client.get(b"config") == b"mark-right;"


def test_a_backup_and_the_wal_lose_no_write(restored, tmp_path):
    backup = Backup(restored, tmp_path)
    backup("create")
    backup("restore", "latest", "--output", tmp_path / "assembled.db", "--bump-revision", "0")
    restored.client.grant(600, 7)
    restored.client.put(b"leased", b"1", lease=7)
    revision = fill(restored, b"l").client.revision()
    restored.kill()
    zero(page_file(restored.data_dir), b"mark-l30;")
    assert "does not record its position" in repair(restored, "--from", tmp_path / "assembled.db", code=1)
    assert "rebuilt from backup" in repair(restored, "--from", tmp_path / "backups")
    assert stored(restored.start()) == keys(b"k") | keys(b"l") | {b"leased": b"1"}
    assert restored.client.revision() == revision and restored.client.lease(7)["keys"] == [b"leased"]


def test_without_a_copy_the_damaged_keys_are_named_and_can_be_dropped(restored):
    restored.client.put(b"k07", b"mark-newest;")
    revision = fill(restored, b"l").client.revision()
    restored.stop()
    # The second is in the name, which would read k08.
    for text in (b"mark-newest;", b"\x0a\x03k09"):
        flip(page_file(restored.data_dir), text)
    assert "takes no MEMBER or --from" in repair(restored, "--drop-damaged", "--from", "absent.db", code=128)
    assert json.loads(run("repair", "--data-dir", restored.data_dir, "-w", "json", code=1).stdout)["damaged"] == [
        'the key "k07"',
        'the key "k09"',
    ]
    repair(restored, "--drop-damaged")
    expected = {key: value for key, value in (keys(b"k") | keys(b"l")).items() if key not in (b"k07", b"k09")}
    assert stored(restored.start()) == expected
    assert restored.client.outcome("KV/Range", range_request(b"k01", revision=revision)).code == "OUT_OF_RANGE"


def test_a_page_file_that_is_gone_is_rebuilt_only_on_request(alone):
    alone.stop()
    assert "is not damaged" in repair(alone, code=128)
    page_file(alone.data_dir).unlink()
    assert alone.spawn().wait_exit() == CORRUPT
    assert "by hand are not in the WAL" in repair(alone)
    assert stored(alone.start()) == keys(b"k")


@pytest.mark.parametrize("word, damaged", [("qq", [1]), ("qqq", [1, 2]), ("qqe", [1])])
def test_the_last_intact_member_heals_the_others(daemons, reference, word, damaged):
    softwares = [quorate() if each == "q" else etcd(reference) for each in word]
    cluster = Cluster(daemons, softwares, reference, flags=SNAPSHOTS).start()
    fill(cluster[0])
    cluster.settle().stop()
    for number in damaged:
        with open(page_file(cluster[number].data_dir), "r+b") as file:
            file.write(bytes(2 * BLOCK))
    assert all(stored(member) == keys(b"k") for member in cluster.start().members)


@pytest.mark.slow
def test_the_scrub_finds_what_nobody_reads(alone):
    flip(page_file(alone.data_dir), b"mark-k07;")
    poll(lambda: rebuilds(alone), alone.log_tail, 0.5, seconds=60 + DEADLINE)
    alone.wait_ready()
    assert stored(alone) == keys(b"k")
