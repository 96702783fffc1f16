"""A leader whose WAL syncs are slow transfers leadership, unless its followers are slow too."""

import json
import pathlib
import tempfile
import time

import pytest

from harness.client import put_request
from harness.cluster import Cluster
from harness.daemon import Daemon, etcd, kill_all, poll, quorate
from harness.faults import Faults, library
from harness.timing import report_retry

WARNING = "transferring leadership because this member's WAL syncs are much slower"
# A long election timeout, so that neither the delay nor a busy machine causes an election.
TIMING = ["--heartbeat-interval", "100", "--election-timeout", "3000"]
DELAY_MS = 800


@pytest.fixture
def start(request, reference, tmp_path):
    """Starts Quorate as the leader of two followers. The data is in memory if possible, so that only injected delays count."""
    made = []
    memory = pathlib.Path("/dev/shm")
    with tempfile.TemporaryDirectory(prefix="quorate-", dir=memory if memory.is_dir() else tmp_path) as data:

        def make(software, folder, **options):
            made.append(Daemon(software, tmp_path / folder, data_dir=pathlib.Path(data) / folder, **options))
            return made[-1]

        def start_cluster(follower):
            cluster = Cluster(make, [quorate(), follower, follower], reference, timing=TIMING)
            disks = [Faults(each, library(tmp_path)) for each in cluster.members if not each.software.release]
            cluster.start().lead(cluster[0])
            return cluster, disks

        yield start_cluster
        kill_all(made)


def put(member: Daemon) -> bool:
    return isinstance(member.client.outcome("KV/Put", put_request(b"key", b"value")), bytes)


def warnings(member: Daemon) -> list[dict]:
    return [json.loads(line) for line in member.log_text().splitlines() if WARNING in line]


@pytest.mark.parametrize("followers", [pytest.param("quorate", marks=pytest.mark.slow), "etcd"])
def test_a_slow_leader_hands_over(start, reference, followers):
    cluster, disks = start(quorate() if followers == "quorate" else etcd(reference))
    slow, follower = cluster[0], cluster[1]
    slow_id, follower_ids = cluster.id(slow), {f"{cluster.id(each):x}" for each in cluster.members[1:]}
    disks[0].begin("delay", DELAY_MS)

    def has_handed_over() -> bool:
        if put(follower) and follower.client.status().get("leader", 0) not in (0, slow_id):
            # The warning is logged at the end of its turn, which the successor's election can overtake.
            poll(lambda: put(slow), "a later turn of the slow member")
            if warnings(slow):
                return True
            report_retry("an election came before the handover")
            cluster.lead(slow)
        return False

    poll(has_handed_over, slow.log_tail)
    warning = warnings(slow)[0]
    assert warning["level"] == "warn" and warning["member-id"] in follower_ids
    assert {"took", "follower-took", "slow-for"} <= warning.keys()
    # The slow member follows, and the new leader accepts its heartbeat responses, which report the slow disk.
    for _ in range(3):
        poll(lambda: put(slow), "a write through the slow member")
    disks[0].end()
    cluster.settle()


@pytest.mark.slow
def test_leadership_stays_when_all_disks_are_slow(start):
    cluster, disks = start(quorate())
    for each in disks:
        each.begin("delay", DELAY_MS)
    # Twice the time after which a slow leader hands over.
    end = time.monotonic() + 10
    for _ in range(8):
        poll(lambda: put(cluster[0]), "a write")
    while time.monotonic() < end:
        put(cluster[0])
    assert not [warning for each in cluster.members for warning in warnings(each)]
