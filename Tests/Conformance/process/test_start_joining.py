"""Members that join under a wrong name or address harm nobody and say what is wrong."""

import pytest

from harness.cluster import Cluster
from harness.daemon import quorate

REFUSED = 1


@pytest.fixture
def pair(daemons, reference):
    return Cluster(daemons, [quorate(), quorate()], reference).start()


def intruder(daemons, pair, name, urls):
    """A member without data whose --initial-cluster names these URLs."""
    member = daemons(quorate(), "intruder", name=name)
    member.initial_cluster = ",".join(f"{each}={url}" for each, url in urls.items())
    member.state = "existing"
    # What it advertises is not checked where a cluster is joined, so it may listen elsewhere.
    return member.spawn()


def test_nobody_takes_the_place_of_a_member_that_runs(daemons, pair):
    """An empty directory, and the name and URLs of one that is there."""
    urls = {each.name: each.peer_url for each in pair.members}
    member = intruder(daemons, pair, "m1", urls)
    assert member.wait_exit() == REFUSED, member.log_tail()
    assert "is already running" in member.log_text() and pair[0].peer_url in member.log_text()
    assert not (member.data_dir / "member" / "wal").exists()
    pair.settle()


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost"])
def test_names_that_are_mixed_up_are_told(daemons, pair, host):
    """The URLs of one member under the name of another, which is down; however they are written."""
    pair[1].stop()
    urls = {"m1": pair[1].peer_url, "m2": pair[0].peer_url}
    member = intruder(daemons, pair, "m1", {name: url.replace("127.0.0.1", host) for name, url in urls.items()})
    assert member.wait_exit() == REFUSED, member.log_tail()
    assert '\\"m2\\"' in member.log_text() and "this one is m1" in member.log_text(), member.log_tail()
    pair[1].start()
    pair.settle()


def test_urls_of_another_cluster_are_refused(daemons, pair):
    member = intruder(daemons, pair, "m3", {"m1": pair[0].peer_url, "m3": "http://127.0.0.1:1"})
    assert member.wait_exit() == REFUSED, member.log_tail()
    assert "no match found for existing member" in member.log_text()
