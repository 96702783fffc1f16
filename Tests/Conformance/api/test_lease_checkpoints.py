"""Remaining times of leases across elections in clusters of Quorate, and what real etcd gets to see of them."""

import subprocess
import time

import pytest

from harness import web
from harness.backup import Backup
from harness.client import decode
from harness.cluster import Cluster
from harness.daemon import etcd, poll, quorate
from harness.protobuf import message
from harness.timing import DEADLINE, QUICK
from harness.wal import checkpoints, remaining_times

# Long enough for a lease to outlast its test on a busy machine.
TTL = 20
# Checkpoints begin after two fifths of the time granted.
FIRST_CHECKPOINT = 0.4 * TTL
LEASE = 7


def found(daemons, reference, word, **options):
    return Cluster(daemons, [quorate() if each == "q" else etcd(reference) for each in word], reference, **options).start()


def applied(member):
    """Checkpoints that a member has applied since its start."""
    samples = web.metrics(member.client_port)["etcd_server_apply_duration_seconds"][2]
    return sum(value for name, value in samples.items() if name.startswith("_count") and '"LeaseCheckpoint"' in name)


def remaining(member):
    # A new leader takes over the leases with its first entry, for which a linearizable read waits.
    member.client.range(b"leased")
    return member.client.lease(LEASE).get("ttl", 0)


def grant(cluster):
    leader = cluster.leader()
    leader.client.grant(TTL, LEASE)
    leader.client.put(b"leased", b"1", lease=LEASE)
    return leader


def written(member, more_than=0):
    poll(lambda: applied(member) > more_than, "a checkpoint is written", 0.1)


def has_whole_time(member, since):
    """Whether no more is gone than the time since `since`, rounded up."""
    return remaining(member) >= TTL - (time.monotonic() - since) - 1


def test_leaders_that_are_killed_do_not_renew_leases(daemons, reference):
    cluster = found(daemons, reference, "qqq", timing=QUICK)
    began = time.monotonic()
    leader = grant(cluster)
    written(leader)
    leader.kill()
    # The new leader's election timeout is added, and seconds are rounded.
    assert remaining(cluster.leader()) <= TTL - FIRST_CHECKPOINT + 2
    leader.start()
    poll(lambda: leader.client.range(b"leased", serializable=True).get("count", 0) == 0, "the lease ends", 0.1)
    assert time.monotonic() - began >= TTL - 1


def test_a_restore_gives_a_lease_its_whole_time(daemons, reference, tmp_path):
    """A client may have renewed the lease since the backup, and waits accordingly before its next renewal."""
    # The page file holds the remaining time from cluster version 3.6 on.
    software = quorate("3.6")
    member = daemons(software, "m").start()
    member.client.grant(TTL, LEASE)
    member.client.put(b"leased", b"1", lease=LEASE)
    written(member)
    backup = Backup(member, tmp_path)
    backup.ctl("snapshot", "save", tmp_path / "saved.db")
    backup("create")
    backup("restore", "--data-dir", "from-backup")
    backup("restore", "--output", "assembled.db")
    for command in (
        backup.words("snapshot", "restore", "saved.db", "--data-dir", "from-snapshot"),
        [reference.etcdutl, "snapshot", "restore", "assembled.db", "--data-dir", "by-etcdutl"],
    ):
        subprocess.run(command, cwd=tmp_path, check=True, timeout=DEADLINE)
    has_it = {}
    for name in "from-backup", "from-snapshot", "by-etcdutl":
        began = time.monotonic()
        has_it[name] = has_whole_time(daemons(software, f"member-{name}", data_dir=tmp_path / name).start(), began)
    assert all(has_it.values()), has_it


@pytest.mark.variation(but="qqq")
@pytest.mark.parametrize("word", ["qqq", "eqq"])
def test_late_renewals_are_answered_in_order(daemons, reference, word):
    cluster = found(daemons, reference, word)
    leader, follower = cluster[0], cluster[1]
    # Every other lease is too long to have a checkpoint, so its renewal could overtake the one before.
    ttls = {lease: 600 if lease % 2 else TTL for lease in range(1, 1501)}
    for call in [leader.client.start("Lease/LeaseGrant", message((1, ttl), (2, lease))) for lease, ttl in ttls.items()]:
        call.result()
    if word == "qqq":
        poll(lambda: len(checkpoints(leader.data_dir)) > 0, "a checkpoint is written", 0.2)
    requests = iter([message((1, lease)) for lease in ttls])
    answers = follower.client.stream("Lease/LeaseKeepAlive", requests, 30)
    assert [decode(each, {2: "id", 3: "ttl"}) for each in answers] == [{"id": lease, "ttl": ttl} for lease, ttl in ttls.items()]


@pytest.mark.slow
def test_stops_one_after_the_other_keep_what_is_left(daemons, reference):
    """The leader's own stop, after which another one leads, and a follower's: neither gives the lease its whole time again."""
    cluster = found(daemons, reference, "qqq", timing=QUICK)
    leader = grant(cluster)
    began = time.monotonic()
    for stops_leader in (True, False):
        # Taken back by a stop, remaining times are written again once everybody has named itself.
        leader = cluster.leader()
        written(leader, applied(leader))
        member = next(each for each in cluster.members if (each is leader) == stops_leader)
        assert member.stop() == 0
        # Whoever takes the directory finds the whole time in the log.
        assert remaining_times(member.data_dir)[LEASE] == 0
        spent = time.monotonic() - began
        assert remaining(cluster.leader()) <= TTL - FIRST_CHECKPOINT + 2, spent
        member.start()


@pytest.mark.variation
def test_beside_etcd_nothing_is_written(daemons, reference):
    cluster = found(daemons, reference, "qqe", timing=QUICK)
    cluster.lead(cluster[0])
    grant(cluster)
    time.sleep(FIRST_CHECKPOINT + 2)
    cluster.lead(cluster[0])
    began = time.monotonic()
    cluster.lead(cluster[1])
    assert has_whole_time(cluster[1], began)
    for member in cluster.members:
        member.stop()
        assert checkpoints(member.data_dir) == []


@pytest.mark.variation
@pytest.mark.parametrize("end", ["stopped", "killed"])
def test_etcd_in_a_members_place_finds_whole_times(daemons, reference, end):
    cluster = found(daemons, reference, "qqq", timing=QUICK)
    leader = grant(cluster)
    written(leader)
    handed = next(each for each in cluster.members if each is not leader)
    poll(lambda: 0 < remaining_times(handed.data_dir).get(LEASE, 0) < TTL, "the checkpoint is in the follower's log", 0.1)
    if end == "killed":
        handed.kill()
    else:
        assert handed.stop() == 0
        assert remaining_times(handed.data_dir)[LEASE] == 0
    began = time.monotonic()
    handed.become(etcd(reference)).start()
    poll(lambda: remaining_times(handed.data_dir)[LEASE] == 0, "remaining times are taken back", 0.1)
    cluster.lead(handed)
    assert has_whole_time(handed, began)
    # Renewed on a Go member that misread a checkpoint it would get the stale remaining time.
    began = time.monotonic()
    assert cluster.ctl("lease", "keep-alive", "--once", f"{LEASE:x}", member=handed)
    assert has_whole_time(handed, began)
