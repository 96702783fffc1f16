"""Learners with --auto-promote request their own promotion."""

import json
import subprocess
from collections.abc import Callable

from harness import web
from harness.cluster import Cluster
from harness.daemon import Daemon, clean_environment, etcd, poll, quorate
from harness.releases import Release
from harness.timing import DEADLINE


def voters(member: Daemon) -> list[str]:
    members = json.loads(web.request(member.peer_port, "/members").text)
    return sorted(each.get("name", "") for each in members if not each.get("isLearner"))


def status(member: Daemon) -> str:
    command = [quorate().command[0], "status", member.client_url]
    return subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE, env=clean_environment(), check=False).stdout


def await_status(member: Daemon, text: str) -> None:
    poll(lambda: text in status(member), lambda: f"{text!r} in {status(member)!r}", 0.2)


def add_learner(cluster: Cluster, *flags: str) -> Daemon:
    """Through the first member alone, because learners refuse the request."""
    learners = cluster.members[1:]
    del cluster.members[1:]
    member = cluster._member(quorate(flags=["--auto-promote", *flags]))
    cluster.members[1:1] = learners
    cluster.ctl("member", "add", member.name, "--learner", f"--peer-urls={member.peer_url}", member=cluster[0])
    member.initial_cluster = ",".join(f"{each.name}={each.peer_url}" for each in cluster.members)
    member.state = "existing"
    return member.spawn()


def test_the_second_member_waits_for_a_third(daemons: Callable[..., Daemon], reference: Release) -> None:
    cluster = Cluster(daemons, [quorate()], reference, ["--max-learners", "2"]).start()
    cluster.ctl("user", "add", "root:secret")
    cluster.ctl("user", "grant-role", "root", "root")
    cluster.ctl("auth", "enable")
    cluster.words = ["--user", "root:secret"]
    second = add_learner(cluster)
    await_status(second, "promotion pending: waiting for a third member")
    assert voters(cluster[0]) == ["m1"]
    assert web.request(cluster[0].peer_port, "/members/auto-promote?allow-two-voters", method="POST").status == 403
    add_learner(cluster)
    poll(lambda: voters(cluster[0]) == ["m1", "m2", "m3"], "both learners are promoted", 0.2)
    poll(lambda: "pending" not in status(second), "nothing is pending", 0.2)


def test_under_etcd_the_operator_promotes(daemons: Callable[..., Daemon], reference: Release) -> None:
    cluster = Cluster(daemons, [etcd(reference)], reference).start()
    learner = add_learner(cluster, "--allow-two-voters")
    await_status(learner, "promotion pending: the leader does not support auto-promote")
    learner_id = f"{cluster.id(learner):x}"
    poll(lambda: f"etcdctl member promote {learner_id}" in learner.log_text(), learner.log_tail)
    assert voters(cluster[0]) == ["m1"]
    poll(lambda: cluster.tries("member", "promote", learner_id, member=cluster[0]), "the promotion succeeds", 0.2)
    poll(lambda: "pending" not in status(learner), "nothing is pending", 0.2)
