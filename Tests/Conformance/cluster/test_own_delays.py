"""A delay that all members share causes no election: a large request, a pause, or slow syncs."""

import time

import grpc
import pytest

from harness.client import DELETE, LEASE, operation, put_request
from harness.cluster import Cluster
from harness.daemon import Daemon, poll, quorate
from harness.faults import Faults, library
from harness.pause import paused
from harness.protobuf import decode, message
from harness.timing import AS_SHIPPED, QUICK
from harness.writers import Writers

KEYS_PER_TXN = 5000
PREFIX, END = b"many/", b"many0"
#: In seconds. A peer stream that is silent for so long is closed.
READ_TIMEOUT = 5


def terms(cluster: Cluster) -> list[int]:
    """Each member first completes a write, so that an election which has begun is over."""
    for member in cluster.members:
        member.client.put(b"probe", b"")
    return [each.client.status()["raft_term"] for each in cluster.members]


def fill(member: Daemon, count: int, lease: int) -> None:
    for first in range(0, count, KEYS_PER_TXN):
        keys = (b"%s%07d" % (PREFIX, number) for number in range(first, first + KEYS_PER_TXN))
        member.client.call("KV/Txn", message(*((2, operation(put=put_request(key, b"v", lease))) for key in keys)))


@pytest.mark.slow
@pytest.mark.parametrize(("removal", "count"), [("delete", 1_000_000), ("revoke", 400_000)])
def test_removing_many_keys_causes_no_election(daemons, reference, removal, count):
    """Applying the removal takes about twice the election timeout."""
    cluster = Cluster(daemons, [quorate()] * 3, reference, [f"--max-txn-ops={KEYS_PER_TXN}"], timing=QUICK).start()
    lease = cluster[0].client.grant(3600) if removal == "revoke" else 0
    fill(cluster.leader(), count, lease)
    for member in cluster.members:
        member.client.commit_page_file()
    before, leader = terms(cluster), cluster.leader()
    if lease:
        leader.client.call("Lease/LeaseRevoke", message((1, lease)))
    else:
        assert decode(leader.client.delete(PREFIX, END), DELETE)["deleted"] == count
    # A member that is still applying refuses writes once the others have served one.
    for member in cluster.members:
        poll(lambda each=member: "kvs" not in each.client.range(PREFIX + b"%07d" % 0, serializable=True), "the keys are gone")
    assert terms(cluster) == before
    assert "kvs" not in leader.client.range(PREFIX, END, limit=1)


def test_a_pause_of_all_members_keeps_the_leader_and_the_leases(daemons, reference):
    """The pause outlasts the read timeout, two election timeouts and the lease."""
    cluster = Cluster(daemons, [quorate()] * 3, reference, timing=["--election-timeout", "3000"]).start()
    before, leader = terms(cluster), cluster.leader()
    lease = leader.client.grant(READ_TIMEOUT + 1)
    with paused(*(each.process for each in cluster.members)):
        time.sleep(READ_TIMEOUT + 2)
    assert terms(cluster) == before
    renewal = next(leader.client.stream("Lease/LeaseKeepAlive", iter([message((1, lease))])))
    assert decode(renewal, LEASE).get("ttl") == READ_TIMEOUT + 1


def test_a_woken_leader_renews_no_lease_until_it_has_heard_a_quorum(daemons, reference, network, tmp_path):
    """By its monotonic clock, the leader has heard its followers a moment ago."""
    cluster = Cluster(daemons, [quorate()] * 3, reference, network=network)
    leader = cluster[0]
    faults = Faults(leader, library(tmp_path))
    cluster.start().lead(leader)
    request = message((1, leader.client.grant(600)))
    network.cut_off(leader)
    faults.begin("asleep", 3600)
    with pytest.raises(grpc.RpcError, match="DEADLINE_EXCEEDED"):
        next(leader.client.stream("Lease/LeaseKeepAlive", iter([request]), timeout=1))
    network.heal()
    assert decode(next(leader.client.stream("Lease/LeaseKeepAlive", iter([request]))), LEASE).get("ttl") == 600


@pytest.mark.slow
def test_slow_syncs_on_all_members_cause_no_election(daemons, reference, tmp_path):
    """Each sync takes longer than the election timeout."""
    cluster = Cluster(daemons, [quorate()] * 3, reference, timing=AS_SHIPPED)
    disks = [Faults(each, library(tmp_path)) for each in cluster.members]
    before = terms(cluster.start())
    with Writers(cluster.members) as writers:
        for disk in disks:
            disk.begin("delay", 1200)
        time.sleep(20)
        for disk in disks:
            disk.end()
        writers.await_progress()
    assert terms(cluster) == before
    assert not writers.errors
    writers.check(cluster[0])
