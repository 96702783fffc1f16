"""Latency of one user's puts through a proxy, alone and while a limited user floods the same proxy.

Tests/Conformance/run tenants [PAIRS [SECONDS]]

Three members from `init`, once for each of two limits on written bytes.
The flood runs in a process of its own, so that it does not hold this one's interpreter lock.
"""

import multiprocessing
import multiprocessing.synchronize
import pathlib
import statistics
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[1]))

from harness import tenants  # noqa: E402
from harness.client import Client  # noqa: E402
from harness.hosts import Hosts  # noqa: E402

processes = multiprocessing.get_context("spawn")


def flood(endpoint: str, started: multiprocessing.synchronize.Event, done: multiprocessing.synchronize.Event) -> None:
    with tenants.logged_in(endpoint, "batch") as client, tenants.flooding(client):
        started.set()
        done.wait(3600)


def p99(client: Client, seconds: float) -> float:
    """In milliseconds, of a put every 5 ms."""
    times: list[float] = []
    end = time.monotonic() + seconds
    while (start := time.monotonic()) < end:
        client.put(b"/shop/key", bytes(200))
        times.append(time.monotonic() - start)
        time.sleep(0.005)
    return statistics.quantiles(times, n=100)[-1] * 1000


def measure(rate: str, pairs: int = 5, seconds: int = 10) -> None:
    with tempfile.TemporaryDirectory() as folder, Hosts(pathlib.Path(folder)) as hosts:
        _, proxy = tenants.shared_proxy(hosts, tenants.LIMITS.replace("second: 1MB", f"second: {rate}"), members=3)
        ratios: list[float] = []
        with tenants.logged_in(proxy.endpoint, "shop") as shop:
            for _ in range(pairs):
                alone, started, done = p99(shop, seconds), processes.Event(), processes.Event()
                flooder = processes.Process(target=flood, args=(proxy.endpoint, started, done))
                flooder.start()
                try:
                    if not started.wait(60):
                        sys.exit("the flood did not start")
                    flooded = p99(shop, seconds)
                finally:
                    done.set()
                    flooder.join()
                ratios.append(flooded / alone)
                print(f"p99 alone {alone:.2f} ms, beside the flood {flooded:.2f} ms", flush=True)
        print(
            f"{rate} per second and member: median ratio {statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
        )


if __name__ == "__main__":
    for limit in ("100kB", "1MB"):
        measure(limit, *map(int, sys.argv[1:]))
