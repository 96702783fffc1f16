"""quorate join --standby."""

import re

import pytest

from harness.daemon import poll
from harness.timing import AS_SHIPPED


def await_status(host, pattern):
    def text():
        return host("status", code=None).stdout

    poll(lambda: re.search(pattern, text()), text, 0.2)


def test_a_standby_is_not_the_third_member_and_is_not_promoted(hosts):
    hosts.timing = AS_SHIPPED
    first, standby = hosts.first(), hosts.new()
    token = first.invite()
    first.kill()
    path = first.folder / "member.yaml"
    path.write_text(path.read_text().replace("max-learners: 2", "max-learners: 3"))
    first.start()
    standby.join(token, "--standby")
    path = standby.folder / "member.yaml"
    path.write_text(path.read_text().replace("auto-promote: false", "auto-promote: true\nallow-two-voters: true"))
    standby.start()
    await_status(first, r"standby node2 \d+ s behind")
    second = hosts.joined(first)
    await_status(second, "waiting for a third member")
    third = hosts.joined(first)
    first.await_members(first, second, third, learners=("node2",))


@pytest.mark.variation
def test_a_lone_voter_with_a_standby_can_still_grow(hosts):
    first = hosts.first()
    hosts.joined(first, "--standby")
    second = hosts.new()
    token = first.invite()
    assert "set it to 3 on every member" in second.join(token, "--standby", code=1).stderr
    assert "a quorum needs both voters" in second.join(token).stderr
    second.start()
    first.await_members(first, second, hosts.joined(first), learners=("node2",))


@pytest.mark.variation
def test_a_standby_that_is_down_lags_and_blocks_nothing(hosts):
    hosts.timing = AS_SHIPPED
    voters = hosts.three()
    first = voters[0]
    standby = hosts.joined(first, "--standby")
    await_status(standby, "standby node4 0 s behind")
    standby.kill()
    for host in voters:
        await_status(host, r"standby node4 ([3-9]|\d\d+) s behind")
    done = first("restart", "--cluster")
    assert "the standby node4 does not respond" in done.stdout + done.stderr
    first.await_members(*voters, hosts.joined(first), learners=("node4",))
    first("leave", "node4")
    poll(lambda: "standby" not in first("status").stdout.split("  ")[-1], "the standby leaves the status", 0.2)
    standby("leave", "--force")
    standby.join(first.invite(), "--standby")
    await_status(standby.start(), "standby node4 0 s behind")
