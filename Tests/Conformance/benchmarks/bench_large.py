"""A large database, compared with etcd 3.5: start, memory, catch-up of a new member and defragmentation.

Tests/Conformance/run large [MEGABYTES ...]     (also: make bench-large MEGABYTES="819 8192")

One data directory is filled until its page file has the given size in MiB, and both programs run on it in turn. The page cache
is warm for both: the page file is read once before each measurement. Not a test: it needs a quiet machine, memory for twice the
size, and free space in $TMPDIR for three times the size.
"""

import collections
import itertools
import os
import pathlib
import random
import shutil
import subprocess
import sys
import time
from collections.abc import Callable

from bench_cluster import SMALL_PUTS, TIMING
from bench_members import RELEASE, restart

from harness.client import delete_request, operation, put_request, range_request, txn_request
from harness.cluster import Cluster, write
from harness.daemon import Daemon, Software, etcd, poll, quorate
from harness.workspace import workspace

MIB = 1 << 20
PATIENCE_SECONDS = 900
# With values of 1 to 5 KiB, a transaction stays below the default request limit of 1.5 MiB.
KEYS_PER_TXN, VALUE_BYTES = 400, (1 << 10, 5 << 10)
TXNS_IN_FLIGHT = 4
# Consecutive revisions go to consecutive namespaces, so deleting every second namespace affects the whole file.
NAMESPACES = 256
# Frequent snapshots keep the WAL short, and make a new member catch up from a snapshot.
FLAGS = ["--snapshot-count", "500", "--max-txn-ops", str(KEYS_PER_TXN), "--quota-backend-bytes", str(64 << 30)]

Figures = dict[str, float]


def prefix(namespace: int) -> bytes:
    return b"/registry/pods/namespace-%03d/" % namespace


def page_file(member: Daemon) -> pathlib.Path:
    return member.data_dir / "member" / "snap" / "db"


def warm(member: Daemon) -> None:
    """Leaves the page file in the page cache, and the disk with nothing to write."""
    os.sync()
    with open(page_file(member), "rb", buffering=0) as file:
        buffer = bytearray(MIB)
        while file.readinto(buffer):
            pass


def fill(member: Daemon, megabytes: int) -> list[bytes]:
    """Returns the keys."""
    written: list[bytes] = []
    generator = random.Random(0)
    noise = generator.randbytes(MIB)

    def put(number: int) -> bytes:
        start = generator.randrange(MIB - VALUE_BYTES[1])
        key = prefix(number % NAMESPACES) + b"pod-%08x-%d" % (generator.getrandbits(32), number)
        written.append(key)
        return operation(put=put_request(key, noise[start : start + generator.randint(*VALUE_BYTES)]))

    pending = collections.deque()
    for keys in itertools.count(0, KEYS_PER_TXN):
        if member.client.status()["db_size"] >= megabytes * MIB:
            break
        request = txn_request(success=[put(keys + at) for at in range(KEYS_PER_TXN)])
        pending.append(member.client.start("KV/Txn", request, PATIENCE_SECONDS))
        if len(pending) == TXNS_IN_FLIGHT:
            pending.popleft().result()
    for future in pending:
        future.result()
    # Pushes the large entries out of the log that a start reads.
    write(member, SMALL_PUTS)
    return written


def measure_start(cluster: Cluster, software: Software) -> Figures:
    """The measured start follows a stop of the same program, as it does in production."""
    member = cluster[0].become(software).start(PATIENCE_SECONDS)
    member.stop()
    warm(member)
    figures = restart(cluster)
    return {"start to first linearizable read, s": figures["seconds"], "anonymous memory after start, MiB": figures["own MiB"]}


def measure_catch_up(cluster: Cluster, software: Software) -> Figures:
    """The new member is a learner, so that the only voter keeps its quorum."""
    warm(cluster[0])
    request = range_request(b"k0", serializable=True, revision=cluster[0].client.revision())
    new = cluster.add(software, learner=True)
    began = time.monotonic()

    def serves() -> bool:
        assert new.process.poll() is None, new.log_tail()
        return isinstance(new.client.outcome("KV/Range", request, timeout=1), bytes)

    poll(serves, "the new member serves", seconds=PATIENCE_SECONDS)
    seconds = time.monotonic() - began
    assert "received and saved database snapshot" in new.log_text(), "the new member caught up from the log"
    cluster.remove(new)
    new.kill()
    shutil.rmtree(new.data_dir)
    return {"new member serves, s": seconds}


def measure_copy(member: Daemon, target: pathlib.Path) -> float:
    """Seconds for a durable copy of the page file, which a new member has to make too."""
    warm(member)
    began = time.monotonic()
    subprocess.run(["dd", f"if={page_file(member)}", f"of={target}", "bs=4M", "conv=fsync", "status=none"], check=True)
    seconds = time.monotonic() - began
    target.unlink()
    return seconds


def delete_half(member: Daemon) -> None:
    for namespace in range(0, NAMESPACES, 2):
        member.client.call("KV/DeleteRange", delete_request(prefix(namespace), prefix(namespace + 1)), PATIENCE_SECONDS)
    # A compaction keeps the tombstones of its own revision.
    revision = member.client.put(b"k0", b"")["header"]["revision"]
    with member.connect(PATIENCE_SECONDS) as client:
        client.compact(revision)


def measure_defragmentation(member: Daemon) -> Figures:
    member.start(PATIENCE_SECONDS)
    warm(member)
    before, began = page_file(member).stat().st_size, time.monotonic()
    member.client.call("Maintenance/Defragment", b"", PATIENCE_SECONDS)
    seconds, after = time.monotonic() - began, page_file(member).stat().st_size
    member.kill()
    return {"defragmentation, s": seconds, "file before it, MiB": before / MIB, "file after it, MiB": after / MIB}


def report(ours: Figures, theirs: Figures) -> None:
    for name in ours:
        print(f"  {name:38} {ours[name]:10.2f} {theirs[name]:12.2f} {ours[name] / theirs[name]:7.2f}", flush=True)


def compare(megabytes: int, folder: pathlib.Path, make: Callable[..., Daemon]) -> None:
    ours, theirs = quorate(), etcd(RELEASE)
    cluster = Cluster(make, [ours], RELEASE, FLAGS, timing=TIMING).start()
    member, began = cluster[0], time.monotonic()
    keys = len(fill(member, megabytes))
    size = member.client.status()["db_size"] / MIB
    print(f"{size:.0f} MiB, {keys:,} keys, filled in {time.monotonic() - began:.0f} s; the page cache is warm for both")
    print(f"  {'':38} {ours.name:>10} {theirs.name:>12} {'ratio':>7}", flush=True)
    report(*(measure_start(cluster, each) | measure_catch_up(cluster, each) for each in (ours, theirs)))
    print(f"  dd copies the page file in {measure_copy(member, folder / 'dd'):.2f} s", flush=True)

    delete_half(member.become(ours).start(PATIENCE_SECONDS))
    member.stop()
    copy = shutil.copytree(member.data_dir, folder / "copy")
    first = measure_defragmentation(member)
    shutil.rmtree(member.data_dir)
    copy.rename(member.data_dir)
    report(first, measure_defragmentation(member.become(theirs)))


def main(arguments: list[str]) -> None:
    if not all(each.isdecimal() and int(each) > 0 for each in arguments):
        sys.exit(__doc__)
    for megabytes in map(int, arguments or ["819", "8192"]):
        with workspace(3 * megabytes) as (folder, make):
            compare(megabytes, folder, make)


if __name__ == "__main__":
    main(sys.argv[1:])
