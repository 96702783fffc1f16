"""Costs beside etcd's, for seeded mixes of values and deletions: the file after `defrag`, the bytes read, and the watchers."""

import contextlib
import dataclasses
import itertools
import os
import random
import shutil
import subprocess
import time

import grpc
import pytest

from harness.client import RANGE, Client, decode, operation, put_request, range_request
from harness.daemon import etcd, poll, quorate
from harness.measuring import mib_read_by
from harness.mounts import in_mount_namespace, private_tmpfs
from harness.protobuf import message
from harness.releases import ROOT
from harness.trio import Proxy

MIB = 1 << 20
SEEDS = [*range(3), *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(3, 24))]
#: The client's window does not grow, so the server soon has to wait for it.
SMALL_WINDOW = [("grpc.http2.bdp_probe", 0)]


@dataclasses.dataclass
class Workload:
    """Three periods, each with its own mix of value sizes. The keys under /junk/ are to be deleted."""

    seed: int
    mebibytes: int = 18

    def values(self):
        chance, numbers = random.Random(self.seed), itertools.count()
        share = chance.uniform(0.3, 0.85)
        for _ in range(3):
            sizes = chance.sample([400, 1300, 2100, 4200, 20_000, 70_000, 900_000], chance.randint(1, 3))
            period, left = chance.choice([0, 3, 10, 100]), self.mebibytes * MIB // 3
            while left > 0:
                number, (size,) = next(numbers), chance.choices(sizes, [size**-0.7 for size in sizes])
                is_junk = (number % period / period if period else chance.random()) < share
                left -= size
                yield b"/%s/%08x%d" % (b"junk" if is_junk else b"keep", chance.getrandbits(32), number), chance.randbytes(size)

    def write(self, client):
        client.grant(3600, 77)
        batch = []
        for key, value in self.values():
            batch.append(operation(put=put_request(key, value, lease=77 * key.endswith(b"7"))))
            if len(batch) == 100 or sum(map(len, batch)) > 400_000:
                client.txn(success=batch)
                batch = []
        client.txn(success=batch)


def clean_up(client):
    client.delete(b"/junk/", b"/junk0")
    client.compact([client.put(b"/tick", b"") for _ in range(3)][-1]["header"]["revision"])


def defragmented_size(member):
    member.client.call("Maintenance/Defragment", b"")
    return member.client.status()["db_size"]


@pytest.mark.parametrize("seed", SEEDS)
def test_defragmentation_leaves_about_what_etcd_does(daemons, reference, seed):
    ours, theirs = daemons(quorate(), "ours").start(), daemons(etcd(reference), "theirs").start()
    for member in ours, theirs:
        Workload(seed).write(member.client)
        clean_up(member.client)
    size = defragmented_size(ours)
    assert size <= 1.2 * defragmented_size(theirs) + MIB / 4
    assert (ours.data_dir / "member/snap/db").stat().st_size <= size + 17 * MIB


@pytest.mark.parametrize("seed", [0, *SEEDS[3:9]])
def test_etcd_opens_what_a_killed_defragmentation_leaves(daemons, reference, seed):
    member, chance = daemons(quorate(), "m", flags=["--snapshot-count=10"]).start(), random.Random(seed)
    Workload(seed).write(member.client)
    clean_up(member.client)
    member.client.put(b"/tick", b"")
    expected = member.client.hash_kv()
    for _ in range(3):
        call = member.client.start("Maintenance/Defragment", b"")
        time.sleep(chance.uniform(0, 0.02))
        member.kill()
        call.exception()
        assert member.become(etcd(reference)).start().client.hash_kv() == expected
        member.become(quorate()).start()
    defragmented_size(member)
    assert member.become(etcd(reference)).start().client.hash_kv() == expected


@pytest.mark.slow
@pytest.mark.timeout(3600)  # It may have to build the simulator first.
def test_etcd_opens_what_simulated_power_cuts_leave(daemons, reference, tmp_path):
    (exported := tmp_path / "exported").mkdir()
    simulation = ["make", "-C", ROOT, "unit", "FILTER=DefragmentationCrashTests", "LONG_TESTS=1"]
    subprocess.run(simulation, env=os.environ | {"EXPORTED_PAGE_FILES": str(exported)}, check=True)
    assert len(files := sorted(exported.iterdir())) == 100
    for file in files:
        name, revision, expected = file.name.split("-")
        member = daemons(etcd(reference), name)
        restore = [reference.etcdutl, "snapshot", "restore", file, "--skip-hash-check", "--data-dir", member.data_dir]
        subprocess.run(restore, check=True)
        assert member.start().client.hash_kv(int(revision))[0] == int(expected), name
        member.kill()
        shutil.rmtree(member.data_dir)


@pytest.mark.parametrize("seed", [0, *SEEDS[3:9]])
@pytest.mark.parametrize("server", ["etcd", "member", "proxy"])
def test_a_watcher_that_lags_survives_the_clean_up(daemons, reference, tmp_path, server, seed):
    member = daemons(etcd(reference) if server == "etcd" else quorate(), "m").start()
    workload = Workload(seed, mebibytes=6)
    with contextlib.ExitStack() as stack:
        front = member
        if server == "proxy":
            front = Proxy(tmp_path / "proxy", [member.client_url]).start()
            stack.callback(front.kill)
        client = stack.enter_context(Client(front.endpoint, options=SMALL_WINDOW))
        responses = stack.enter_context(client.watch(b"/", b"0"))
        assert next(responses)["created"]
        workload.write(member.client)
        clean_up(member.client)
        left = 3 + sum(2 if key.startswith(b"/junk/") else 1 for key, _ in workload.values())
        while left:
            response = next(responses)
            assert not response.get("canceled"), f"{left} events are missing"
            left -= len(response["events"])


# Exclusive for its data on disk: a file in memory is always cached.
@pytest.mark.exclusive
@pytest.mark.parametrize("seed", [1, *SEEDS[3:6]])
def test_a_range_reads_only_what_its_response_needs(daemons, reference, seed):
    ours, theirs = daemons(quorate(), "ours", flags=["--snapshot-count=10"]).start(), daemons(etcd(reference), "theirs").start()
    for member in ours, theirs:
        Workload(seed).write(member.client)
        for number in range(5):
            member.client.put(b"/new/%d" % number, b"v")
    keys, page = range_request(b"/", b"0", keys_only=True), range_request(b"/", b"0", limit=3)
    requests = {
        "keys": keys,
        "keys, descending": keys + message((5, 2)),
        "count": range_request(b"/", b"0", count_only=True),
        "ascending page": page + message((5, 1)),
        "descending page": page + message((5, 2)),
        "last created": page + message((5, 2), (6, 2)),
        "last modified": page + message((5, 2), (6, 3)),
        "modified since": range_request(b"/", b"0") + message((10, ours.client.revision() - 2)),
    }
    for name, request in requests.items():
        expected = theirs.client.call("KV/Range", request)

        def ask(member, request=request, expected=expected):
            assert decode(member.client.call("KV/Range", request), RANGE).get("kvs") == decode(expected, RANGE).get("kvs")

        assert mib_read_by(ask, ours) <= len(expected) / MIB + 1, name


@pytest.mark.exclusive
def test_a_cold_list_on_overlayfs_does_not_fault_page_by_page(daemons):
    member = daemons(quorate(), "m", flags=["--snapshot-count=10"]).start()
    for number in range(1000):
        member.client.put(b"k%03d" % (number * 7 % 1000), bytes(3000))
    folder, data = member.folder, member.data_dir
    layers = f"lowerdir={folder}/lower,upperdir={data},workdir={folder}/work"
    prefix = in_mount_namespace(f"mkdir -p {folder}/lower {folder}/work && mount -t overlay -o {layers} none {data}")

    def major_faults():
        with open(f"/proc/{member.process.pid}/stat") as file:
            return int(file.read().rsplit(")", 1)[1].split()[9])

    def list_all(member):
        before = major_faults()
        assert len(member.client.range(b"k", b"l")["kvs"]) == 1000
        assert major_faults() - before < 200

    assert mib_read_by(list_all, member, ["env", "-u", "INVOCATION_ID", *prefix]) > 1


def test_a_defragmentation_names_the_snapshot_in_its_way_and_finishes_later(daemons):
    member = daemons(quorate(), "m").start()
    Workload(0).write(member.client)
    with grpc.insecure_channel(member.endpoint, [*SMALL_WINDOW, ("grpc.enable_http_proxy", 0)]) as channel:
        snapshot = channel.unary_stream("/etcdserverpb.Maintenance/Snapshot")(b"")
        next(snapshot)
        clean_up(member.client)
        before = member.client.status()["db_size"]
        assert "a snapshot" in str(member.client.outcome("Maintenance/Defragment", b"", timeout=5))
    poll(lambda: member.client.status()["db_size"] < 0.7 * before, member.log_tail)


def test_a_defragmentation_works_on_a_nearly_full_disk(daemons, tmp_path):
    with private_tmpfs(tmp_path / "small", 256) as disk:
        member = daemons(quorate(), "m")
        member.data_dir = disk / "data"
        Workload(0, mebibytes=28).write(member.start().client)
        clean_up(member.client)
        before = member.client.status()["db_size"]
        with open(disk / "filler", "wb", buffering=0) as filler:
            with pytest.raises(OSError, match="No space"):
                filler.writelines(itertools.repeat(bytes(MIB)))
            filler.truncate(filler.tell() - 4 * MIB)
        assert defragmented_size(member) < 0.7 * before
        member.stop()
