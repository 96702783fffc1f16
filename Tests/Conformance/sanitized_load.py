"""The load of `make sanitize`: three members and a proxy, built with a sanitizer, must not produce a report.

Clients write, read, watch and hold leases for SANITIZE_SECONDS. Meanwhile the cluster is compacted, hashed, defragmented and
backed up, leadership moves, and one member is stopped until it needs a snapshot from the leader.
"""

import concurrent.futures
import itertools
import os
import random
import threading
import time

import grpc
import pytest

import soak
from harness import web
from harness.client import Client
from harness.cluster import Cluster
from harness.daemon import poll, quorate
from harness.protobuf import message
from harness.timing import report_retry

SECONDS = int(os.environ.get("SANITIZE_SECONDS", "60"))
#: Instrumented members are many times slower.
TIMING = ["--heartbeat-interval", "200", "--election-timeout", "2000"]
FLAGS = ["--snapshot-count", "50", "--experimental-snapshot-catchup-entries", "10"]
CLIENTS = 6
KEPT_REVISIONS = 300


@pytest.fixture
def reports(tmp_path, monkeypatch):
    """Fails the test if any process wrote a report, also where the load failed because of it."""
    directory = tmp_path / "reports"
    directory.mkdir()
    monkeypatch.setenv("TSAN_OPTIONS", f"log_path={directory}/report")
    # The leak check at exit cannot follow Swift's encoded pointers, such as those of weak references. soak.py checks for growth.
    monkeypatch.setenv("ASAN_OPTIONS", f"log_path={directory}/report:detect_leaks=0")
    # Swift's crash handler reads memory in ways that the sanitizers report.
    monkeypatch.setenv("SWIFT_BACKTRACE", "enable=no")
    yield
    texts = [path.read_text(errors="replace") for path in sorted(directory.iterdir())]
    if texts:
        pytest.fail("\n".join(texts), pytrace=False)


def retrying(call):
    """On a busy machine instrumented members lose their leader and miss deadlines."""
    end = time.monotonic() + 120
    while True:
        try:
            return call()
        except grpc.RpcError as error:
            if error.code() not in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED) or time.monotonic() > end:
                raise
            report_retry(error.details())
            time.sleep(0.2)


def run_client(endpoint, seed, finished):
    """Returns how many tasks succeeded. Failed calls are expected, since a member restarts."""
    source = random.Random(seed)
    succeeded = 0
    for connection in itertools.count():
        # A write that failed may still be applied, so each connection has keys of its own.
        place = b"client/%d/" % seed
        try:
            with Client(endpoint, 30, options=soak.PATIENT) as client:
                client.delete(place, place + b"\xff")
                for _ in range(20):
                    if finished.is_set():
                        return succeeded
                    soak.one_task(client, source, place + b"%d/" % connection)
                    succeeded += 1
        except grpc.RpcError:
            if finished.wait(0.5):
                return succeeded


def maintain(member, directory):
    client = member.client
    # Refused where it is compacted that far already.
    client.outcome("KV/Compact", message((1, max(1, client.revision() - KEPT_REVISIONS))))
    client.call("Maintenance/Defragment", b"", timeout=60)
    client.snapshot(directory / "snapshot.db")
    client.hash_kv()
    web.metrics(member.client_port)


@pytest.mark.timeout(SECONDS + 600)
def test_no_sanitizer_report(reports, daemons, proxies, reference, tmp_path):
    cluster = Cluster(daemons, [quorate()] * 3, reference, FLAGS, timing=TIMING).start()
    proxy = proxies([each.client_url for each in cluster.members], "--probe-timeout", "5s", mode="http").start()
    endpoints = itertools.cycle([proxy.endpoint, cluster[0].endpoint, proxy.endpoint, cluster[1].endpoint])
    finished = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
        clients = [pool.submit(run_client, next(endpoints), seed, finished) for seed in range(CLIENTS)]
        try:
            end = time.monotonic() + SECONDS
            for first in itertools.count():
                leader, behind = cluster[first % 3], cluster[(first + 1) % 3]
                cluster.lead(leader)
                assert behind.stop() in (0, -15), behind.log_tail()
                logged = len(behind.log_text())
                revision = retrying(leader.client.revision)
                poll(lambda: retrying(leader.client.revision) > revision + 150, "the clients write", 0.5)  # noqa: B023
                behind.start(120)
                poll(lambda: "applied snapshot" in behind.log_text(logged), behind.log_tail)  # noqa: B023
                for member in cluster.members:
                    retrying(lambda: maintain(member, tmp_path))  # noqa: B023
                web.metrics(proxy.pages)
                if time.monotonic() > end:
                    break
        finally:
            finished.set()
    succeeded = [client.result() for client in clients]
    print(f"{first + 1} restarts; tasks of each client: {succeeded}")
    assert all(succeeded)
    # At one revision, because leases go on expiring.
    revision = min(retrying(each.client.revision) for each in cluster.members)
    assert len({each.client.hash_kv(revision) for each in cluster.members}) == 1
    assert proxy.process.poll() is None and len(cluster.running) == 3
    proxy.process.terminate()
    proxy.process.wait(60)
    for member in cluster.members:
        member.stop()
