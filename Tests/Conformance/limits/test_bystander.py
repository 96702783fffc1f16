"""No single client can take a member down: during each kind of abuse, a second client sees no error and no election occurs."""

import collections
import contextlib
import itertools

import pytest

from harness import faults, web
from harness.abuse import calls, fill, flood, unread, watch
from harness.bystander import Bystander, MemoryCap, resident_mib
from harness.client import Outcome, delete_request, operation, put_request, range_request, txn_request, without_header
from harness.cluster import Cluster
from harness.daemon import Daemon, kill_all, poll, quorate
from harness.http2 import frame, grpc_head
from harness.protobuf import message
from harness.timing import DEADLINE

pytestmark = pytest.mark.exclusive

CAP_MIB = 1024
# What a member derives from a cgroup of that size.
FLAGS = ["--client-memory-bytes", str(CAP_MIB // 4 << 20), "--bcrypt-cost", "8"]
# An election must mean a fault, also on a busy machine.
TIMING = ["--heartbeat-interval", "200", "--election-timeout", "3000"]
DATA = (b"/data/", b"/data0")
MEGABYTE = bytes(1_000_000)
DESCENDING_BY_VALUE = message((5, 2), (6, 4))


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, reference):
    """Three members with 10 MB of keys."""
    folder = tmp_path_factory.mktemp("bystander")
    made = Cluster(
        lambda software, name, /, **options: Daemon(software, folder / name, **options),
        [quorate()] * 3,
        reference,
        FLAGS,
        timing=TIMING,
    )
    try:
        library = faults.library(folder)
        made.faults = [faults.Faults(member, library) for member in made.members]
        made.start()
        made.cap = MemoryCap(made.members, CAP_MIB)
        fill(made[0].client, DATA[0], 10_000, 1000)
        yield made
        made.cap.stopped.set()
        made.cap.join()
    finally:
        kill_all(made.members)


@contextlib.contextmanager
def beside_bystanders(cluster):
    """Yields the leader and a follower, each of which serves a bystander meanwhile."""
    leader = cluster.leader()
    follower = next(member for member in cluster.members if member is not leader)
    term = leader.client.status()["raft_term"]
    bystanders = [Bystander(leader, b"bystander-1"), Bystander(follower, b"bystander-2")]
    try:
        poll(lambda: all(each.writes or each.error for each in bystanders), "the bystanders run")
        yield leader, follower
        done = [len(each.writes) for each in bystanders]
        poll(
            lambda: all(len(each.writes) > count or each.error for each, count in zip(bystanders, done, strict=True)),
            "the bystanders go on",
        )
    finally:
        for each in bystanders:
            each.stop()
    assert cluster.running == cluster.members, f"a member ended; the most that one took is {cluster.cap.peak:.0f} MiB"
    assert [each.error for each in bystanders] == [None, None]
    assert {member.client.status()["raft_term"] for member in cluster.members} == {term}
    leader.client.compact(leader.client.put(b"end", b"")["header"]["revision"])


def keep_waiting(member):
    """Until the member's account has stopped growing, apart from the log of the bystanders' writes."""
    seen = collections.deque(maxlen=5)

    def is_steady():
        seen.append(metric(member, "client_memory_bytes"))
        return len(seen) == seen.maxlen and seen[-1] <= seen[0] + (1 << 20)

    poll(is_steady, "the memory of clients stops growing", 0.2)


def metric(member, name):
    return sum(web.metrics(member.client_port).get("quorate_server_" + name, (0, 0, {}))[2].values())


def transactions_with_large_ranges(member):
    request = txn_request(success=[operation(range=range_request(*DATA))] * 127 + [operation(put=put_request(b"x", b"1"))])
    with unread(member, *calls("KV/Txn", request, 20)):
        keep_waiting(member)


def sorted_ranges_that_nobody_reads(member):
    with unread(member, *calls("KV/Range", range_request(*DATA) + DESCENDING_BY_VALUE, 2000)):
        keep_waiting(member)


def many_connections_that_read_nothing(member):
    with unread(member, *calls("KV/Range", range_request(*DATA, limit=900), 100), connections=60):
        keep_waiting(member)


def snapshots_that_nobody_reads(member):
    with unread(member, *calls("Maintenance/Snapshot", b"", 8000)):
        keep_waiting(member)


def previous_values_that_nobody_reads(member):
    member.client.put(b"large", MEGABYTE)
    with unread(member, *calls("KV/Put", message((1, b"large"), (4, True), (5, True)), 150)):
        keep_waiting(member)


def large_header_fields(member):
    # One field of 4,000 bytes enters the table of HPACK, and each request names it 15 times.
    field = b"\x40\x01x\x7f\xa1\x1e" + b"v" * 4000
    heads = [
        frame(1, 4, stream, grpc_head(stream, "Watch/Watch")[9:] + (field if stream == 1 else b"\xbe" * 15))
        for stream in range(1, 32_000, 2)
    ]
    with unread(member, *heads, connections=2):
        keep_waiting(member)


def request_bodies_that_never_end(member):
    begun = b"\0" + (1_500_000).to_bytes(4, "big") + bytes(16_000)
    parts = [
        grpc_head(stream, "KV/Put") + frame(0, 0, stream, begun) + frame(0, 0, stream, bytes(16_000)) * 3
        for stream in range(1, 500, 2)
    ]
    with unread(member, *parts, connections=30):
        keep_waiting(member)


def watchers_without_end(member):
    before = metric(member, "client_limited_total")
    with member.connect() as client:
        requests = (watch(b"/w/%d/" % number + bytes(2000), b"/w0") for number in range(20_000))
        assert any(b"ResourceExhausted" in response for response in client.stream("Watch/Watch", requests))
    poll(lambda: metric(member, "client_limited_total") > before, "the limited client is counted")
    poll(lambda: "client reached its memory limit" in member.log_text(), "the client is logged")


def many_prefix_watchers_that_come_and_go(member):
    with member.connect() as client:
        responses = client.stream("Watch/Watch", (watch(b"/p/%d/" % number, b"/p/%d0" % number) for number in range(15_000)))
        assert not any(b"ResourceExhausted" in response for response in itertools.islice(responses, 15_000))
        fill(client, b"/p/7/", 1000, 10)


def a_large_delete_with_many_watchers(member):
    fill(member.client, b"/gone/", 10_000, 200)
    before = web.metrics(member.client_port)["etcd_debugging_mvcc_watcher_total"][2][""]
    with unread(member, *calls("Watch/Watch", watch(b"/gone/", b"/gone0", prev_kv=True), 600, flags=0)):
        poll(lambda: web.metrics(member.client_port)["etcd_debugging_mvcc_watcher_total"][2][""] >= before + 600, "all watch")
        member.client.call("KV/DeleteRange", delete_request(b"/gone/", b"/gone0", prev_kv=True))
        keep_waiting(member)


def a_flood_of_large_writes(member):
    assert set(flood(member, "KV/Put", put_request(b"large", MEGABYTE), together=100)) == {"OK"}


def a_flood_of_small_writes(member):
    assert set(flood(member, "KV/Put", put_request(b"small", bytes(300)), together=3000)) == {"OK"}


def a_flood_of_expensive_compares(member):
    compare = message((1, 1), (3, DATA[0])) + b"\x20\x00" + message((64, DATA[1]))
    request = txn_request(compare=[compare] * 20, success=[operation(put=put_request(b"x", b"1"))])
    assert flood(member, "KV/Txn", request, together=500)["OK"] > 0


def a_flood_of_hashes(member):
    assert set(flood(member, "Maintenance/HashKV", b"", together=2000)) == {"OK"}


def a_flood_of_passwords(member):
    assert flood(member, "Auth/UserChangePassword", message((1, b"nobody"), (2, b"secret")), together=500)


MISBEHAVIOURS = [
    transactions_with_large_ranges,
    sorted_ranges_that_nobody_reads,
    many_connections_that_read_nothing,
    snapshots_that_nobody_reads,
    previous_values_that_nobody_reads,
    large_header_fields,
    request_bodies_that_never_end,
    watchers_without_end,
    many_prefix_watchers_that_come_and_go,
    a_large_delete_with_many_watchers,
    a_flood_of_large_writes,
    a_flood_of_small_writes,
    a_flood_of_expensive_compares,
    a_flood_of_hashes,
    a_flood_of_passwords,
]


@pytest.mark.variation(but="transactions_with_large_ranges")
@pytest.mark.parametrize("misbehave", MISBEHAVIOURS, ids=lambda function: function.__name__)
def test_a_bystander_sees_no_error(cluster, misbehave):
    with beside_bystanders(cluster) as (leader, _):
        misbehave(leader)


@pytest.mark.variation
def test_a_flood_at_a_follower_with_slow_disks_causes_no_election(cluster):
    for each in cluster.faults:
        each.begin("delay", "100")
    try:
        with beside_bystanders(cluster) as (_, follower):
            assert flood(follower, "KV/Put", put_request(b"large", MEGABYTE), together=100)["OK"] > 0
    finally:
        for each in cluster.faults:
            each.end()


def test_a_response_that_can_never_be_sent_is_refused_before_the_write(cluster):
    ranges = operation(txn=txn_request(success=[operation(range=range_request(*DATA))] * 60))
    request = txn_request(success=[ranges] * 4 + [operation(put=put_request(b"never", b"1"))])
    with beside_bystanders(cluster) as (leader, _):
        outcome = leader.client.outcome("KV/Txn", request, timeout=DEADLINE)
    assert isinstance(outcome, Outcome) and outcome.code == "RESOURCE_EXHAUSTED" and "larger than max" in outcome.text
    assert leader.client.get(b"never") is None


def test_a_transaction_that_compares_too_much_is_refused(cluster):
    compare = message((1, 1), (3, DATA[0])) + b"\x20\x00" + message((64, DATA[1]))
    nested = operation(txn=txn_request(compare=[compare] * 60))
    outcome = cluster[0].client.outcome("KV/Txn", txn_request(success=[nested] * 4))
    assert outcome == Outcome("RESOURCE_EXHAUSTED", "etcdserver: the transaction compares or rewrites too much data")


def test_streamed_responses_are_those_of_etcd(both):
    def responses(member):
        fill(member.client, b"k", 1500, 700)
        everything = range_request(b"k", b"l")
        nested = txn_request(success=[operation(range=everything + message((3, 1200), (5, 2)))])
        operations = [
            operation(put=put_request(b"a", b"new")),
            operation(range=range_request(b"a", b"l")),
            operation(range=range_request(b"k", b"l", revision=11)),
            operation(txn=nested),
            operation(delete=delete_request(b"k", b"l", prev_kv=True)),
            operation(range=range_request(b"a", b"l")),
        ]
        newest_first = member.client.call("KV/Range", everything + message((5, 2)))
        return [without_header(newest_first), without_header(member.client.call("KV/Txn", txn_request(success=operations)))]

    found = both.each(responses)
    assert found.ours == found.reference


def test_the_log_that_is_kept_during_a_slow_snapshot_is_bounded(daemons, reference):
    flags = ["--client-memory-bytes", str(64 << 20), "--snapshot-send-rate", "1", "--unsafe-no-fsync"]
    cluster = Cluster(daemons, [quorate()] * 3, reference, flags, timing=TIMING).start()
    leader = cluster.leader()
    late = next(member for member in cluster.members if member is not leader)
    late.kill()
    for number in range(40):
        leader.client.put(b"k%d" % number, MEGABYTE)
    late.spawn()
    sending = "etcd_network_snapshot_send_inflights_total"
    poll(lambda: any(web.metrics(leader.client_port).get(sending, (0, 0, {}))[2].values()), "a snapshot is sent")
    held = []
    for _ in range(100):
        leader.client.put(b"k", MEGABYTE)
        held.append(metric(leader, "client_memory_bytes"))
    # More than is kept without a snapshot, and half of the budget at most.
    assert 20 << 20 < max(held) < 36 << 20


@pytest.mark.variation
def test_memory_is_returned_after_a_burst(daemons):
    member = daemons(quorate(), "m", flags=["--unsafe-no-fsync"]).start()
    fill(member.client, DATA[0], 1000, 900)
    before = resident_mib(member)
    with unread(member, *calls("KV/Range", range_request(*DATA), 40), connections=12):
        poll(lambda: resident_mib(member) > before + 100, "the burst takes memory")
    poll(lambda: resident_mib(member) < before + 32, lambda: f"{resident_mib(member):.0f} MiB, and {before:.0f} before", 0.2)
    assert metric(member, "client_memory_bytes") < 20 << 20
