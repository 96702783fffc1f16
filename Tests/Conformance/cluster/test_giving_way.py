"""A leader that has lost one follower hands over to the member that reaches both."""

import json

import pytest

from harness.client import put_request
from harness.cluster import Cluster
from harness.daemon import etcd, poll, quorate
from harness.web import metrics

TRANSFERS = "quorate_server_leadership_transfers_total"


@pytest.mark.parametrize("cut_off", ["etcd", pytest.param("quorate", marks=pytest.mark.slow)])
def test_a_follower_that_has_lost_only_its_leader_serves_again(daemons, reference, network, cut_off):
    software = [quorate(), quorate(), etcd(reference) if cut_off == "etcd" else quorate()]
    timing = ["--heartbeat-interval", "100", "--election-timeout", "1000"]
    cluster = Cluster(daemons, software, reference, network=network, timing=timing).start()
    leader, successor, follower = cluster.members
    successor_id = cluster.id(successor)
    cluster.lead(leader)
    network.silence((leader.name, follower.name), (follower.name, leader.name))
    poll(lambda: follower.client.status().get("leader") == successor_id, leader.log_tail)
    poll(lambda: isinstance(follower.client.outcome("KV/Put", put_request(b"key", b"value")), bytes), follower.log_tail)
    assert metrics(leader.client_port)[TRANSFERS][2]['{reason="unreachable-follower"}'] == 1
    lines = poll(lambda: [line for line in leader.log_text().splitlines() if '"unreachable-follower"' in line], leader.log_tail)
    assert {json.loads(line)["member-id"] for line in lines} == {f"{successor_id:x}"}
