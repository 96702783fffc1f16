"""What renewals say while others revoke, and what a full member grants."""

import threading

import pytest

from harness.client import LEASE, Outcome, decode, operation, put_request, txn_request
from harness.cluster import Cluster
from harness.daemon import poll, quorate
from harness.protobuf import message
from harness.timing import DEADLINE

ROUNDS = 100
#: Renewals of a lease that is revoked at the same time.
TOGETHER = 6


@pytest.mark.parametrize("size", [1, 3])
def test_no_lease_is_renewed_at_its_revocation(daemons, reference, size):
    """A client that hears so takes keys for there that the revocation deleted."""
    cluster = Cluster(daemons, [quorate()] * size, reference).start()
    member = cluster[0]
    client = member.client
    stream = client._channel.stream_stream("/etcdserverpb.Lease/LeaseKeepAlive")
    asked, wanted = threading.Semaphore(0), []

    def renewals():
        while asked.acquire() and wanted:
            yield message((1, wanted.pop(0)))

    answers = stream(renewals(), timeout=DEADLINE)
    confirmed = 0
    for number in range(1, ROUNDS + 1):
        client.grant(60, number)
        client.put(b"k", b"1", lease=number)
        wanted += [number] * TOGETHER
        asked.release(TOGETHER)
        # Now and then the first of them have been answered.
        heard = [decode(next(answers), LEASE) for _ in range(number % TOGETHER)]
        revoked = decode(client.call("Lease/LeaseRevoke", message((1, number))), LEASE)["header"]["revision"]
        heard += [decode(next(answers), LEASE) for _ in range(TOGETHER - len(heard))]
        for renewal in heard:
            if renewal.get("ttl", 0) > 0:
                confirmed += 1
                assert renewal["header"]["revision"] < revoked, f"lease {number}"
    asked.release()
    assert confirmed > 0


def settled_index(client):
    """The log's last entry, behind all that have been proposed. A full member still takes deletions."""
    client.delete(b"none")
    return client.status()["raft_index"]


def test_a_full_member_grants_no_lease_and_takes_no_nested_put(daemons, reference):
    member = daemons(quorate(), "m", flags=["--quota-backend-bytes", str(1 << 20)]).start()
    client = member.client
    full = "etcdserver: mvcc: database space exceeded"
    nested = txn_request(success=[operation(txn=txn_request(success=[operation(put=put_request(b"n", b"1"))]))])
    assert isinstance(client.outcome("KV/Txn", nested), bytes)
    before = client.status()["raft_index"]
    poll(lambda: client.outcome("KV/Put", put_request(b"a", bytes(100_000))) == Outcome("RESOURCE_EXHAUSTED", full), "it is full")
    poll(lambda: client.outcome("Maintenance/Alarm", b"").count(b"\x10\x01"), "the alarm is raised")
    # Each put that was refused before the alarm was there has raised it once more.
    index = settled_index(client)
    assert index > before
    for method, request in (("Lease/LeaseGrant", message((1, 60), (2, 7))), ("KV/Txn", nested)):
        assert client.outcome(method, request) == Outcome("RESOURCE_EXHAUSTED", full), method
    assert client.status()["raft_index"] == index, "it was proposed"
    assert client.leases() == []
