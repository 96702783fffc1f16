"""An arm64 member, an amd64 member and etcd in one cluster: see `make test-arm64`."""

import itertools
import subprocess

import pytest

from harness import releases
from harness.cluster import Cluster
from harness.contents import read_contents, write_history
from harness.daemon import Software, etcd, quorate

ARCHITECTURES = ["arm64", "amd64", "etcd"]


@pytest.fixture
def softwares(reference):
    amd64 = Software("amd64", [releases.ROOT / ".build/release/quorate", "member"], quorate().own_flags)
    for name, software in [("arm64", quorate()), ("amd64", amd64)]:
        assert f"linux/{name}" in subprocess.check_output([*software.command, "--version"], text=True)
    return dict(zip(ARCHITECTURES, [quorate(), amd64, etcd(reference)], strict=True))


@pytest.mark.parametrize("sender, receiver", list(itertools.permutations(ARCHITECTURES, 2)))
def test_all_hashes_are_equal_after_a_snapshot(daemons, reference, softwares, sender, receiver):
    flags = ["--snapshot-count", "500", "--experimental-snapshot-catchup-entries", "100"]
    cluster = Cluster(daemons, softwares.values(), reference, flags).start()
    leader, behind = (cluster[ARCHITECTURES.index(name)] for name in (sender, receiver))
    write_history(leader.client, 1, 300, [leader.client.grant(3_600)])
    leader.client.compact(leader.client.revision() - 100)
    cluster.leave_behind(behind, leader)
    write_history(behind.client, 2, 100)
    cluster.settle()
    first, *others = (read_contents(member.client) for member in cluster.members)
    for other in others:
        first.assert_equal(other)


def test_a_data_directory_moves_between_architectures(daemons, softwares):
    """Each start follows a kill, so that it checks the checksums in the other's WAL."""
    member = daemons(softwares["arm64"], "member").start()
    for seed, name in enumerate(["amd64", "arm64", "etcd", "arm64"]):
        write_history(member.client, seed, 300)
        contents = read_contents(member.client)
        member.kill()
        contents.assert_equal(read_contents(member.become(softwares[name]).start().client))


def test_checksums_use_the_processors_instructions(daemons, tmp_path):
    """QEMU logs each instruction before it first runs it."""
    log = tmp_path / "instructions"
    member = daemons(quorate(), "member", environment={"QEMU_LOG": "in_asm", "QEMU_LOG_FILENAME": str(log)}).start()
    member.client.put(b"key", b"value" * 10)
    member.stop()
    uses_them = "crc32cx" in log.read_text()
    assert uses_them
