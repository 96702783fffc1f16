"""A `Lock` or `Campaign` call that has failed leaves no key, although its member was cut off."""

import pytest

from harness.cluster import Cluster
from harness.daemon import poll, quorate
from harness.previous_release import needs_previous_release, previous_release
from harness.protobuf import message

LOCK, CAMPAIGN = "v3lockpb.Lock/Lock", "v3electionpb.Election/Campaign"


def queue_of(member):
    return [each["lease"] for each in member.client.range(b"job/", b"job0").get("kvs", [])]


def cancel_just_before_its_turn(cluster, network, procedure):
    """The first member leads. The last one's withdrawal reaches it only after the holder has left."""
    leader, member = cluster[0], cluster[-1]
    cluster.lead(leader)
    holder, lease = leader.client.grant(600), leader.client.grant(600)
    leader.client.call(procedure, message((1, b"job"), (2, holder)))
    waiter = member.client.start(procedure, message((1, b"job"), (2, lease)))
    poll(lambda: queue_of(member) == [holder, lease], "the waiter has its key")
    network.cut_off(member)
    waiter.cancel()
    leader.client.call("Lease/LeaseRevoke", message((1, holder)))
    network.heal()
    return lease


@pytest.mark.variation(but="lock-False")
@pytest.mark.parametrize("has_restarted", [False, True])
@pytest.mark.parametrize("procedure", [LOCK, CAMPAIGN], ids=["lock", "campaign"])
def test_a_cancelled_waiter_does_not_keep_the_lock(daemons, reference, network, procedure, has_restarted):
    cluster = Cluster(daemons, [quorate()] * 3, reference, network=network).start()
    if has_restarted:
        # It has to learn the others' releases from a query.
        cluster[-1].stop()
        cluster[-1].start()
    cancel_just_before_its_turn(cluster, network, procedure)
    poll(lambda: queue_of(cluster[0]) == [], "the key is gone")


@pytest.mark.slow
@needs_previous_release
def test_the_oldest_key_stays_beside_the_previous_release(daemons, reference, network):
    """A repetition of the call may hold the lock at that member, which leaves no trace of it."""
    cluster = Cluster(daemons, [quorate(), previous_release(), quorate()], reference, network=network).start()
    lease = cancel_just_before_its_turn(cluster, network, LOCK)
    cluster[1].client.call(LOCK, message((1, b"job"), (2, lease)))
    # Each of these is behind one step of the withdrawal.
    for _ in range(3):
        cluster[-1].client.put(b"after", b"")
    assert queue_of(cluster[0]) == [lease]


def test_a_call_that_finds_its_key_claims_it_and_keeps_its_value(daemons):
    client = daemons(quorate(), "m").start().client
    request = message((1, b"job"), (2, client.grant(600, 1)))
    client.call(LOCK, request)
    client.put(b"job/1", b"owner", 1)
    (before,) = client.range(b"job/1")["kvs"]
    client.call(LOCK, request)
    (after,) = client.range(b"job/1")["kvs"]
    assert after == before | {"mod_revision": before["mod_revision"] + 1, "version": before["version"] + 1}
