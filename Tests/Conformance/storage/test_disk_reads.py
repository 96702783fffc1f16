"""How much a member reads from the disk, and which compactions hash a large database."""

import os
import random

import pytest

from harness.client import operation, put_request, range_request, txn_request
from harness.cluster import Cluster
from harness.daemon import etcd, poll, quorate
from harness.measuring import mib_read_by, read_mib
from harness.mounts import with_apparent_memory
from harness.protobuf import message
from harness.timing import DEADLINE

#: More than the 64 MiB up to which every compaction computes a hash.
KEYS, VALUE = 9_000, b"v" * 8_000
USED = 200
#: A leaf holds two values, and branches are read too.
MOST_MIB = 3 * USED * len(VALUE) / (1 << 20)


def key(number):
    return b"%05d" % number


def put_all(member, numbers, value):
    for start in range(0, len(numbers), 100):
        member.client.txn(success=[operation(put=put_request(key(each), value)) for each in numbers[start : start + 100]])


def fill(member):
    put_all(member, random.Random(1).sample(range(KEYS), KEYS), VALUE)


def list_keys(member):
    assert [each["value"] for each in member.client.range(key(0), b"\0", limit=USED)["kvs"]] == [VALUE] * USED


def list_sorted(member):
    request = range_request(key(1000), key(1000 + USED)) + message((5, 2))
    assert member.client.call("KV/Range", request).count(VALUE) == USED


def compare_values(member):
    assert member.client.txn(compare=[message((2, 3), (3, key(2000)), (7, VALUE), (64, key(2000 + USED)))])["succeeded"]


def watch_previous_values(member):
    with member.client.watch(key(0), b"\0", prev_kv=True) as responses:
        assert next(responses)["created"]
        member.client.delete(key(3000), key(3000 + USED))
        assert [event["prev_kv"]["value"] for event in next(responses)["events"]] == [VALUE] * USED


def compact(member):
    before = member.client.status()["db_size_in_use"]
    member.client.compact(member.client.put(b"last", b"")["header"]["revision"])
    assert before - member.client.status()["db_size_in_use"] > 0.9 * USED * len(VALUE)


def keep_values(member):
    puts = [message((1, key(4000 + number)), (5, True)) for number in range(USED)]
    member.client.call("KV/Txn", txn_request(success=[operation(put=each) for each in puts[:100]]))
    for request in puts[100:]:
        member.client.call("KV/Put", request)
    stored = member.client.range(key(4000), key(4000 + USED))["kvs"]
    assert [(each["version"], each["value"]) for each in stored] == [(2, VALUE)] * USED


# Exclusive for its data on disk: a file in memory is always cached.
@pytest.mark.exclusive
def test_scattered_values_are_read_without_their_neighbours(daemons):
    member = daemons(quorate(), "m", flags=["--snapshot-count=10"]).start()
    fill(member)
    read = {}
    for work in (list_keys, list_sorted, compare_values, watch_previous_values, compact, keep_values):
        read[work.__name__] = mib_read_by(work, member)
    assert {name: mib for name, mib in read.items() if mib > MOST_MIB} == {}


@pytest.mark.exclusive
def test_an_election_reads_only_the_value_of_its_leader(daemons):
    member = daemons(quorate(), "m", flags=["--snapshot-count=10"]).start()
    for number in reversed(range(USED)):
        member.client.put(b"e/" + key(number), key(number) + VALUE)
    name, value = message((1, b"e")), key(USED - 1) + VALUE

    def ask(member):
        assert value in member.client.call("v3electionpb.Election/Leader", name)

    def observe(member):
        responses = member.client.stream("v3electionpb.Election/Observe", iter([name]), DEADLINE)
        assert value in next(responses)
        member.client.delete(b"e/" + key(USED - 1), b"e0")
        assert key(USED - 2) + VALUE in next(responses)
        responses.cancel()

    assert max(mib_read_by(work, member) for work in (ask, observe)) < USED * len(VALUE) / 4 / (1 << 20)


@pytest.mark.exclusive
def test_a_hash_evicts_what_it_has_read_only_if_memory_is_scarce(daemons):
    member = daemons(quorate(), "m", flags=["--snapshot-count=10"]).start()
    fill(member)
    for work in (lambda member: member.client.hash_kv(), lambda member: member.client.call("Maintenance/Hash", b"")):
        for memory in (64, 1024):
            hashed = mib_read_by(work, member, with_apparent_memory(memory))
            before = read_mib(os.getpid())
            (member.data_dir / "member" / "snap" / "db").read_bytes()
            assert (read_mib(os.getpid()) - before > hashed / 2) == (memory == 64)


def test_a_member_with_little_memory_keeps_the_log_that_a_start_reads_short(daemons):
    member = daemons(quorate(), "m")
    member.spawn([*with_apparent_memory(64), *member.arguments()]).wait_ready()
    put_all(member, range(1_100), VALUE)
    poll(lambda: "saved snapshot" in member.log_text(), member.log_tail)


def test_a_large_database_has_the_hashes_of_etcd(daemons, reference):
    asked = quorate(flags=["--feature-gates=CompactHashCheck=true"])
    members = [daemons(software, f"m{at}").start() for at, software in enumerate([etcd(reference), asked, quorate()])]
    for member in members:
        fill(member)
        put_all(member, range(500), b"new")
        member.client.delete(key(400), key(600))
        member.client.commit_page_file()
        compacted = member.client.revision()
        put_all(member, range(300, 500), b"newer")
        member.client.compact(compacted)
    assert len({member.client.hash_kv() for member in members}) == 1
    assert members[1].client.hash_kv(compacted) == members[0].client.hash_kv(compacted)
    # A restart makes etcd forget the hash that its compaction stored.
    members[0].stop()
    assert members[2].client.hash_kv(compacted) == members[0].start().client.hash_kv(compacted)


def test_followers_of_etcd_hash_every_compaction(daemons, reference):
    cluster = Cluster(daemons, [etcd(reference), quorate(), quorate()], reference).start(leader=1)
    fill(cluster[0])
    for member in cluster.members:
        member.client.commit_page_file()
    cluster.lead(cluster[0])
    compacted = cluster[0].client.put(key(0), b"new")["header"]["revision"]
    cluster[0].client.compact(compacted)
    expected = cluster[0].client.hash_kv(compacted)
    for member in cluster.members[1:]:
        poll(lambda member=member: member.client.hash_kv(compacted) == expected, member.log_tail, 0.2)


@pytest.mark.slow
def test_damage_in_a_large_database_is_found_without_a_compaction(daemons, reference):
    software = quorate(flags=["--auto-repair=false", "--compact-hash-check-time=100ms"])
    cluster = Cluster(daemons, [software] * 3, reference).start()
    cluster[0].client.put(b"victim", b"right value")
    fill(cluster[0])
    cluster[1].client.commit_page_file()
    with open(cluster[1].data_dir / "member" / "snap" / "db", "r+b", buffering=0) as file:
        content, offset = file.read(), 0
        while (offset := content.find(b"right value", offset + 1)) > 0:
            os.pwrite(file.fileno(), b"wrong", offset)
    alarm = f"memberID:{cluster.id(cluster[1])} alarm:CORRUPT".encode()
    poll(lambda: alarm in b"".join(cluster[0].client.status().get("errors", [])), cluster[0].log_tail, 0.5, seconds=120)
