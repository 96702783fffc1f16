"""Reads of pages that are not in the page cache, and automatic defragmentation."""

import os
import random

import pytest

from harness.client import delete_request, operation, put_request, range_request, txn_request, without_header
from harness.cluster import Cluster
from harness.daemon import etcd, poll, quorate


def page_file(member):
    return member.data_dir / "member" / "snap" / "db"


# Exclusive for its data on disk: a file in memory is always cached.
@pytest.mark.exclusive
def test_uncached_values_are_read_as_etcd_reads_them(daemons, reference):
    ours, theirs = daemons(quorate(), "ours").start(), daemons(etcd(reference), "theirs").start()
    generator = random.Random(1)
    for number in range(400):
        value = generator.randbytes(1_200_000 if number == 200 else generator.randrange(40_000))
        for member in (ours, theirs):
            member.client.put(b"%03d" % number, value)
    mixed = [operation(put=put_request(b"300", b"new", prev_kv=True)), operation(range=range_request(b"295", b"305"))]
    for method, request in [
        ("KV/Range", range_request(b"010")),
        ("KV/Range", range_request(b"200")),
        ("KV/Range", range_request(b"020", b"030")),
        ("KV/Range", range_request(b"040", b"190")),
        ("KV/Txn", txn_request(success=[operation(range=range_request(b"220"))])),
        ("KV/Put", put_request(b"240", b"new", prev_kv=True)),
        ("KV/DeleteRange", delete_request(b"260", b"263", prev_kv=True)),
        ("KV/Txn", txn_request(success=mixed)),
    ]:
        # Mapped pages cannot be evicted, and a member unmaps all of them after its start.
        ours.stop()
        ours.start()
        with open(page_file(ours)) as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        assert without_header(ours.client.call(method, request)) == without_header(theirs.client.call(method, request))


def test_members_defragment_by_themselves_beside_etcd(daemons, reference):
    automatic = quorate(flags=["--auto-defrag-after=1s"])
    cluster = Cluster(daemons, [automatic, automatic, etcd(reference)], reference).start()
    client = cluster[0].connect()
    for number in range(140):
        client.put(b"%03d" % number, bytes([number]) * (1 << 20))
    client.delete(b"000", b"130")
    client.compact(client.put(b"last", b"")["header"]["revision"])
    for member in cluster.members[:2]:
        poll(lambda member=member: "finished automatic defragmentation" in member.log_text(), member.log_tail)
        assert page_file(member).stat().st_size <= 64 << 20
    cluster.settle()
