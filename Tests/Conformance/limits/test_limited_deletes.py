"""Requests without a put do not escape `written-bytes-per-second`, and deletes that free space always work."""

import signal

import pytest

from harness import tenants
from harness.client import (
    DELETE,
    Client,
    Outcome,
    delete_request,
    missing,
    operation,
    put_request,
    range_request,
    txn_request,
    unchanged,
)
from harness.cluster import Cluster
from harness.daemon import poll, quorate
from harness.protobuf import decode, embedded, message
from harness.timing import AS_SHIPPED

LIMIT = "{default: {written-bytes-per-second: 1kB, requests-per-second: 5}}"
LARGE = b"x" * 100_000


def delete(key):
    return operation(delete=delete_request(key))


def read(key):
    return operation(range=range_request(key))


def fill(client, prefix=b""):
    """Also uses up the limit for minutes. Returns the revision."""
    values = {b"large": LARGE * 5} | {b"k%d" % number: b"v" for number in range(100)}
    return client.txn([], [operation(put=put_request(prefix + key, value)) for key, value in values.items()])["header"][
        "revision"
    ]


@pytest.fixture
def client(daemons):
    member = daemons(quorate(), "member", flags=[f"--limits={LIMIT}"]).start()
    return member.client


def test_requests_that_change_nothing_get_the_usual_response_without_an_entry(hosts):
    first, proxy = tenants.shared_proxy(hosts, f"limits: {LIMIT}")
    failing = [missing(b"/batch/k1")]
    calls = [
        ("KV/DeleteRange", delete_request(b"/batch/" + LARGE, prev_kv=True)),
        ("KV/DeleteRange", delete_request(b"/batch/y", b"/batch/z")),
        ("KV/DeleteRange", b""),
        ("KV/Txn", txn_request([missing(b"/batch/" + LARGE)], [delete(b"/batch/none")])),
        ("KV/Txn", txn_request(failing, [delete(b"/batch/k1")], [read(b"/batch/k1")])),
        ("KV/Txn", txn_request(failing, [], [delete(b"/batch/none"), operation(txn=txn_request([], [read(b"/batch/large")]))])),
        ("v3lockpb.Lock/Unlock", message((1, b"/batch/" + LARGE))),
        ("v3electionpb.Election/Resign", embedded(1, message((2, b"/batch/k1"), (3, 999)))),
        ("Lease/LeaseRevoke", message((1, 7))),
        ("Maintenance/Alarm", b""),
    ]
    with first.connect() as root, tenants.logged_in(proxy.endpoint, "batch") as batch, Client(proxy.endpoint) as anonymous:
        fill(batch, b"/batch/")
        root.put(b"/shop/k", b"v", lease := root.grant(600))
        expected = [root.outcome(*call) for call in calls]
        index = root.status()["raft_index"]
        assert [batch.outcome(*call) for call in calls] == expected
        assert "permission denied" in batch.outcome("Lease/LeaseRevoke", message((1, lease))).text
        for key in (b"/shop/k", b"/shop/none"):
            assert batch.outcome("KV/DeleteRange", delete_request(key)).code == "PERMISSION_DENIED"
            assert "permission denied" in batch.outcome("v3lockpb.Lock/Unlock", message((1, key))).text
        for call in calls[6:8]:
            assert anonymous.outcome(*call) == Outcome("UNKNOWN", "etcdserver: permission denied")
        assert root.status()["raft_index"] == index


def test_padded_deletes_and_nested_reads_are_limited_but_cleaning_up_is_not(client):
    lease, revision = client.grant(600), fill(client)
    padded = [
        txn_request([missing(LARGE)], [delete(b"k0")]),
        txn_request([], [delete(b"k0")], [delete(LARGE)]),
        txn_request([], [operation(txn=txn_request([], [read(LARGE)]))]),
        txn_request([], [delete(b"k0"), operation(range=range_request(b"k0", revision=999))]),
    ]
    for call in [client.start("KV/Txn", request) for request in padded]:
        assert call.exception() and "written-bytes-per-second" in call.exception().details()
    releases = [
        txn_request(
            [unchanged(lock, revision), missing(b"parent")],
            [read(b"a"), read(b"b"), delete(lock), delete(b"record")],
            [read(b"c")],
        )
        for lock in (b"k%d" % number for number in range(50))
    ]
    assert not any(call.exception() for call in [client.start("KV/Txn", request) for request in releases])
    assert client.txn([message((2, 3), (3, b"large"), (7, LARGE * 5))], [delete(b"large")])["succeeded"]
    client.call("v3lockpb.Lock/Unlock", message((1, b"k99")))
    client.call("Lease/LeaseRevoke", message((1, lease)))
    assert decode(client.delete(b"a", b"z"), DELETE)["deleted"] == 49


def test_one_key_pays_for_only_one_of_many_concurrent_deletes(client):
    fill(client)
    index = client.status()["raft_index"]
    calls = [client.start("KV/Txn", txn_request([missing(LARGE[:1000])], [delete(b"large")])) for _ in range(100)]
    assert not any(call.exception() for call in calls)
    # A new member may still write the cluster version.
    assert client.status()["raft_index"] - index <= 2 and client.get(b"large") is None


def test_later_writes_pay_for_a_delete_that_is_larger_than_its_key(client):
    client.put(b"k", b"v")
    client.txn([missing(LARGE[:16_000])], [delete(b"k")])
    outcome = client.outcome("KV/Put", put_request(b"k", b"v"))
    assert isinstance(outcome, Outcome) and "written-bytes-per-second" in outcome.text


def test_tiny_keys_do_not_buy_one_padded_delete_each(client):
    fill(client)
    requests = [txn_request([missing(LARGE[:15_000])], [delete(b"k%d" % number)]) for number in range(100)]
    refusals = [error.details() for call in [client.start("KV/Txn", each) for each in requests] if (error := call.exception())]
    assert 85 < len(refusals) <= 96 and all("written-bytes-per-second" in text for text in refusals)
    assert decode(client.delete(b"k", b"l"), DELETE)["deleted"] == len(refusals)


@pytest.mark.exclusive
def test_a_retry_does_not_wait_for_a_delete_that_was_lost_with_its_leader(daemons, reference):
    flags = ["--limits={default: {written-bytes-per-second: 1MB}}"]
    cluster = Cluster(daemons, [quorate()] * 3, reference, flags=flags, timing=AS_SHIPPED).start()
    leader = cluster.leader()
    followers = {member.name.encode(): member.client for member in cluster.members if member is not leader}
    for key, client in followers.items():
        client.put(key, b"v")
    old = cluster.id(leader)
    leader.process.send_signal(signal.SIGSTOP)
    try:
        for call in [client.start("KV/DeleteRange", delete_request(key), timeout=0.5) for key, client in followers.items()]:
            assert call.exception()
        poll(lambda: all(client.status().get("leader", old) != old for client in followers.values()), "a new leader")
        for key, client in followers.items():
            # The member gives up on the lost proposal after 7 s.
            client.call("KV/DeleteRange", delete_request(key), timeout=4)
            assert client.get(key) is None
    finally:
        leader.process.send_signal(signal.SIGCONT)
