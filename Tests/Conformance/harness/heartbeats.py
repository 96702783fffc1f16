"""The heartbeat stream between a member and a proxy."""

import contextlib
import queue
from collections.abc import Iterator

from .client import Client
from .daemon import poll
from .protobuf import message
from .trio import Proxy

METHOD: str = "quorate.Diagnostics/Heartbeats"


@contextlib.contextmanager
def reporting(endpoint: str, name: str, version: str = "999.0.0", problem: str = "") -> Iterator[Client]:
    """A stand-in for a proxy, which sends one report."""
    reports: queue.SimpleQueue = queue.SimpleQueue()
    reports.put(message((1, name), (3, version), (4, "a"), (5, problem)))
    with Client(endpoint) as client:
        heartbeats = client.stream(METHOD, iter(reports.get, None))
        try:
            next(heartbeats)
            yield client
        finally:
            reports.put(None)


def wait_until_idle(proxy: Proxy) -> None:
    """Until no probe has been sent for longer than the normal interval. The metrics page wakes nothing."""
    counts: list[float] = []
    poll(lambda: counts.append(proxy.metric("endpoint_probes_total")) or counts[-5:] == [counts[-1]] * 5, counts, 0.5)
