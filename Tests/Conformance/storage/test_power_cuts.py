"""Power cuts under a real file system."""

import concurrent.futures
import contextlib
import os
import shutil
import subprocess

import grpc
import pytest

from harness.client import ALL_KEYS
from harness.cluster import Cluster
from harness.daemon import poll, quorate
from harness.hosts import run, writing
from harness.power import volume
from harness.timing import DEADLINE, QUICK

pytestmark = pytest.mark.slow
CORRUPT, DISK = 65, 74


@pytest.fixture(params=["ext4", "xfs"])
def disk(request, hosts, tmp_path):
    """It holds the directories of the first three hosts."""
    with volume(tmp_path / "disk", request.param) as made:
        for name in ("host1", "host2", "host3"):
            (made.path / name).mkdir()
            (hosts.folder / name).symlink_to(made.path / name)
        yield made


def flush(disk):
    subprocess.run(["sync", "--file-system", disk.path], check=True)


def cut_and_reboot(disk, members):
    disk.cut_power()
    for member in members:
        member.kill()
    disk.reboot()


def test_a_cluster_under_load_loses_no_acknowledged_write(hosts, disk):
    members = hosts.three()
    flush(disk)
    with writing(hosts.proxy(members[0])) as writes:
        for _ in range(5):
            cut_and_reboot(disk, members)
            for member in members:
                member.spawn()
            members[0].await_health(3)
            writes.await_more()
    assert not list(disk.path.rglob("*.damaged*"))


@contextlib.contextmanager
def putting(member, size, acknowledged):
    """Eight clients write new keys until their member fails."""

    def write():
        with member.connect() as client, contextlib.suppress(grpc.RpcError):
            while True:
                client.put(key := os.urandom(8).hex().encode(), b"v" * size)
                acknowledged.append(key)

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        for _ in range(8):
            pool.submit(write)
        yield


@pytest.mark.parametrize("size", [256, 4096, 65_536])
def test_a_cluster_starts_by_itself_after_each_cut(daemons, reference, disk, size):
    """With -s, it prints how often a member abstained. CUTS sets their number."""
    cluster = Cluster(daemons, [quorate()] * 3, reference, flags=["--auto-compaction-retention=1s"], timing=QUICK)
    for member in cluster.members:
        member.data_dir = disk.path / member.name
    cluster.start()
    cuts = int(os.environ.get("CUTS", "5"))
    for _ in range(cuts):
        keys = []
        with putting(cluster.leader(), size, keys):
            poll(lambda keys=keys: len(keys) > 200, "writes succeed")
            cut_and_reboot(disk, cluster.members)
        assert cluster.start()[0].client.range(*ALL_KEYS, count_only=True)["count"] >= len(keys)
        assert all(cluster[0].client.get(key) for key in keys[-16:])
        cluster[0].client.delete(*ALL_KEYS)
    print(f"{sum(member.log_text().count('does not vote') for member in cluster.members)} of {3 * cuts} members abstained")


@pytest.mark.parametrize("syncs", [True, False])
def test_only_the_control_without_syncs_loses_a_write(daemons, disk, syncs):
    member = daemons(quorate(), "alone")
    member.data_dir = disk.path / "alone"
    member.start().stop()
    member.flags = ["--backend-batch-interval=1h", f"--unsafe-no-fsync={not syncs}"]
    member.start().client.put(b"k", b"v")
    cut_and_reboot(disk, [member])
    assert (member.start().client.get(b"k") == b"v") == syncs


def test_a_file_system_that_has_shut_down_is_retried(daemons, disk):
    member = daemons(quorate(), "alone")
    member.data_dir = disk.path / "alone"
    member.start().client.put(b"k", b"v")
    disk.cut_power()
    member.kill()
    assert member.spawn().wait_exit() == DISK
    disk.reboot()
    assert member.start().client.get(b"k") == b"v"


def test_what_leave_reports_is_durable(hosts, disk):
    host = hosts.first()
    host.kill()
    flush(disk)
    host("leave", "--force")
    reported = sorted(os.listdir(host.folder))
    cut_and_reboot(disk, [])
    assert sorted(os.listdir(host.folder)) == reported


def test_the_way_back_after_a_power_cut_without_syncs(hosts, disk, tmp_path):
    members = hosts.three()
    for member in members:
        member.kill()
        member.configure("unsafe-no-fsync: true")
        member.start()
    flush(disk)
    members[0].ctl("put", "k", "v")
    for member in members:
        poll(lambda member=member: member.value() == "v", "the write is applied")
        # This commits the page file.
        member.ctl("snapshot", "save", tmp_path / member.name)
    cut_and_reboot(disk, members)
    for member in members:
        assert member.spawn().wait(DEADLINE) == CORRUPT and "restore all of them from one page file" in member.log_text()
    source = shutil.copy(members[0].folder / "member/member/snap/db", tmp_path)
    urls = {member.name: f"https://{member.address}:{member.peer_port}" for member in members}
    for member in members:
        (member.folder / "member/member").rename(member.folder / "before-restore")
        flags = ["--name", member.name, "--initial-advertise-peer-urls", urls[member.name]]
        flags += ["--initial-cluster", ",".join(map("=".join, urls.items()))]
        run("snapshot", "restore", source, "--skip-hash-check", "--data-dir", member.folder / "member", *flags)
    for member in members:
        member.spawn()
    members[0].await_health(3)
    assert members[2].value() == "v"
