"""The latency of puts during a defragmentation, and without one.

Tests/Conformance/run defrag [MEGABYTES]

A member is filled as by `run large`, and every second value is deleted and compacted. Each load gets a copy of that directory.
It runs in windows of half a second; shown are the median and the worst of their p99. Not a test: it needs a quiet machine.
"""

import shutil
import statistics
import sys
import time

from bench_large import KEYS_PER_TXN, MIB, PATIENCE_SECONDS, delete_half, fill, page_file, warm
from bench_members import PUT

from harness.daemon import Daemon, quorate
from harness.measuring import Benchmark
from harness.workspace import workspace

LOADS: dict[str, list[object]] = {
    "1 client": [],
    "30 clients": ["--conns", 30, "--clients", 30],
    "1,000 puts/s": ["--conns", 30, "--clients", 30, "--rate", 1000],
}


def measure(member: Daemon, load: list[object]) -> str:
    def window() -> float:
        return Benchmark([member.endpoint], [*PUT, *load, "--duration", "500ms"]).figures()["p99 ms"]

    warm(member)
    usual = [window() for _ in range(10)]
    before, began = page_file(member).stat().st_size, time.monotonic()
    call = member.client.start("Maintenance/Defragment", b"", PATIENCE_SECONDS)
    during = [window()]
    while not call.done():
        during.append(window())
    call.result()
    sizes = f"{before // MIB} -> {page_file(member).stat().st_size // MIB} MiB in {time.monotonic() - began:.1f} s"
    low, high = statistics.median(usual), statistics.median(during)
    return f"p99 {low:.2f} -> {high:.2f} ms ({high / low:.1f}), worst {max(usual):.1f} -> {max(during):.1f} ms; {sizes}"


def main(megabytes: int) -> None:
    with workspace(3 * megabytes) as (folder, make):
        member = make(
            quorate(), "member", flags=["--max-txn-ops", str(KEYS_PER_TXN), "--quota-backend-bytes", str(64 << 30)]
        ).start()
        fill(member, megabytes)
        delete_half(member)
        member.stop()
        original = member.data_dir.rename(folder / "original")
        for name, load in LOADS.items():
            shutil.copytree(original, member.data_dir)
            print(f"{name:14} {measure(member.start(PATIENCE_SECONDS), load)}", flush=True)
            member.kill()
            shutil.rmtree(member.data_dir)


if __name__ == "__main__":
    main(int(sys.argv[1]) if sys.argv[1:] else 1024)
