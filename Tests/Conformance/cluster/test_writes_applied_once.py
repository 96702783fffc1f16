"""Under load, neither a broken peer connection nor a change of leader applies a write twice."""

import itertools
import time

import pytest

from harness.cluster import Cluster
from harness.daemon import Daemon, etcd, poll, quorate
from harness.forwarding import await_streams, resent, stream_count
from harness.pause import paused
from harness.previous_release import needs_previous_release, previous_release
from harness.timing import ATTEMPT, QUICK
from harness.writers import Writers


@pytest.mark.parametrize("rounds", [2, pytest.param(30, marks=pytest.mark.slow)])
def test_resets_of_peer_connections_fail_no_write(daemons, reference, network, rounds):
    cluster = Cluster(daemons, [quorate()] * 3, reference, network=network).start()
    leader, *followers = cluster.members
    for follower in followers:
        await_streams(follower, 8)
    term = leader.client.status()["raft_term"]
    with Writers(followers) as writers:
        writers.await_progress()
        for _, follower in itertools.product(range(rounds), followers):
            outward, inward = (follower.name, leader.name), (leader.name, follower.name)
            # The reset loses proposals, the entries that they became, or whatever happens to be in flight.
            for held_back in [outward], [inward], []:
                streams = stream_count(follower)
                network.silence(*held_back)
                time.sleep(0.05)
                network.reset(outward)
                await_streams(follower, streams + 4)
                writers.await_progress()
                assert not writers.errors
    assert not writers.errors
    writers.check(leader)
    assert "kvs" not in leader.client.range(b"lock/", b"lock0")
    assert [each.client.status()["raft_term"] for each in cluster.members] == [term] * 3
    poll(lambda: resent(*followers), "a resend is counted")
    cluster.settle()


def await_successor(cluster: Cluster, leader: Daemon) -> None:
    others = [each for each in cluster.members if each is not leader]
    ids = {cluster.id(each) for each in others}
    poll(lambda: all(each.client.status().get("leader") in ids for each in others), "another member leads")


def pause(cluster: Cluster, leader: Daemon) -> None:
    with paused(leader.process):
        await_successor(cluster, leader)


def kill(cluster: Cluster, leader: Daemon) -> None:
    leader.kill()
    await_successor(cluster, leader)
    leader.start()


def move(cluster: Cluster, leader: Daemon) -> None:
    cluster.lead(cluster[cluster.members.index(leader) - 1])


@pytest.mark.slow
@pytest.mark.parametrize("word", ["qqe", pytest.param("qqepp", marks=needs_previous_release, id="previous-release")])
def test_changes_of_leader_apply_no_write_twice(daemons, reference, word):
    """Each member leads in turn. The letters stand for Quorate, etcd and the previous release."""
    softwares = {"q": quorate(), "e": etcd(reference), "p": previous_release()}
    softwares["e"].require_sound_kills()
    cluster = Cluster(daemons, [softwares[each] for each in word], reference, timing=QUICK).start()
    resends = 0
    with Writers(cluster.members[:2], timeout=ATTEMPT) as writers:
        for trouble, leader in itertools.product([pause, kill, move], cluster.members):
            cluster.lead(leader)
            writers.await_progress()
            trouble(cluster, leader)
            writers.await_progress()
            # A restart resets the metric.
            resends = max(resends, resent(*cluster.members[:2]))
            assert cluster.running == cluster.members
    cluster.settle()
    for member in cluster.members:
        writers.check(member)
        assert "panic" not in member.log_text()
    assert resends
