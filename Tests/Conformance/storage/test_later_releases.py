"""What releases after etcd 3.7 leave behind: higher versions, and snapshots without a v2 store."""

import contextlib
import re
import socket

import pytest

from harness.cluster import Cluster, await_cluster_version
from harness.daemon import free_ports, poll, quorate
from harness.hosts import run
from harness.pages import falsify, page_file
from harness.upstreams import Gate


def replace_in_page_file(member, old, new):
    falsify(page_file(member.data_dir), old, new)
    return page_file(member.data_dir)


def contents(member):
    return {path: path.read_bytes() for path in member.data_dir.rglob("*") if path.is_file()}


@pytest.mark.parametrize("key", [b"clusterVersion", b"storageVersion"])
def test_data_of_an_unknown_release_is_refused_unchanged(daemons, tmp_path, key):
    member = daemons(quorate("3.7"), "member").start()
    await_cluster_version(member)
    member.become(quorate("auto"))
    file = replace_in_page_file(member, key + b"3.7.0", key + b"3.8.0")
    before, reason = contents(member), "at version 3.8, but the maximum supported is 3.7"
    assert reason in run("check", member.data_dir, code=1).stdout
    assert member.spawn().wait_exit() == 1 and reason in member.log_text()
    assert reason in run("snapshot", "restore", file, "--skip-hash-check", "--data-dir", tmp_path / "new", code=1).stderr
    assert [path for path, content in contents(member).items() if before.get(path) != content] == []
    assert not (tmp_path / "new").exists()


class StoreDropper(Gate):
    """Renumbers the field of a snapshot that holds the v2 store, so that the receiver skips it, or hides the store's members."""

    dropped = 0
    keeps_store = False

    def run(self):
        while not self.swallows:
            with contextlib.suppress(ConnectionRefusedError):
                super().run()

    def copy(self, one, other):
        with contextlib.suppress(OSError):
            while part := one.recv(65536):
                old, new = (rb'"members":\{', b'"nothing":{') if self.keeps_store else (rb'\n(?=..\{"Root")', b"\x7a")
                part, count = re.subn(old, new, part, flags=re.DOTALL)
                self.dropped += count
                other.sendall(part)
        with contextlib.suppress(OSError):
            other.shutdown(socket.SHUT_RDWR)


@pytest.mark.variation(but="3.7-False")
@pytest.mark.parametrize(("version", "keeps_store"), [("3.7", False), ("3.7", True), ("3.6", False)])
def test_the_page_file_replaces_the_v2_store_from_3_7_on(daemons, reference, request, version, keeps_store):
    cluster = Cluster(daemons, [quorate(version)] * 3, reference, ["--snapshot-count=10", "--snapshot-catchup-entries=5"])
    leader, other, behind = cluster.start().members
    await_cluster_version(leader)
    if version == "3.7":
        relay = StoreDropper(behind.peer_port)
        relay.keeps_store = keeps_store
        request.addfinalizer(lambda: setattr(relay, "swallows", True))
        cluster.ctl("member", "update", f"{cluster.id(behind):x}", f"--peer-urls={relay.url}")
    behind.flags = []
    cluster.leave_behind(behind, leader, 200)
    assert version == "3.6" or relay.dropped

    # The page file is now ahead of the snapshot by an addition and a removal.
    poll(
        lambda: cluster.tries("member", "add", "new", "--learner", f"--peer-urls=http://127.0.0.1:{free_ports(1)[0]}"),
        "a learner is added",
    )
    cluster.remove(other)
    leader.client.put(b"last", b"v")
    cluster.settle()
    behind.stop()
    for file in behind.data_dir.glob("member/snap/*.snap"):
        file.unlink()
    if version == "3.6":
        assert behind.spawn().wait_exit() == 65
        return

    replace_in_page_file(behind, b'"isLearner":true', b'"isLearner":null')
    assert "but Raft has voters" in run("check", behind.data_dir, code=1).stdout
    replace_in_page_file(behind, b'"isLearner":null', b'"isLearner":true')
    run("check", behind.data_dir)
    for _ in range(2):
        behind.kill()
        assert behind.start().client.get(b"last") == b"v"
    assert b'{"Root"' in next(behind.data_dir.glob("member/snap/*.snap")).read_bytes()
    assert len(cluster.settle().member_lists()) == 3
