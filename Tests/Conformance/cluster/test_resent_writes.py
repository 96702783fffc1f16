"""A write that a paused leader has swallowed is resent after the election, if that is safe and its client still waits."""

import functools
import http.client
import socket
import struct

import grpc
import pytest

from harness import releases, web
from harness.client import put_request
from harness.cluster import Cluster, await_cluster_version
from harness.daemon import Daemon, Software, etcd, poll, quorate, retry
from harness.elections import campaign
from harness.forwarding import LARGE_VALUE, await_streams, forwarding, resent
from harness.pause import paused
from harness.previous_release import needs_previous_release, previous_release
from harness.timing import AS_SHIPPED, DEADLINE
from harness.writers import gateway_put_body


@pytest.fixture
def start(daemons, reference):
    """The first member leads. If the second is etcd, Quorate replaces it: it cannot bootstrap a cluster together with 3.4."""

    def start_cluster(*softwares: Software) -> Cluster:
        # etcd 3.4 has no pre-vote by default, so a member that campaigned at its start would depose the leader.
        cluster = Cluster(daemons, softwares, reference, ["--initial-election-tick-advance=false"]).start()
        await_cluster_version(cluster[1])
        if cluster[1].software.release:
            cluster[1].become(quorate("auto")).start()
        await_streams(cluster[1], 8)
        cluster[1].client.put(b"before", b"")
        assert cluster.leader() is cluster[0]
        return cluster

    return start_cluster


def elect(member: Daemon) -> None:
    """Starts the election, so that it cannot overtake the steps that must precede it."""
    peer = functools.partial(web.request, member.peer_port)
    before = member.client.status()
    # A posted message makes the member replace its stream from the sender, which must not be the follower that resends.
    campaign(peer, peer("/members"), member.name, before["raft_term"], before.get("leader"))
    poll(lambda: (status := member.client.status()).get("leader") == status["header"]["member_id"], member.log_tail)


def start_put(member: Daemon, key: bytes, timeout: float = DEADLINE) -> grpc.Future:
    return member.client.start("KV/Put", put_request(key, LARGE_VALUE), timeout)


def version(member: Daemon, key: bytes) -> int:
    return sum(kv["version"] for kv in member.client.range(key).get("kvs", []))


def await_return(cluster: Cluster, former_leader: Daemon) -> None:
    """Whatever the former leader passes on precedes its own write in the log."""
    poll(lambda: cluster.leader() is not former_leader, "the former leader follows")
    former_leader.client.put(b"after", b"")
    cluster.settle()
    assert cluster.running == cluster.members
    assert not [each.name for each in cluster.members if "panic" in each.log_text()]


def check_resend(cluster: Cluster, successor: str) -> None:
    leader, follower, other = cluster.members
    with paused(leader.process):
        with forwarding(follower):
            write = start_put(follower, b"key")
        elect(follower if successor == "sender" else other)
        write.result()
        assert version(follower, b"key") == 1
    await_return(cluster, leader)
    assert [version(each, b"key") for each in cluster.members] == [1, 1, 1]
    poll(lambda: resent(follower) == 1, "one resend is counted")


@pytest.mark.variation(but="other")
@pytest.mark.parametrize("successor", ["other", "sender"])
def test_a_write_outlives_a_paused_leader(start, successor):
    check_resend(start(quorate(), quorate(), quorate()), successor)


@pytest.mark.variation(but="3.5-other")
@pytest.mark.parametrize("successor", ["other", "sender"])
@pytest.mark.parametrize("line", ["3.4", "3.5", "3.6", "3.7"])
def test_a_write_outlives_a_paused_etcd_leader(start, line, successor):
    if (release := releases.newest(line)) is None:
        pytest.skip(f"no etcd {line} in ETCD_REFERENCE_DIR")
    check_resend(start(*[etcd(release)] * 3), successor)


@pytest.mark.variation
def test_a_write_outlives_the_election_timeout(daemons, reference):
    cluster = Cluster(daemons, [quorate()] * 3, reference, timing=AS_SHIPPED).start()
    for member in cluster.members:
        await_streams(member, 8)
    writes = []

    def is_resent() -> bool:
        leader = cluster.leader()
        follower = next(each for each in cluster.members if each is not leader)
        before = resent(follower)
        with paused(leader.process):
            writes.append(start_put(follower, b"key").result())
        await_return(cluster, leader)
        assert version(leader, b"key") == len(writes)
        return resent(follower) > before

    retry(is_resent, "the write is forwarded before the election")


@pytest.mark.slow
@needs_previous_release
@pytest.mark.parametrize("successor", ["other", "sender"])
def test_a_write_outlives_a_paused_leader_of_the_previous_release(start, successor):
    check_resend(start(previous_release(), quorate(), quorate()), successor)


def cancel(follower: Daemon, key: bytes) -> None:
    with forwarding(follower):
        write = start_put(follower, key)
    assert write.cancel()


def pass_deadline(follower: Daemon, key: bytes) -> None:
    with forwarding(follower):
        write = start_put(follower, key, timeout=2)
    assert write.code() == grpc.StatusCode.DEADLINE_EXCEEDED


def reset_gateway_connection(follower: Daemon, key: bytes) -> None:
    connection = http.client.HTTPConnection("127.0.0.1", follower.client_port, timeout=DEADLINE)
    with forwarding(follower):
        connection.request("POST", "/v3/kv/put", gateway_put_body(key, LARGE_VALUE))
    connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.close()


@pytest.mark.variation(but="cancel")
@pytest.mark.parametrize("abandon", [cancel, pass_deadline, reset_gateway_connection])
def test_an_abandoned_write_is_not_resent(start, abandon):
    cluster = start(quorate(), quorate(), quorate())
    leader, follower, other = cluster.members
    with paused(leader.process):
        abandon(follower, b"abandoned")
        # Resends keep their order, so the success of this write shows that the first was left out.
        with forwarding(follower):
            awaited = start_put(follower, b"awaited")
        elect(other)
        awaited.result()
        leader.kill()
    follower.client.put(b"after", b"")
    assert (version(other, b"abandoned"), version(other, b"awaited")) == (0, 1)
    poll(lambda: resent(follower) == 1, "one resend is counted")
