"""etcd writes its page file with the kernel's page size, which on arm64 may be 16 or 64 KiB. Every host must open them all."""

import random
import struct
import subprocess

import pytest

from harness.cluster import Cluster
from harness.contents import read_contents, write_history
from harness.daemon import clean_environment, etcd, quorate
from harness.timing import DEADLINE

pytestmark = pytest.mark.parametrize("size", [16_384, 65_536])


def create_page_file(member, size):
    """An empty database, whose page size etcd then keeps."""
    pages = []
    for number in range(2):
        # Magic, version, page size, flags, root page, sequence, free list page, page count, transaction.
        meta = struct.pack("<4I5Q", 0xED0CDAED, 2, size, 0, 3, 0, 2, 4, number)
        checksum = 0xCBF29CE484222325
        for byte in meta:
            checksum = (checksum ^ byte) * 0x100000001B3 % (1 << 64)
        pages.append(struct.pack("<QHHI", number, 4, 0, 0) + meta + struct.pack("<Q", checksum))
    pages += [struct.pack("<QHHI", 2, 16, 0, 0), struct.pack("<QHHI", 3, 2, 0, 0)]
    (member.data_dir / "member/snap").mkdir(parents=True)
    (member.data_dir / "member/snap/db").write_bytes(b"".join(page.ljust(size, b"\0") for page in pages))


def page_size(member):
    return struct.unpack_from("<I", (member.data_dir / "member/snap/db").read_bytes(), 24)[0]


def fill(client, seed):
    """Leaves with a thousand entries, and values around each page size."""
    generator = random.Random(seed)
    write_history(client, seed, 1_500, [client.grant(3_600)])
    for length in (4_096, 16_384, 65_536, 131_072, 1_000_000):
        for less in (0, 40, 80):
            client.put(b"large", generator.randbytes(length - less))
    client.delete(b"large")
    client.compact(client.revision() - 500)


def run(*command):
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=DEADLINE, env=clean_environment())
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.variation(but="65536")
def test_etcd_and_quorate_take_turns_on_one_file(daemons, reference, tmp_path, size):
    member = daemons(etcd(reference), "member")
    create_page_file(member, size)
    fill(member.start().client, 1)
    contents = read_contents(member.client)

    member.become(quorate()).start()
    contents.assert_equal(read_contents(member.client))
    fill(member.client, 2)
    member.client.call("Maintenance/Defragment", b"")
    fill(member.client, 3)
    contents = read_contents(member.client)
    snapshot = tmp_path / "snapshot.db"
    member.client.snapshot(snapshot)

    member.become(etcd(reference)).start()
    contents.assert_equal(read_contents(member.client))
    assert page_size(member) == size

    utl = [quorate().command[0], "utl"]
    assert run(*utl, "snapshot", "status", snapshot) == run(reference.etcdutl, "snapshot", "status", snapshot)
    restored = daemons(quorate(), "restored")
    identity = [f"--initial-cluster=default={restored.peer_url}", f"--initial-advertise-peer-urls={restored.peer_url}"]
    run(*utl, "snapshot", "restore", snapshot, "--data-dir", restored.data_dir, *identity)
    assert restored.start().client.hash_kv() == member.client.hash_kv()


@pytest.mark.variation
def test_a_snapshot_replaces_a_file_with_other_pages(daemons, reference, size):
    flags = ["--snapshot-count", "500", "--experimental-snapshot-catchup-entries", "100"]
    cluster = Cluster(daemons, [etcd(reference), quorate(), etcd(reference)], reference, flags)
    create_page_file(cluster[0], size)
    cluster.start()
    for leader, behind in [(0, 1), (1, 2)]:
        assert page_size(cluster[behind]) != size
        cluster.leave_behind(cluster[behind], cluster[leader])
        assert page_size(cluster[behind]) == size
