"""Three members on throttled disks, with a scattered database of four times their memory, compared with etcd 3.5.

Tests/Conformance/run volume [MEGABYTES [NODES [quorate|etcd]]]

The Kubernetes load runs alone, through a compaction, and through the restart of a follower. Not a test: it needs root, a quiet
machine, and $TMPDIR on a block device.
"""

import contextlib
import json
import os
import pathlib
import random
import signal
import sys
import time
from collections.abc import Callable, Iterator

from bench_cluster import TIMING
from bench_cold import evict, memory_cgroup, timed
from bench_kubernetes import WRITES
from bench_large import MIB, PATIENCE_SECONDS
from bench_members import RELEASE

from harness import web
from harness.client import operation, put_request, range_request, txn_request
from harness.cluster import Cluster, write
from harness.daemon import Daemon, Software, etcd, poll, quorate
from harness.measuring import Benchmark, own_mib, read_mib
from harness.workspace import workspace

IOPS, MIB_PER_SECOND = 3_000, 125
VALUE_BYTES, LISTED_KEYS = 2_500, 10_000
COMPACTIONS = "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds"
#: etcd keeps the entries since its last snapshot in memory.
FLAGS = ["--snapshot-count", "5000", "--quota-backend-bytes", str(16 << 30)]


@contextlib.contextmanager
def small_host(name: str, megabytes: int, folder: pathlib.Path) -> Iterator[tuple[list[str], Callable[[], None]]]:
    """Yields the words that run a command in it, and a function that throttles its disk. Reads and writes each get the limit."""
    number = folder.stat().st_dev
    disk = pathlib.Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}").resolve()
    device = ((disk.parent if (disk / "partition").exists() else disk) / "dev").read_text().strip()
    own = dict(line.split(":", 2)[1:] for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines())
    limits = [(way, *limit) for way in ("read", "write") for limit in (("bps", MIB_PER_SECOND * MIB), ("iops", IOPS))]
    with memory_cgroup(megabytes, name) as words, contextlib.ExitStack() as stack:
        group = pathlib.Path(words[-1]).parent
        if "blkio" in own:
            group = pathlib.Path(f"/sys/fs/cgroup/blkio{own['blkio']}", group.name)
            group.mkdir()
            stack.callback(group.rmdir)

        def throttle() -> None:
            for way, unit, limit in limits:
                if "blkio" in own:
                    (group / f"blkio.throttle.{way}_{unit}_device").write_text(f"{device} {limit}")
                else:
                    (group / "io.max").write_text(f"{device} {way[0]}{unit}={limit}")

        yield [*words, *words[:-1], str(group / "cgroup.procs")], throttle


def key(number: int) -> bytes:
    return b"/stored/%08d" % number


def scatter(member: Daemon, megabytes: int) -> None:
    """Writes keys in random order, and overwrites a tenth of them five times. The last round is left to be compacted."""
    generator, count = random.Random(0), megabytes * MIB // VALUE_BYTES
    value = generator.randbytes(VALUE_BYTES)
    with member.connect(PATIENCE_SECONDS) as client:
        for written in [count, *[count // 10] * 5]:
            client.compact(client.revision())
            numbers = generator.sample(range(count), written)
            for start in range(0, written, 100):
                puts = [operation(put=put_request(key(number), value)) for number in numbers[start : start + 100]]
                client.call("KV/Txn", txn_request(success=puts))
    write(member, 10_000)


def under_load(name: str, members: list[Daemon], nodes: int, work: Callable[[], object]) -> None:
    objects = (b"/quorate-benchmark/", b"/quorate-benchmark0")
    members[0].client.delete(*objects)
    words = ["kubernetes", f"--nodes={nodes}", "--duration=2h", "--compact-interval=2h", "--yes"]
    load = Benchmark([member.endpoint for member in members], words)

    def is_measuring() -> bool:
        assert load.process.poll() is None, "\n".join(member.log_tail(5) for member in members)
        # Events sort second, and begin once the load has created its objects.
        return b"/events/" in members[0].client.call("KV/Range", range_request(*objects, limit=2))

    try:
        poll(is_measuring, "the load runs", 0.2, seconds=300)
        before = [read_mib(member.process.pid) for member in members]
        seconds = timed(work)
        read = max(read_mib(member.process.pid) - then for member, then in zip(members, before, strict=True))
    finally:
        load.process.send_signal(signal.SIGINT)
    report = load.process.communicate()[0]
    if not report:
        print(f"  {name}: the load failed; exit codes of the members: {[member.process.poll() for member in members]}")
        return
    writes = [each for each in json.loads(report)["results"] if each["name"] in WRITES]
    p50, p99 = (
        1000 * max(row["seconds"] for each in writes for row in each["latency_distribution"] if row["percent"] == percent)
        for percent in (50, 99)
    )
    errors = sum(row["count"] for each in writes for row in each["errors"])
    print(f"  {name}: {seconds:.0f} s, {read:.0f} MiB read; writes p50 {p50:.1f} ms, p99 {p99:.1f} ms, {errors} errors")


def compact(members: list[Daemon], revision: int) -> None:
    def counts() -> list[float]:
        return [web.metrics(member.client_port)[COMPACTIONS][2]["_count"] for member in members]

    wanted = [count + 1 for count in counts()]
    members[0].client.compact(revision, physical=False)
    poll(lambda: counts() == wanted, "the compaction ends", 0.5, seconds=PATIENCE_SECONDS)


def list_cold_keys(member: Daemon) -> None:
    before = read_mib(member.process.pid)
    pages = [range_request(key(start), b"/stored0", limit=500) for start in range(0, LISTED_KEYS, 500)]
    seconds = timed(lambda: [member.client.call("KV/Range", page) for page in pages])
    print(f"  list of {LISTED_KEYS:,} keys: {seconds:.1f} s, {read_mib(member.process.pid) - before:.0f} MiB read")


def measure(software: Software, megabytes: int, nodes: int) -> None:
    with contextlib.ExitStack() as stack, workspace(8 * megabytes) as (folder, make):
        cluster = Cluster(make, [software] * 3, RELEASE, FLAGS, timing=TIMING).start()
        members = cluster.members
        scatter(members[0], megabytes)
        cluster.settle()
        revision = members[0].client.revision()
        print(f"{software}: a file of {members[0].client.status()['db_size'] // MIB} MiB")
        # Both programs get the same: a quarter of a file that is half as large again as its values.
        hosts = {member: stack.enter_context(small_host(member.name, megabytes * 3 // 8, folder)) for member in members}

        def restart(*chosen: Daemon) -> None:
            for member in chosen:
                member.stop()
                evict(member)
            for member in chosen:
                member.spawn([*hosts[member][0], *member.arguments()])
            for member in chosen:
                member.wait_ready(PATIENCE_SECONDS)

        restart(*members)
        for _, throttle in hosts.values():
            throttle()
        list_cold_keys(members[0])
        under_load("load alone", members, nodes, lambda: time.sleep(30))
        under_load("compaction", members, nodes, lambda: compact(members, revision))
        follower = next(member for member in members if member is not cluster.leader())
        under_load("restart", [member for member in members if member is not follower], nodes, lambda: restart(follower))
        print(f"  the follower has read {read_mib(follower.process.pid):.0f} MiB")
        print(f"  memory: {max(own_mib(member.process.pid) for member in members):.0f} MiB")


def main(megabytes: str = "1024", nodes: str = "1000", program: str = "") -> None:
    sys.stdout.reconfigure(line_buffering=True)
    for software in (quorate(), etcd(RELEASE)):
        if software.name.startswith(program):
            measure(software, int(megabytes), int(nodes))


if __name__ == "__main__":
    main(*sys.argv[1:])
