"""A well-behaved client that runs beside a misbehaving one, and a memory cap for the members that serve both."""

import queue
import threading
import time

import grpc

from .client import WATCH
from .daemon import Daemon
from .protobuf import decode, embedded, message


def resident_mib(member: Daemon) -> float:
    """Without mapped files, which the kernel can drop."""
    with open(f"/proc/{member.process.pid}/status") as status:
        return next((int(line.split()[1]) / 1024 for line in status if line.startswith("RssAnon")), 0)


class MemoryCap(threading.Thread):
    """Kills a member that takes more than `mib`, as the kernel does on a small host."""

    def __init__(self, members: list[Daemon], mib: int) -> None:
        super().__init__(daemon=True)
        self.members = members
        self.mib = mib
        self.peak = 0.0
        self.stopped = threading.Event()
        self.start()

    def run(self) -> None:
        while not self.stopped.wait(0.02):
            for member in self.members:
                if member.process.poll() is None:
                    taken = resident_mib(member)
                    self.peak = max(self.peak, taken)
                    if taken > self.mib:
                        member.process.kill()


class Bystander(threading.Thread):
    """Writes with a lease, reads the write back, waits for its event and renews the lease, over and over on one connection."""

    def __init__(self, member: Daemon, key: bytes, pause: float = 0.02) -> None:
        super().__init__(daemon=True)
        # Shorter than the usual deadline, because a bystander that starves must fail.
        self.client = member.connect(timeout=20)
        self.key = key
        self.pause = pause
        self.error: BaseException | None = None
        #: Seconds of each write.
        self.writes: list[float] = []
        self.stopped = threading.Event()
        self.start()

    def run(self) -> None:
        requests: list[queue.SimpleQueue] = [queue.SimpleQueue(), queue.SimpleQueue()]
        try:
            self.lease = self.client.grant(30)
            events = self.client.stream("Watch/Watch", iter(requests[0].get, None))
            renewals = self.client.stream("Lease/LeaseKeepAlive", iter(requests[1].get, None))
            requests[0].put(embedded(1, message((1, self.key))))
            assert decode(next(events), WATCH)["created"]
            while not self.stopped.wait(self.pause):
                value = b"%d" % len(self.writes)
                began = time.monotonic()
                self.client.put(self.key, value, self.lease)
                took = time.monotonic() - began
                assert self.client.range(self.key)["kvs"][0]["value"] == value
                assert [event["kv"]["value"] for event in decode(next(events), WATCH)["events"]] == [value]
                requests[1].put(message((1, self.lease)))
                assert decode(next(renewals), {3: "ttl"})["ttl"] == 30
                self.writes.append(took)
        except (grpc.RpcError, AssertionError, KeyError, StopIteration) as error:
            self.error = error
        finally:
            for each in requests:
                each.put(None)
            self.client.close()

    def stop(self) -> None:
        self.stopped.set()
        self.join()
