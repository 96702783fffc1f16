"""The troubles of `bench_failures.py`. Each is a context manager, which heals the cluster when it exits."""

import concurrent.futures
import contextlib
import dataclasses
import math
import threading
import time
from collections.abc import Callable, Iterator

from failure_cluster import Host, Hosts

from chaos.network import between, sent_by, sent_to
from harness.client import delete_request, operation, put_request, txn_request
from harness.daemon import poll
from harness.pause import paused

Effect = contextlib.AbstractContextManager[None]

#: The seconds within which service must be normal after one member or link fails, or becomes slow.
FAILURE_GOAL, SLOWNESS_GOAL = 5, 10
DELETED_KEYS = 1_000_000
#: The default limit on the operations of a transaction.
BATCH = 128


@dataclasses.dataclass(frozen=True)
class Trouble:
    title: str
    goal: float
    begin: Callable[[Hosts], Effect]
    #: This runs before the clients start. It needs all processors, so no other cluster runs meanwhile.
    fill: Callable[[Hosts], None] | None = None


def _packets_of(host: Host) -> list[str]:
    return [sent_by(host.number), sent_to(host.number)]


@contextlib.contextmanager
def _repeating(effect: Callable[[], Effect], seconds: float, period: float) -> Iterator[None]:
    is_over = threading.Event()

    def repeat() -> None:
        while not is_over.is_set():
            began = time.monotonic()
            with effect():
                is_over.wait(seconds)
            is_over.wait(began + period - time.monotonic())

    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        repetitions = thread.submit(repeat)
        try:
            yield
        finally:
            is_over.set()
        repetitions.result()


@contextlib.contextmanager
def _kill(hosts: Hosts) -> Iterator[None]:
    hosts.leader.kill()
    yield


@contextlib.contextmanager
def _pause(hosts: Hosts) -> Iterator[None]:
    with paused(hosts.leader.process):
        time.sleep(5)
    yield


@contextlib.contextmanager
def _slow_all_flushes(hosts: Hosts) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for host in hosts.members:
            stack.enter_context(host.flushes.taking(0.5))
        yield


def _fill(hosts: Hosts) -> None:
    def write(first: int) -> None:
        puts = [operation(put=put_request(b"old/%07d" % n, b"x")) for n in range(first, min(first + BATCH, DELETED_KEYS))]
        hosts.leader.client.call("KV/Txn", txn_request(success=puts))

    with concurrent.futures.ThreadPoolExecutor(4) as threads:
        list(threads.map(write, range(0, DELETED_KEYS, BATCH)))
    for host in hosts.members:
        host.client.commit_page_file()


@contextlib.contextmanager
def _delete(hosts: Hosts) -> Iterator[None]:
    deletion = hosts.leader.client.start("KV/DeleteRange", delete_request(b"old/", b"old0"))
    yield
    # The request times out at the server if it takes long, but is applied nevertheless.
    deletion.exception()
    poll(lambda: _has_no_old_keys(hosts.serving), "the keys are deleted", 0.5)


def _has_no_old_keys(host: Host) -> bool:
    return "count" not in host.client.range(b"old/", b"old0", count_only=True, serializable=True)


TROUBLES = {
    "leader-killed": Trouble("The leader is killed", FAILURE_GOAL, _kill),
    "leader-silent": Trouble(
        "The leader is silent", FAILURE_GOAL, lambda hosts: hosts.network.dropping(_packets_of(hosts.leader))
    ),
    "leader-paused": Trouble("The leader is paused for 5 s", FAILURE_GOAL, _pause),
    "leader-deaf": Trouble(
        "The leader receives nothing", FAILURE_GOAL, lambda hosts: hosts.network.dropping([sent_to(hosts.leader.number)])
    ),
    "leader-disk-stalled": Trouble("The leader's disk stalls", FAILURE_GOAL, lambda hosts: hosts.leader.disk.stalled()),
    "leader-disk-slow": Trouble(
        "The leader's flushes take 200 ms", SLOWNESS_GOAL, lambda hosts: hosts.leader.flushes.taking(0.2)
    ),
    "leader-disk-hiccups": Trouble(
        "The leader's disk stalls for 0.8 s in each 1.5 s",
        SLOWNESS_GOAL,
        lambda hosts: _repeating(hosts.leader.disk.stalled, 0.8, 1.5),
    ),
    "leader-large-packets-lost": Trouble(
        "The leader's large outgoing packets are lost",
        FAILURE_GOAL,
        lambda hosts: hosts.network.dropping([f"{sent_by(hosts.leader.number)} meta length > 1400"]),
    ),
    "leader-link-slow": Trouble(
        "The leader's packets are 300 ms late", SLOWNESS_GOAL, lambda hosts: hosts.network.delaying(hosts.leader.number, 0.3)
    ),
    "leader-link-lossy": Trouble(
        "The leader's link loses 10 % of its packets",
        SLOWNESS_GOAL,
        lambda hosts: hosts.network.dropping(f"{match} numgen random mod 100 < 10" for match in _packets_of(hosts.leader)),
    ),
    "leader-link-flaps": Trouble(
        "The leader's link is down for 0.6 s in each 1.5 s",
        SLOWNESS_GOAL,
        lambda hosts: _repeating(lambda: hosts.network.dropping(_packets_of(hosts.leader)), 0.6, 1.5),
    ),
    "link-cut": Trouble(
        "The link between the leader and the clients' member is cut",
        FAILURE_GOAL,
        lambda hosts: hosts.network.dropping(between(hosts.leader.number, hosts.serving.number)),
    ),
    "follower-silent": Trouble(
        "The other follower is silent", FAILURE_GOAL, lambda hosts: hosts.network.dropping(_packets_of(hosts.other))
    ),
    # No write can be quick while every disk is slow.
    "all-disks-slow": Trouble("All disks' flushes take 500 ms", math.inf, _slow_all_flushes),
    "large-delete": Trouble(f"One request deletes {DELETED_KEYS:,} keys", SLOWNESS_GOAL, _delete, _fill),
}
