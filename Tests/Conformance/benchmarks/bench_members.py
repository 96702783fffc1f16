"""Members of Quorate beside those of etcd: `run members [pairs [one] [three] [large]]`     (also: make bench-members)

Both run all the time and get each load in turn, so that whatever else the machine does meets both alike. Shown are medians, etcd's first, and the median of
the ratios. Not a test: it takes a quiet machine, and 10 GiB in $TMPDIR.
"""

import contextlib
import os
import resource
import shutil
import signal
import statistics
import subprocess
import sys
import time

from harness import releases
from harness.cluster import Cluster
from harness.daemon import clean_environment, etcd, quorate
from harness.measuring import Benchmark, own_mib, processor_seconds, resident_mib
from harness.workspace import workspace

RELEASE = releases.newest("3.5")
FLAGS = ["--quota-backend-bytes", str(8 << 30), "--log-level", "error"]
PUT = ["put", "--val-size", 256, "--sequential-keys", "--key-space-size", 100_000, "--yes"]
RANGE = ["range", "key"]
THIRTY_PUTS = ["--conns", 30, "--clients", 30, "put", "--key-size", 8, "--val-size", 256]
THOUSAND = ["--conns", 100, "--clients", 1000]


@contextlib.contextmanager
def clusters(count):
    """One of etcd and one of Quorate."""
    with workspace(10 << 10) as (_, make):
        yield [Cluster(make, [software] * count, RELEASE, FLAGS, timing=[]).start() for software in (etcd(RELEASE), quorate())]


def compare(name, both, pairs, measure):
    turns = [[measure(cluster) for cluster in both] for _ in range(pairs)]
    cells = []
    for key in turns[0][0]:
        theirs, ours = (statistics.median(turn[side][key] for turn in turns) for side in (0, 1))
        cells.append(f"{key} {theirs:.4g} -> {ours:.4g} ({statistics.median(turn[1][key] / turn[0][key] for turn in turns):.2f})")
    print(f"{name:42} {',  '.join(cells)}", flush=True)


def load(*arguments, at=lambda cluster: cluster.members):
    return lambda cluster: Benchmark([each.endpoint for each in at(cluster)], arguments, [each.process.pid for each in cluster.members]).figures()


def memory(cluster):
    """All that is resident, and the part of it that no file stands behind."""
    pid = cluster[0].process.pid
    return {"MiB": resident_mib(pid), "own MiB": own_mib(pid)}


def restart(cluster):
    cluster[0].stop()
    began = time.monotonic()
    cluster[0].start(300)
    seconds = time.monotonic() - began
    time.sleep(1)
    return {"seconds": seconds, **memory(cluster)}


@contextlib.contextmanager
def busy_cores():
    loops = [subprocess.Popen(["timeout", "600", "sh", "-c", "while :; do :; done"], start_new_session=True) for _ in range(os.cpu_count())]
    try:
        yield
    finally:
        for loop in loops:
            loop.terminate()
            loop.wait()


def one(pairs):
    with clusters(1) as both:
        compare("idle", both, 1, memory)
        for name, request in (("put", PUT), ("range", RANGE)):
            compare(f"{name}, 1 client", both, pairs, load(*request, "--total", 1500))
            compare(f"{name}, 30 clients", both, pairs, load(*request, "--conns", 30, "--clients", 30, "--total", 15_000))
            compare(f"{name}, 1,000 clients", both, pairs, load(*request, *THOUSAND, "--total", 30_000))
        with busy_cores():
            compare("put, 1 client, all cores busy", both, 2 * pairs, load(*PUT, "--duration", "500ms"))
        compare("after these loads", both, 1, memory)
        compare("after a restart", both, 1, restart)


def three(pairs):
    def follower(cluster):
        return [cluster[cluster.members.index(cluster.leader()) - 1]]

    with clusters(3) as both:
        for name, request in (("put", PUT), ("range", RANGE)):
            for role, member in (("leader", lambda cluster: [cluster.leader()]), ("follower", follower)):
                compare(f"three: {name}, 1 client at a {role}", both, pairs, load(*request, "--duration", "1500ms", at=member))
            compare(f"three: {name}, 1,000 clients", both, pairs, load(*request, *THOUSAND, "--total", 20_000))
        compare("three: put, 30 clients", both, pairs, load(*THIRTY_PUTS, "--duration", "5s"))
        compare("three: keep-alive, 300 clients", both, pairs, load("lease-keepalive", "--conns", 30, "--clients", 300, "--total", 20_000))


def tool(member, name, *arguments):
    """Runs `ctl` or `utl` of the member's own software. CPU is that of both together."""

    def used():
        return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) + processor_seconds(member.process.pid)

    program = [getattr(RELEASE, f"etcd{name}")] if member.software.release else [member.software.command[0], name]
    began, before = time.monotonic(), used()
    subprocess.run([*program, *arguments], check=True, capture_output=True, env=clean_environment())
    return {"seconds": time.monotonic() - began, "CPU seconds": used() - before}


def vacant(cluster, name):
    """An empty folder beside the member's, on a disk that has nothing left to write."""
    folder = cluster[0].data_dir.parent / name
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    os.sync()
    return folder


def save(cluster, folder=None, *flags):
    return tool(cluster[0], "ctl", "--endpoints", cluster[0].endpoint, "snapshot", "save", *flags, (folder or vacant(cluster, "saved")) / "db")


def save_giving_way(cluster, folder):
    """etcdctl has one way only."""
    return save(cluster, folder, *([] if cluster[0].software.release else ["--give-way"]))


def saved(cluster):
    """The file, in memory for both: Quorate's is not there after it was saved."""
    path = cluster[0].data_dir.parent / "saved" / "db"
    with open(path, "rb", buffering=0) as file:
        while file.read(1 << 20):
            pass
    return path


def copy(cluster, folder=None, flag="conv=fsync"):
    """What the disk allows: `dd` writes the saved file once more."""
    target, source = (folder or vacant(cluster, "restored")) / "db", saved(cluster)
    began = time.monotonic()
    subprocess.run(["dd", f"if={source}", f"of={target}", "bs=1M", flag, "status=none"], check=True)
    return {"seconds": time.monotonic() - began}


def puts_beside(work, folder_name):
    def measure(cluster):
        folder = vacant(cluster, folder_name)
        without = load(*PUT, "--duration", "2s")(cluster)["p99 ms"]
        puts = Benchmark([cluster[0].endpoint], [*PUT, "--duration", "10m"])
        seconds = work(cluster, folder)["seconds"]
        puts.process.send_signal(signal.SIGINT)
        beside = puts.figures()["p99 ms"]
        return {"p99 ms": beside, "times that without": beside / without, "seconds": seconds}

    return measure


def restore(cluster):
    return tool(cluster[0], "utl", "snapshot", "restore", "--data-dir", vacant(cluster, "restored") / "data", saved(cluster))


def large(pairs):
    with clusters(1) as both:
        keys = ["txn-put", "--txn-ops", 100, "--val-size", 1024, "--key-space-size", 1_000_000, "--total", 10_000, "--clients", 8, "--yes"]
        compare("1,000,000 keys of 1 KiB, 100 at a time", both, 1, load(*keys))
        compare("with these keys", both, 1, memory)
        for name, measure in (
            ("snapshot save", save),
            ("puts beside it", puts_beside(save, "saved")),
            ("puts beside one that gives way", puts_beside(save_giving_way, "saved")),
            ("snapshot restore", restore),
            ("dd of the snapshot", copy),
            ("puts beside dd, a MiB at a time", puts_beside(lambda *place: copy(*place, flag="oflag=dsync"), "restored")),
        ):
            compare(name, both, min(pairs, 3), measure)
        compare("after a restart", both, 1, restart)


if __name__ == "__main__":
    for part in (one, three, large):
        if part.__name__ in (sys.argv[2:] or [part.__name__]):
            part(int(sys.argv[1]) if len(sys.argv) > 1 else 5)
