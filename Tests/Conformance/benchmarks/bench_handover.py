"""Seconds until a leader whose fsyncs take 0.8 s is replaced, with default timeouts and one writer at a follower.

Tests/Conformance/run handover [ROUNDS]

Not a test: it needs a quiet machine.
"""

import pathlib
import sys
import time

from bench_cluster import TIMING, Puts

from harness import releases
from harness.cluster import Cluster
from harness.daemon import Daemon, Software, kill_all, poll, quorate
from harness.faults import Faults, library
from harness.workspace import scratch

DELAY_MS = 800


def measure(folder: pathlib.Path) -> None:
    made: list[Daemon] = []

    def make(software: Software, directory: str, **options: object) -> Daemon:
        made.append(Daemon(software, folder / directory, **options))
        return made[-1]

    try:
        cluster = Cluster(make, [quorate()] * 3, releases.newest("3.5"), timing=TIMING)
        slow, follower = cluster[0], cluster[1]
        disk = Faults(slow, library(folder))
        cluster.start().lead(slow)
        slow_id = cluster.id(slow)
        during = Puts(follower.endpoint)
        during.start()
        disk.begin("delay", DELAY_MS)
        began = time.monotonic()
        poll(lambda: follower.client.status().get("leader", 0) not in (0, slow_id), "another member leads")
        seconds = time.monotonic() - began
        print(f"another member leads after {seconds:.1f} s; until then {during.shown()}")
        after = Puts(follower.endpoint)
        after.start()
        time.sleep(3)
        print(f"    afterwards {after.shown()}", flush=True)
    finally:
        kill_all(made)


if __name__ == "__main__":
    for _ in range(int(sys.argv[1]) if len(sys.argv) > 1 else 3):
        with scratch(1024) as temporary:
            measure(temporary)
