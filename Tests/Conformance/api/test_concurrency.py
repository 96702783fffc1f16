"""Locks and elections, beside etcd's own services."""

import signal
import time
import types

import grpc
import pytest

from harness.client import HEADER, KEY_VALUE, Client, Outcome, decode, range_request
from harness.cluster import Cluster
from harness.daemon import etcd, poll, quorate
from harness.protobuf import embedded, message
from harness.timing import DEADLINE

LOCK = {1: ("header", HEADER), 2: "key"}
LEADER_KEY = {1: "name", 2: "key", 3: "rev", 4: "lease"}
CAMPAIGN = {1: ("header", HEADER), 2: ("leader", LEADER_KEY)}
LEADER = {1: ("header", HEADER), 2: ("kv", KEY_VALUE)}


def lock(client, name, lease=0, timeout=DEADLINE):
    return client.start("v3lockpb.Lock/Lock", message((1, name), (2, lease)), timeout)


def unlock(client, key):
    client.call("v3lockpb.Lock/Unlock", message((1, key)))


def campaign(client, name, lease, value, timeout=DEADLINE):
    return client.start("v3electionpb.Election/Campaign", message((1, name), (2, lease), (3, value)), timeout)


@pytest.fixture(params=["quorate", "etcd", "proxy"])
def member(request, daemons, proxies, reference):
    started = daemons(etcd(reference) if request.param == "etcd" else quorate(), "m").start()
    if request.param != "proxy":
        yield started
        return
    with Client(proxies([started.client_url], mode="http").start().endpoint) as client:
        yield types.SimpleNamespace(client=client)


def test_a_lock_has_one_owner(member):
    client = member.client
    first = decode(lock(client, b"l", client.grant(600, 16)).result(), LOCK)
    assert first["key"] == b"l/10"
    others = [lock(client, b"l", client.grant(600, 17 + number)) for number in range(3)]
    time.sleep(0.2)
    assert not any(other.done() for other in others)
    # The same lease has it already.
    assert decode(lock(client, b"l", 16).result(), LOCK)["key"] == first["key"]
    unlock(client, first["key"])
    poll(lambda: sum(other.done() for other in others) == 1, "the next has it")
    owner = next(other for other in others if other.done())
    # Who gives up leaves the queue.
    others.remove(owner)
    others[0].cancel()
    poll(lambda: client.range(b"l/", b"l0")["count"] == 2, "its key is gone")
    unlock(client, decode(owner.result(), LOCK)["key"])
    assert decode(others[1].result(), LOCK)["key"]


def test_waiters_get_a_lock_in_order(member):
    client, calls = member.client, []
    # The lease IDs descend, so that the order of the keys is not the order of arrival.
    for lease in range(24, 20, -1):
        calls.append(lock(client, b"l", client.grant(600, lease)))
        poll(lambda: client.range(b"l/", b"l0").get("count", 0) == len(calls), "it waits")
    for number, call in enumerate(calls, 1):
        key = decode(call.result(), LOCK)["key"]
        assert not any(later.done() for later in calls[number:])
        unlock(client, key)


def test_a_lease_that_ends_gives_up_its_place(member):
    client = member.client
    key = decode(lock(client, b"l").result(), LOCK)["key"]
    waiting = lock(client, b"l", client.grant(600, 33))
    poll(lambda: client.range(b"l/", b"l0")["count"] == 2, "it waits")
    client.call("Lease/LeaseRevoke", message((1, 33)))
    poll(lambda: client.range(b"l/", b"l0")["count"] == 1, "its lease has ended")
    unlock(client, key)
    assert (waiting.exception().code().name, waiting.exception().details()) == ("UNKNOWN", "mutex: session is expired")


def test_an_election(member):
    client = member.client
    leases = [client.grant(600, 50), client.grant(600, 51)]
    none = Outcome("UNKNOWN", "election: no leader")
    assert client.outcome("v3electionpb.Election/Leader", message((1, b"e"))) == none
    leader = decode(campaign(client, b"e", leases[0], b"one").result(), CAMPAIGN)["leader"]
    assert leader["name"] == b"e" and leader["key"] == b"e/32" and leader["lease"] == 50
    observer = client._channel.unary_stream("/v3electionpb.Election/Observe")(message((1, b"e")), timeout=DEADLINE)
    news = (decode(each, LEADER)["kv"]["value"] for each in observer)
    assert next(news) == b"one"
    proof = embedded(1, message(*((number, leader[name]) for number, name in LEADER_KEY.items())))
    client.call("v3electionpb.Election/Proclaim", proof + message((2, b"two")))
    assert next(news) == b"two"
    values = {b"%d" % number for number in range(20)}
    for call in [client.start("v3electionpb.Election/Proclaim", proof + message((2, value))) for value in values]:
        call.result()
    assert {next(news) for _ in values} == values
    next_one = campaign(client, b"e", leases[1], b"three")
    time.sleep(0.2)
    assert not next_one.done()
    client.call("v3electionpb.Election/Resign", proof)
    assert decode(next_one.result(), CAMPAIGN)["leader"]["lease"] == 51 and next(news) == b"three"
    assert decode(client.call("v3electionpb.Election/Leader", message((1, b"e"))), LEADER)["kv"]["value"] == b"three"
    assert client.outcome("v3electionpb.Election/Proclaim", proof + message((2, b"late"))) == Outcome("UNKNOWN", "election: not leader")
    for method in ("Proclaim", "Resign"):
        assert client.outcome(f"v3electionpb.Election/{method}", b"") == Outcome("UNKNOWN", '"leader" field must be provided')
    observer.cancel()


def test_what_cannot_be_is_told_alike(member):
    client = member.client
    assert lock(client, b"l", 999).exception().details() == "etcdserver: requested lease not found"
    assert lock(client, b"l", 999).exception().code() == grpc.StatusCode.UNKNOWN
    assert isinstance(client.outcome("v3lockpb.Lock/Unlock", message((1, b"nothing"))), bytes)


def test_a_key_is_needed(member):
    for method in ("Proclaim", "Resign"):
        assert member.client.outcome(f"v3electionpb.Election/{method}", embedded(1, message((1, b"e")))).text == "etcdserver: key is not provided"


def test_who_gives_up_leaves_nothing_though_users_have_changed(daemons):
    client = daemons(quorate(), "m").start().client
    client.call("Auth/UserAdd", message((1, b"root"), (2, b"pw")))
    client.call("Auth/UserGrantRole", message((1, b"root"), (2, b"root")))
    client.call("Auth/AuthEnable", b"")
    with client.as_user("root", "pw") as root:
        assert lock(root, b"l", root.grant(600)).result()
        waiting = lock(root, b"l", root.grant(600))
        poll(lambda: root.range(b"l/", b"l0")["count"] == 2, "it waits")
        root.call("Auth/RoleAdd", message((1, b"r")))
        waiting.cancel()
        poll(lambda: root.range(b"l/", b"l0")["count"] == 1, "its key is gone")


@pytest.mark.parametrize("is_taken", [False, True])
def test_a_call_that_was_given_up_takes_nothing_from_its_repetition(daemons, reference, is_taken):
    cluster = Cluster(daemons, [quorate()] * 2, reference).start()
    leader = cluster.leader()
    client, follower = leader.client, cluster[cluster.members.index(leader) - 1]
    holder = is_taken and decode(lock(client, b"l").result(), LOCK)["key"]
    lease = client.grant(600, 1)
    follower.process.send_signal(signal.SIGSTOP)
    assert lock(client, b"l", lease, timeout=0.2).exception()
    again = lock(client, b"l", lease)
    client.status()
    follower.process.send_signal(signal.SIGCONT)
    # Behind both calls in the log, and then behind the withdrawal.
    for _ in range(2):
        client.put(b"k", b"v")
    if holder:
        unlock(client, holder)
    assert decode(again.result(), LOCK)["key"] == b"l/1"
    assert lock(client, b"l", timeout=0.3).exception().code().name == "DEADLINE_EXCEEDED"


def test_who_gives_up_during_an_election_leaves_the_queue(daemons, reference):
    cluster = Cluster(daemons, [quorate()] * 3, reference).start()
    leader = cluster.leader()
    client = cluster[cluster.members.index(leader) - 1].client
    assert lock(client, b"l", client.grant(600)).result()
    waiting = lock(client, b"l", client.grant(600))
    poll(lambda: client.range(b"l/", b"l0")["count"] == 2, "it waits")
    leader.kill()
    waiting.cancel()
    poll(lambda: client.range(b"l/", b"l0", serializable=True)["count"] == 1, "its key is gone")


def test_what_is_compacted_is_not_waited_for(daemons, reference):
    """A member that was stopped learns from no event that a key is gone."""
    cluster = Cluster(daemons, [quorate()] * 3, reference).start()
    leader = cluster.leader()
    slow = next(member for member in cluster.members if member is not leader)
    client = leader.client
    assert lock(client, b"l", client.grant(600)).result()
    lease = client.grant(600)
    waiting = lock(slow.client, b"l", lease, 60)
    poll(lambda: client.range(b"l/", b"l0")["count"] == 2, "it waits")
    slow.process.send_signal(signal.SIGSTOP)
    client.call("Lease/LeaseRevoke", message((1, lease)))
    for number in range(3):
        client.put(b"other", b"%d" % number)
    client.compact(client.revision(), physical=False)
    slow.process.send_signal(signal.SIGCONT)
    assert waiting.exception(timeout=DEADLINE).details() == "mutex: session is expired"


def test_hundreds_wait_at_different_members(daemons, reference):
    """Each gets the lock once, one at a time, whichever member it asked."""
    cluster = Cluster(daemons, [quorate(), etcd(reference), quorate()], reference).start()
    clients = [member.client for member in cluster.members]
    waiting = {number: lock(clients[number % 3], b"l", clients[0].grant(300, 1000 + number), 120) for number in range(150)}
    served = 0
    while waiting:
        done = poll(lambda: [number for number, call in waiting.items() if call.done()], f"somebody is next after {served}", 0.002)
        assert len(done) == 1, "two have it"
        key = decode(waiting.pop(done[0]).result(), LOCK)["key"]
        served += 1
        assert clients[0].call("KV/Range", range_request(key))
        unlock(clients[served % 3], key)
    assert clients[0].range(b"l/", b"l0").get("count", 0) == 0
