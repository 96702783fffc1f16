"""What a full backup does to writers: the p99 of puts at a fixed rate beside one, divided by that without, in alternating pairs.

Tests/Conformance/run backup [megabytes [puts a second [pairs]]]

Not a test: it takes a quiet machine. Member and backups share the disk of TMPDIR. Puts are measured from the beginning of a backup to its end.
A backup of the idle member comes first, and is all that is measured with 0 pairs.
"""

import base64
import concurrent.futures
import os
import pathlib
import random
import signal
import statistics
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[1]))

from harness.backup import Backup  # noqa: E402
from harness.daemon import Daemon, quorate  # noqa: E402
from harness.measuring import Benchmark  # noqa: E402
from harness.workspace import scratch  # noqa: E402


def p99_during(member, rate, work):
    """In milliseconds, and the seconds that the work took."""
    # Each run finds the same history, and nothing that the one before has left to be written.
    member.client.put(b"k", b"v")
    member.client.compact(member.client.revision())
    os.sync()
    load = Benchmark([member.endpoint], ["put", f"--rate={rate}", "--duration=2h", "--conns=4", "--clients=20", "--val-size=256", "--yes"])
    began = time.monotonic()
    try:
        work()
    finally:
        took = time.monotonic() - began
        load.process.send_signal(signal.SIGINT)
    return load.figures()["p99 ms"], took


def measure(megabytes=32, rate=1000, pairs=10):
    with scratch(1024 + (pairs + 5) * megabytes) as name:
        folder = pathlib.Path(name)
        member = Daemon(quorate(), folder / "member", flags=["--quota-backend-bytes", str(64 << 30), "--snapshot-count", "10000"])
        try:
            backup = Backup(member.start(), folder)

            def put(number: int) -> None:
                member.client.put(b"filling/%d" % number, base64.b64encode(random.randbytes(48 << 10)))

            def create() -> None:
                assert backup.spawn("create").wait() == 0

            with concurrent.futures.ThreadPoolExecutor(8) as pool:
                list(pool.map(put, range(megabytes * 16)))
            os.sync()
            began = time.monotonic()
            create()
            print(f"backup of the idle member: {time.monotonic() - began:.1f} s", flush=True)
            ratios, seconds = [], 0
            for pair in range(pairs):
                for with_backup in (True, False) if pair % 2 == 0 else (False, True):
                    if with_backup:
                        beside, seconds = p99_during(member, rate, create)
                    else:
                        alone, _ = p99_during(member, rate, lambda: time.sleep(seconds))
                ratios.append(beside / alone)
                print(f"p99 {alone:7.3f} -> {beside:7.3f} ms  {ratios[-1]:5.2f} times  backup of {seconds:.1f} s", flush=True)
            if ratios:
                print(f"median of {pairs} pairs: {statistics.median(ratios):.2f} times")
        finally:
            member.stop()


if __name__ == "__main__":
    measure(*map(int, sys.argv[1:]))
