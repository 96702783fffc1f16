"""How many nodes of a Kubernetes members hold: Quorate and real etcd 3.5, one member and three.

Tests/Conformance/run kubernetes [nodes[,nodes...] [seconds [members [software]]]] [--results FILE]     (also: make bench-kubernetes NODES=5000)

Without a number of nodes, or with 0, it looks for the largest with p99 of every kind of write under 50 ms. Not a test: it takes a quiet machine,
and room on the disk of $TMPDIR. Every result is appended to the results file, from which `run kubernetes-plot` draws.
"""

import argparse
import json
import pathlib
import resource
import statistics
import subprocess
import sys
import threading

sys.path.insert(0, str(pathlib.Path(__file__).parents[1]))

from harness import releases  # noqa: E402
from harness.cluster import Cluster  # noqa: E402
from harness.daemon import Daemon, clean_environment, etcd, kill_all, quorate  # noqa: E402
from harness.measuring import own_mib, processor_seconds  # noqa: E402
from harness.workspace import scratch  # noqa: E402
from plot_kubernetes import LIMIT_MS, RESULTS  # noqa: E402

# Defaults of both.
TIMING = ["--heartbeat-interval", "100", "--election-timeout", "1000"]
WRITES = ("leases", "nodes", "pods", "events")
FIRST, CLOSENESS = 4000, 1.1


def own_seconds():
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def written_mib(pids):
    """Bytes that the processes have sent to the storage layer."""
    return sum(int(pathlib.Path(f"/proc/{pid}/io").read_text().split("\nwrite_bytes:")[1].split()[0]) for pid in pids) / (1 << 20)


class MemorySampler(threading.Thread):
    """Samples the anonymous memory of the largest process, because the kernel keeps no high-water mark for it."""

    def __init__(self, pids):
        super().__init__(daemon=True)
        self.pids, self.samples, self.finished = pids, [], threading.Event()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.finished.set()
        self.join()

    def run(self):
        while not self.finished.wait(0.1):
            try:
                self.samples.append(max(map(own_mib, self.pids)))
            except (OSError, IndexError):
                # A member has exited, which `measure` reports.
                return


def load(members, nodes, seconds):
    # An hour's events and five minutes' history do not come together in so short a time: both are dropped so early that it is seen what that costs.
    # But a lease has to outlast the 1,000 events that share it, and a node has one in 20 s.
    event_seconds = max(seconds // 3, 20_000 // nodes + 2)
    command = [
        *quorate().command[:1], "benchmark", "--json", "--endpoints", ",".join(each.endpoint for each in members), "kubernetes",
        f"--nodes={nodes}", f"--duration={seconds}s", f"--event-ttl={event_seconds}s", f"--compact-interval={max(1, seconds // 3)}s", "--yes",
    ]  # fmt: skip
    done = subprocess.run(command, capture_output=True, text=True, env=clean_environment())
    return json.loads(done.stdout)["results"] if done.returncode == 0 else done.stderr.strip()


def measure(software, count, nodes, seconds, results_file):
    """Whether fresh members hold so many nodes."""
    record = {"program": software.name, "members": count, "nodes": nodes, "seconds": seconds, **run(software, count, nodes, seconds)}
    results_file.parent.mkdir(parents=True, exist_ok=True)
    with open(results_file, "a") as file:
        print(json.dumps(record), file=file)
    return record["holds"]


def run(software, count, nodes, seconds):
    """Prints the figures of one run, and returns them."""
    made = []
    with scratch(2048 + count * nodes // 8) as folder:

        def make(software, directory, **options):
            made.append(Daemon(software, pathlib.Path(folder) / directory, **options))
            return made[-1]

        try:
            Cluster(make, [software] * count, releases.newest("3.5"), ["--quota-backend-bytes", str(16 << 30)], timing=TIMING).start()
            pids = [each.process.pid for each in made]
            before, written = own_seconds(), written_mib(pids)
            with MemorySampler(pids) as memory:
                results = load(made, nodes, seconds)
            if exited := [each for each in made if each.process.poll() is not None]:
                results = f"{exited[0].name} exited with {exited[0].process.returncode}: {exited[0].log_tail(1)}"
            else:
                own, theirs, written = own_seconds() - before, processor_seconds(*pids), written_mib(pids) - written
        finally:
            kill_all(made)
    if isinstance(results, str):
        print(f"{software.name:12} {count} members {nodes:8} nodes: {results}", flush=True)
        return {"holds": False, "failure": results}
    peak, median = max(memory.samples), statistics.median(memory.samples)
    print(
        f"{software.name:12} {count} members {nodes:8} nodes, CPU seconds {theirs:.1f}, of the load {own:.1f}, "
        f"anonymous memory {median:.0f} MiB (peak {peak:.0f}), written to disk {written:.0f} MiB",
        flush=True,
    )
    holds, write_p99, write_errors = True, {}, 0
    for each in results:
        times = {row["percent"]: row["seconds"] * 1000 for row in each["latency_distribution"]}
        errors = sum(row["count"] for row in each["errors"])
        late = each["name"] in WRITES and (errors > 0 or times.get(99, 0) >= LIMIT_MS)
        holds = holds and not late
        if each["name"] in WRITES:
            write_p99[each["name"]] = round(times.get(99, 0), 3)
            write_errors += errors
        print(
            f"    {each['name']:16} {each['requests_per_second']:9.1f}/s  p50 {times.get(50, 0):8.1f} ms  p99 {times.get(99, 0):8.1f} ms"
            + (f"  {errors} errors: {each['errors'][0]['text']}" if errors else "") + ("  too late" if late else ""),
            flush=True,
        )  # fmt: skip
    return {
        "holds": holds, "write_p99_ms": write_p99, "write_errors": write_errors, "cpu_seconds": round(theirs, 1),
        "peak_anonymous_mib": round(peak, 1), "median_anonymous_mib": round(median, 1), "written_mib": round(written, 1),
    }  # fmt: skip


def largest(software, count, seconds, results_file):
    """The largest number of nodes that is held, to a tenth; each try doubles it until one is too many."""
    held, nodes = 0, FIRST
    while measure(software, count, nodes, seconds, results_file):
        held, nodes = nodes, nodes * 2
    many = nodes
    while many > max(held, 1) * CLOSENESS and many > 300:
        nodes = int((held * many) ** 0.5) if held else many // 2
        held, many = (nodes, many) if measure(software, count, nodes, seconds, results_file) else (held, nodes)
    return held


def node_counts(text):
    return [int(each) for each in text.split(",")]


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="run kubernetes")
    parser.add_argument("nodes", nargs="?", type=node_counts, default=[0], help="comma-separated; 0 searches for the largest")
    parser.add_argument("seconds", nargs="?", type=int, default=60)
    parser.add_argument("members", nargs="?", type=int)
    parser.add_argument("software", nargs="?", default="", help="quorate or etcd")
    parser.add_argument("--results", type=releases.ROOT.joinpath, default=RESULTS, help="absolute, or relative to the repository")
    given = parser.parse_args()
    for count in [given.members] if given.members else [1, 3]:
        for nodes in given.nodes:
            for software in [quorate(), etcd(releases.newest("3.5"))]:
                if not software.name.startswith(given.software):
                    continue
                if nodes:
                    measure(software, count, nodes, given.seconds, given.results)
                else:
                    print(f"{software.name}, {count} members: {largest(software, count, given.seconds, given.results)} nodes", flush=True)
