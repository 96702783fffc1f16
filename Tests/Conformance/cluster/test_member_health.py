"""The leader's view of which members are healthy: in changes of membership, status and metrics."""

import json
import signal

import pytest

from harness import web
from harness.cluster import Cluster
from harness.daemon import etcd, free_ports, poll, quorate
from harness.hosts import run
from harness.protobuf import message
from harness.timing import DEADLINE
from storage.test_repair import command

UNHEALTHY = "etcdserver: unhealthy cluster"
# A paused member counts as silent after twice this time.
SHORTER_TIMEOUT = "--election-timeout=3000"


@pytest.fixture
def found(daemons, reference):
    """A cluster from a word ("eqq" is one of real etcd and two of Quorate), led by its first member."""

    def make(word, *flags):
        softwares = [quorate() if each == "q" else etcd(reference) for each in word]
        return Cluster(daemons, softwares, reference, flags).start()

    return make


def gauge(member, name):
    return web.metrics(member.client_port)[f"quorate_server_{name}"][2][""]


def states(leader):
    """By id. Unlike status and metrics, this is never a second old."""
    return {each["id"]: each["state"] for each in json.loads(web.request(leader.peer_port, "/members/health").text)["members"]}


def await_healthy(count, *members):
    for member in members:
        poll(
            lambda member=member: gauge(member, "voters_healthy") == count,
            f"{member.name} reports {count} healthy voters",
            0.1,
        )


def add(*words):
    return ["member", "add", "new", f"--peer-urls=http://127.0.0.1:{free_ports(1)[0]}", *words]


def test_a_silent_member_is_not_healthy(found):
    cluster = found("qqq", SHORTER_TIMEOUT)
    leader, follower, silent = cluster.members
    ids = [f"{cluster.id(each):x}" for each in cluster.members]
    await_healthy(3, leader, follower)
    assert "3 of 3 members up, no alarms, 3 of 3 voters healthy, 1 more may fail" in command("status", follower.client_url)
    silent.process.send_signal(signal.SIGSTOP)
    await_healthy(2, leader, follower)
    for member in (leader, follower):
        assert "2 of 3 members up, no alarms, 2 of 3 voters healthy (m3 silent), 0 more may fail" in command(
            "status", member.client_url
        )
        assert UNHEALTHY in cluster.ctl(*add(), member=member, fails=True)
        for id in ids[:2]:
            assert UNHEALTHY in cluster.ctl("member", "remove", id, member=member, fails=True)
    assert states(leader) == dict(zip(ids, ["healthy", "healthy", "silent"], strict=True))
    assert web.request(follower.peer_port, "/members/health").status == 503
    silent.process.send_signal(signal.SIGCONT)
    await_healthy(3, leader, follower)
    poll(
        lambda: not any(web.metrics(follower.client_port)["quorate_server_member_unhealthy"][2].values()),
        "no member is reported as unhealthy",
    )
    silent.kill()
    await_healthy(2, follower)
    cluster.ctl("member", "remove", ids[2], member=follower)


@pytest.mark.variation
def test_under_etcd_a_follower_estimates_health_from_its_connections(found):
    cluster = found("eqq")
    _, follower, silent = cluster.members
    id = f"{cluster.id(silent):x}"
    await_healthy(3, follower)
    silent.process.send_signal(signal.SIGSTOP)
    await_healthy(2, follower)
    assert UNHEALTHY in cluster.ctl(*add(), member=follower, fails=True)
    cluster.ctl("member", "remove", id, member=follower)


def test_wait_does_not_count_a_learner_as_a_member(found):
    cluster = found("qqq")
    learner = cluster.add(quorate(), learner=True)
    poll(lambda: cluster.is_serving(learner) and gauge(learner, "ready") == 1, "the learner runs")

    def wait(count, timeout, code):
        return run(
            "ctl", "--endpoints", cluster[0].endpoint, "wait", "--healthy", "--members", count, "--timeout", timeout, code=code
        )

    wait(3, f"{DEADLINE}s", 0)
    poll(lambda: f"{learner.name} is still a learner" in wait(4, "300ms", 1).stderr, "the reason is known in time")
    poll(lambda: cluster.tries("member", "promote", f"{cluster.id(learner):x}"), "the learner is promoted", 0.2)
    wait(4, f"{DEADLINE}s", 0)


@pytest.mark.variation
def test_a_promotion_needs_a_healthy_learner_and_a_healthy_quorum(found):
    cluster = found("qqq", SHORTER_TIMEOUT)
    leader, follower, accused = cluster.members
    await_healthy(3, leader)
    learner = cluster.add(quorate(), learner=True)
    poll(lambda: cluster.is_serving(learner) and gauge(learner, "ready") == 1, "the learner runs")
    id = f"{cluster.id(learner):x}"
    promote = ["member", "promote", id]
    learner.process.send_signal(signal.SIGSTOP)
    poll(lambda: states(leader)[id] == "silent", "the learner is silent", 0.2)
    assert "in sync with leader" in cluster.ctl(*promote, member=follower, fails=True)
    learner.process.send_signal(signal.SIGCONT)
    poll(lambda: states(leader)[id] == "healthy", "the learner is back", 0.2)
    alarms = [((2, cluster.id(each)), (3, 2)) for each in (follower, accused)]
    for alarm in alarms:
        leader.client.call("Maintenance/Alarm", message((1, 1), *alarm))
    assert UNHEALTHY in cluster.ctl(*promote, member=follower, fails=True)
    leader.client.call("Maintenance/Alarm", message((1, 2), *alarms[0]))
    cluster.ctl(*promote, member=leader)


def test_the_checks_can_be_turned_off(found):
    cluster = found("qqq", "--strict-reconfig-check=false")
    cluster[2].kill()
    await_healthy(2, cluster[1])
    cluster.ctl(*add("--learner"), member=cluster[1])


def test_a_stopping_member_is_not_healthy(found):
    cluster = found("qqq")
    leader, _, stopping = cluster.members
    await_healthy(3, leader)
    # A download that nobody reads keeps the member in its shutdown for some seconds.
    for _ in range(20):
        leader.client.put(b"large", b"x" * 1_000_000)
    with stopping.connect() as client:
        download = client._channel.unary_stream("/etcdserverpb.Maintenance/Snapshot")(b"", timeout=DEADLINE)
        next(download)
        stopping.process.send_signal(signal.SIGTERM)
        poll(lambda: "stopping" in states(leader).values(), "the leader knows of the stop")
        assert UNHEALTHY in cluster.ctl(*add(), member=leader, fails=True)
