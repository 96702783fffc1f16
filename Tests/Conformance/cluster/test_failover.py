"""A leader that is killed is replaced without waiting for the election timeout; one that is silent is not."""

import signal
import time

import grpc
import pytest

from harness import web
from harness.client import Client, put_request, range_request
from harness.cluster import Cluster, Load
from harness.daemon import Daemon, Software, etcd, poll, quorate
from harness.forwarding import LARGE_VALUE, forwarding
from harness.previous_release import needs_previous_release, previous_release
from harness.timing import QUICK
from harness.trio import Proxy

LOG_LINE = "not waiting for the election timeout"
# Followers wait 50 s for a silent leader, and requests 105 s for a response.
PATIENT = ["--election-timeout", "50000"]
BEFORE_THE_TIMEOUT = 45


def patient_cluster(
    daemons, reference, size: int = 3, flags: tuple[str, ...] = (), first: Software | None = None
) -> tuple[Cluster, Daemon, list[Daemon]]:
    """The cluster, its leader and the followers. The leader runs `first`, if that is given."""
    softwares = [first or quorate(), *[quorate()] * (size - 1)]
    cluster = Cluster(daemons, softwares, reference, [*PATIENT, *flags]).start()
    leader, *followers = cluster.members
    for member in cluster.members:
        poll(lambda m=member: m.log_text().count("established TCP streaming") >= 4 * (size - 1), "all streams are up")
    return cluster, leader, followers


def await_write(target) -> None:
    def written() -> bool:
        return isinstance(target.outcome("KV/Put", put_request(b"after", b"x"), 1), bytes)

    poll(written, "a write succeeds", seconds=BEFORE_THE_TIMEOUT)


@pytest.mark.parametrize("size", [3, 5])
def test_a_killed_leader_is_replaced_before_the_timeout(daemons, reference, size):
    cluster, leader, followers = patient_cluster(daemons, reference, size)
    leader.kill()
    for follower in followers:
        await_write(follower.client)
    poll(lambda: sum(LOG_LINE in follower.log_text() for follower in followers) > size // 2, "a quorum logs the early election")
    # A starting member whose first proposal is lost waits for its request timeout.
    leader.flags = ["--election-timeout", "2000"]
    leader.start()
    cluster.settle()


@pytest.mark.parametrize("release", ["current", pytest.param("previous", marks=[pytest.mark.slow, needs_previous_release])])
def test_requests_in_flight_do_not_wait_for_their_timeout(daemons, reference, tmp_path, release):
    """The writes are resent, and the proxy keeps using the follower."""
    _, leader, (follower, _) = patient_cluster(daemons, reference, first=previous_release() if release == "previous" else None)
    proxy = Proxy(tmp_path / "proxy", [follower.endpoint], ["--probe-timeout", "20s", "--refresh-interval", "0"])
    proxy.start()
    try:
        with Client(proxy.endpoint) as client:
            leader.process.send_signal(signal.SIGSTOP)
            with forwarding(follower, writes=8):
                requests = [put_request(b"doubt%d" % number, LARGE_VALUE) for number in range(8)]
                writes = [client.start("KV/Put", request, BEFORE_THE_TIMEOUT) for request in requests]
                read = follower.client.start("KV/Range", range_request(b"doubt0"), BEFORE_THE_TIMEOUT)
            leader.kill()
            for write in writes:
                assert write.code() == grpc.StatusCode.OK
            assert read.code() == grpc.StatusCode.OK
            await_write(client)
            versions = [kv["version"] for kv in client.range(b"doubt", b"doubu").get("kvs", [])]
            assert versions == [1] * len(writes)
            assert "quorate_proxy_endpoint_ejections_total" not in web.metrics(proxy.pages)
    finally:
        proxy.kill()


@pytest.mark.variation
@pytest.mark.parametrize(("sent", "flags"), [(signal.SIGSTOP, ()), (signal.SIGKILL, ("--pre-vote=false",))])
def test_the_timeout_holds_for_a_frozen_leader_and_without_pre_vote(daemons, reference, sent, flags):
    _, leader, followers = patient_cluster(daemons, reference, flags=flags)

    def views() -> list[tuple[int, int]]:
        return [(status["raft_term"], status["leader"]) for status in (each.client.status() for each in followers)]

    leader.process.send_signal(sent)
    before = views()
    time.sleep(2)
    assert views() == before
    assert not any(LOG_LINE in follower.log_text() for follower in followers)
    leader.kill()


def test_a_mixed_cluster_survives_its_leader(daemons, reference):
    """One follower notices the crash at once, and needs the vote of the other, which does not."""
    cluster = Cluster(daemons, [quorate(), quorate(), etcd(reference)], reference, timing=QUICK).start()
    leader, *followers = cluster.members
    cluster.lead(leader)
    load = Load(cluster, b"load", timeout=1)
    load.start()
    poll(lambda: len(load.acknowledged) >= 10, "writes succeed")
    leader.kill()
    for follower in followers:
        await_write(follower.client)
    load.stop()
    for follower in followers:
        load.check(follower)
    cluster.settle()
