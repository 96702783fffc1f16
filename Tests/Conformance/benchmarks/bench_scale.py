"""How the cost of one request grows with the stored state, compared with etcd.

Tests/Conformance/run scale [NAME,...]

The names are those of LOADS in scale_loads.py. Each operation shows the server's CPU time at the usual size and at ten times that
size. The column "stall" is the most CPU time that the server used, at the larger size, while one put of another client waited.
A busy machine disturbs CPU time far less than the clock. Members run on one core, so that all clients share an event loop.
"""

import concurrent.futures
import contextlib
import os
import sys
import time
from collections.abc import Callable, Iterator

import grpc
from scale_loads import LOADS, Load, Step

from harness import releases
from harness.client import Client
from harness.daemon import Daemon, Software, etcd, poll, quorate
from harness.measuring import processor_seconds
from harness.timing import AS_SHIPPED
from harness.workspace import workspace

FLAGS = ["--unsafe-no-fsync", "--bcrypt-cost", "4", "--log-level", "error"]
#: A step is repeated until it reaches one of these limits.
MAX_REPETITIONS, MAX_SECONDS = 50, 0.2
#: This is longer than the interval of page file commits, so that their cost is included.
QUIET_SECONDS = 0.12


class Meter:
    """Measures the CPU time of a cluster's members together."""

    def __init__(self, members: list[Daemon]) -> None:
        self.members = members

    def now(self) -> float:
        return processor_seconds(*(member.process.pid for member in self.members))

    def settle(self) -> None:
        def is_quiet() -> bool:
            before = self.now()
            time.sleep(QUIET_SECONDS)
            return self.now() - before < 0.05 * QUIET_SECONDS

        poll(is_quiet, "the members are idle", 0)

    def prepare(self, step: Step) -> None:
        if step.prepare:
            step.prepare()
        self.settle()

    def cost(self, step: Step) -> float:
        """The seconds of one run, including the work that follows its response."""
        self.prepare(step)
        before, deadline, count = self.now(), time.monotonic() + MAX_SECONDS, 0
        while count == 0 or not step.prepare and count < MAX_REPETITIONS and time.monotonic() < deadline:
            step.run()
            count += 1
        self.settle()
        return (self.now() - before) / count

    def stall(self, step: Step) -> float:
        def run() -> None:
            step.run()
            # Closing a stream has no response to wait for.
            time.sleep(QUIET_SECONDS)

        if step.prepare:
            self.prepare(step)
        longest, client = 0.0, self.members[0].client
        with (
            Client(client.endpoint, timeout=2, metadata=client.metadata) as writer,
            concurrent.futures.ThreadPoolExecutor() as pool,
        ):
            writer.revision()
            running = pool.submit(run)
            while not running.done():
                before = self.now()
                # A change of leader may lose a put.
                with contextlib.suppress(grpc.RpcError):
                    writer.put(b"bystander", b"value")
                longest = max(longest, self.now() - before)
                time.sleep(0.001)
            running.result()
        return longest


@contextlib.contextmanager
def one_core() -> Iterator[None]:
    """Processes that are started in this context inherit the restriction."""
    cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {max(cores)})
    try:
        yield
    finally:
        os.sched_setaffinity(0, cores)


def start(make: Callable[..., Daemon], software: Software, load: Load) -> list[Daemon]:
    names = [f"m{number}" for number in range(load.members)]
    members = [make(software, name, name=name, flags=[*FLAGS, *load.flags], timing=AS_SHIPPED) for name in names]
    for member in members:
        member.initial_cluster = ",".join(f"{each.name}={each.peer_url}" for each in members)
        with one_core():
            member.spawn()
    for member in members:
        member.wait_ready()
    return members


def measure(software: Software, load: Load) -> dict[str, list[float]]:
    """For each step, the seconds at the usual size, at ten times that size, and of the stall."""
    figures: dict[str, list[float]] = {}
    for factor in (1, 10):
        with workspace(1024) as (_, make):
            meter = Meter(start(make, software, load))
            for step in load.steps(factor * load.usual_size, *meter.members):
                figures.setdefault(step.name, []).append(meter.cost(step))
                if factor == 10:
                    figures[step.name].append(meter.stall(step))
    return figures


def print_row(name: str, cells: list[str]) -> None:
    print(f"| {name:44} | {' | '.join(f'{cell:>10}' for cell in cells)} |", flush=True)


def main(names: list[str]) -> None:
    if unknown := set(names) - set(LOADS):
        sys.exit(f"unknown load {min(unknown)}; the loads are {','.join(LOADS)}")
    print_row("CPU in ms", ["Quorate", "x10", "stall", "etcd", "x10", "stall"])
    for name in names:
        load = LOADS[name]
        print_row(f"{name}: {load.usual_size:,} {load.unit}", [""] * 6)
        ours, theirs = (measure(software, load) for software in (quorate(), etcd(releases.newest("3.5"))))
        for step in ours:
            print_row(f"  {step}", [f"{1000 * seconds:.2f}" for seconds in ours[step] + theirs[step]])


if __name__ == "__main__":
    main(sys.argv[1].split(",") if len(sys.argv) > 1 else list(LOADS))
