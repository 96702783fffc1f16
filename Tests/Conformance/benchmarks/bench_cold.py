"""One member whose database is larger than its memory, compared with etcd 3.5.

Tests/Conformance/run cold [MEGABYTES [MEMORY_MEGABYTES [ETCD_START_SECONDS]]]     (also: make bench-cold)

Both programs run on the same data directory in turn, in a cgroup, and start with none of it in the page cache. Not a test: it
needs root, a quiet machine, and free space in $TMPDIR for three times the size.
"""

import concurrent.futures
import contextlib
import os
import pathlib
import random
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

from bench_cluster import TIMING
from bench_large import FLAGS, MIB, NAMESPACES, PATIENCE_SECONDS, fill, page_file, prefix
from bench_members import RELEASE

from harness.backup import Backup
from harness.client import delete_request, range_request
from harness.daemon import Daemon, Software, etcd, poll, quorate
from harness.measuring import Benchmark, own_mib
from harness.workspace import workspace

ROUNDS, ROUND_SECONDS = 3, 5
#: Several connections, so that each of the member's event loops has one.
STEADY = ["--rate=500", "--conns=4", "--clients=4", "--duration=2h"]


@contextlib.contextmanager
def memory_cgroup(megabytes: int, name: str = "member") -> Iterator[list[str]]:
    """Yields the words that run a command in it."""
    own = dict(line.split(":", 2)[1:] for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines())
    # In version 2, a cgroup with processes cannot have children with limits.
    parent, limit = (f"memory{own['memory']}", "memory.limit_in_bytes") if "memory" in own else ("", "memory.max")
    group = pathlib.Path("/sys/fs/cgroup", parent, f"quorate-bench-{os.getpid()}-{name}")
    group.mkdir()
    try:
        (group / limit).write_text(str(megabytes * MIB))
        yield ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(group / "cgroup.procs")]
    finally:
        group.rmdir()


def evict(member: Daemon) -> None:
    os.sync()
    for path in filter(pathlib.Path.is_file, member.data_dir.rglob("*")):
        with open(path) as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def timed(work: Callable[[], object]) -> float:
    began = time.monotonic()
    work()
    return time.monotonic() - began


def latency_during(member: Daemon, work: Callable[[], float]) -> tuple[float, float, float]:
    """The p99 of gets of one key and of puts, in milliseconds, and the result of `work`."""
    loads = [Benchmark([member.endpoint], [*each, *STEADY]) for each in (["range", "k0"], ["put", "--val-size=256", "--yes"])]
    try:
        result = work()
    finally:
        for load in loads:
            load.process.send_signal(signal.SIGINT)
    return loads[0].figures()["p99 ms"], loads[1].figures()["p99 ms"], result


def read_randomly(member: Daemon, keys: list[bytes], threads: int) -> float:
    """Returns gets per second."""
    end = time.monotonic() + ROUND_SECONDS

    def read(_: int) -> int:
        count = 0
        while time.monotonic() < end:
            member.client.call("KV/Range", range_request(random.choice(keys)))
            count += 1
        return count

    with concurrent.futures.ThreadPoolExecutor(threads + 1) as pool:
        counts = pool.map(read, range(threads))
        time.sleep(ROUND_SECONDS)
    return sum(counts) / ROUND_SECONDS


def report(name: str, get: float, put: float, result: float, unit: str) -> None:
    print(f"  {name:28} p99 of hot gets {get:6.2f} ms, of puts {put:6.2f} ms; {result:.0f} {unit}", flush=True)


def start_and_read(member: Daemon, software: Software, limited: list[str], keys: list[bytes], patience: int) -> None:
    evict(member.become(software))
    began = time.monotonic()
    member.spawn([*limited, *member.arguments()])
    try:
        member.wait_ready(patience)
    except AssertionError:
        if not software.release:
            raise
        print(
            f"{software} does not serve after {time.monotonic() - began:.0f} s; exit status {member.process.poll()}", flush=True
        )
        member.kill()
        return
    print(f"{software} serves after {time.monotonic() - began:.1f} s, with {own_mib(member.process.pid):.0f} MiB", flush=True)
    # The cached reader shows how much of the effect is due to the shared cores.
    readers = {"alone": (keys, 0), "1 cached reader": (keys[:100], 1), "1 cold reader": (keys, 1), "8 cold readers": (keys, 8)}
    rounds = [
        {name: latency_during(member, lambda each=each: read_randomly(member, *each)) for name, each in readers.items()}
        for _ in range(ROUNDS)
    ]
    for name in readers:
        report(name, *map(statistics.median, zip(*(each[name] for each in rounds), strict=True)), "gets/s")


def maintain(member: Daemon, folder: pathlib.Path) -> None:
    backup = Backup(member, folder)
    began = time.monotonic()
    assert backup.spawn("create").wait() == 0
    print(f"  full backup of the idle member: {time.monotonic() - began:.0f} s", flush=True)

    for namespace in range(NAMESPACES * 3 // 4):
        member.client.call("KV/DeleteRange", delete_request(prefix(namespace), prefix(namespace + 1)), PATIENCE_SECONDS)
    revision = member.client.put(b"k0", b"")["header"]["revision"]
    with member.connect(PATIENCE_SECONDS) as client:
        report("compaction of 3/4", *latency_during(member, lambda: timed(lambda: client.compact(revision))), "s")

    def logs(word: str) -> None:
        poll(lambda: f"{word} automatic defragmentation" in member.log_text(), member.log_tail, 1, seconds=PATIENCE_SECONDS)

    logs("starting")
    report("automatic defragmentation", *latency_during(member, lambda: timed(lambda: logs("finished"))), "s")
    print(f"  the file has {page_file(member).stat().st_size // MIB} MiB", flush=True)


def main(megabytes: int = 24 << 10, memory_megabytes: int = 4 << 10, etcd_start_seconds: int = 1800) -> None:
    with memory_cgroup(memory_megabytes) as limited, workspace(3 * megabytes) as (folder, make):
        ours = quorate(flags=["--auto-defrag-after=10s"])
        member = make(ours, "member", flags=FLAGS, timing=TIMING)
        member.spawn([*limited, *member.arguments()]).wait_ready()
        keys = fill(member, megabytes)
        member.stop()
        evict(member)
        read = [*limited, "dd", f"if={page_file(member)}", "of=/dev/null", "bs=1M", "status=none"]
        print(f"{len(keys):,} keys; dd reads the file in {timed(lambda: subprocess.run(read, check=True)):.1f} s", flush=True)
        start_and_read(member, etcd(RELEASE), limited, keys, etcd_start_seconds)
        start_and_read(member, ours, limited, keys, PATIENCE_SECONDS)
        maintain(member, folder)


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
