"""The clients that work at one member throughout a trouble."""

import contextlib
import dataclasses
import itertools
import math
import threading
import time
from collections.abc import Iterator

import grpc

from harness.client import LEASE, Client, put_request, range_request
from harness.daemon import poll
from harness.protobuf import decode, message

#: Seconds between two writes, and between two reads.
INTERVAL = 0.1
#: This exceeds the members' own timeout of 7 s, so that a failure is the server's doing.
REQUEST_DEADLINE = 15
SMALL_VALUE, LARGE_VALUE = 100, 4096
LEASE_TTL = 5
#: As often as this, etcd's client repeats a renewal that has no response, or reopens its stream.
RENEWAL_RETRY = 0.5


@dataclasses.dataclass
class Request:
    method: str
    sent: float
    seconds: float = math.inf
    error: str = ""

    def finish(self, call: grpc.Future) -> None:
        if call.code() != grpc.StatusCode.OK:
            self.error = f"{call.code().name}: {call.details()}"
        self.seconds = time.monotonic() - self.sent


class OpenLoop(threading.Thread):
    """Sends writes and linearizable reads at a fixed rate, without waiting for earlier responses."""

    def __init__(self, client: Client) -> None:
        super().__init__(daemon=True)
        self._client = client
        self._requests: list[Request] = []
        self._is_stopped = threading.Event()

    def run(self) -> None:
        began = time.monotonic()
        for count in itertools.count(1):
            if self._is_stopped.wait(began + count * INTERVAL - time.monotonic()):
                return
            self._send("KV/Put", put_request(b"written", b"x" * (SMALL_VALUE if count % 10 else LARGE_VALUE)))
            self._send("KV/Range", range_request(b"read"))

    def _send(self, method: str, body: bytes) -> None:
        request = Request(method, time.monotonic())
        self._requests.append(request)
        self._client.start(method, body, REQUEST_DEADLINE).add_done_callback(request.finish)

    def stop(self) -> None:
        self._is_stopped.set()
        self.join()

    def await_requests(self) -> list[Request]:
        poll(lambda: all(each.seconds < math.inf for each in self._requests), "all requests end")
        return self._requests


class LeaseHolder(threading.Thread):
    """Renews on a lasting stream, and gives the lease up after a whole TTL without a response, as etcd's client does."""

    def __init__(self, client: Client) -> None:
        super().__init__(daemon=True)
        #: The time and the TTL of each response.
        self.responses: list[tuple[float, int]] = []
        self._client = client
        self._id = client.grant(LEASE_TTL)
        self._expiry = time.monotonic() + LEASE_TTL

    def run(self) -> None:
        while not self._is_lost():
            has_ended = threading.Event()
            with contextlib.suppress(grpc.RpcError):
                for response in self._client.stream("Lease/LeaseKeepAlive", self._renewals(has_ended)):
                    self._receive(decode(response, LEASE).get("ttl", 0))
            has_ended.set()
            time.sleep(RENEWAL_RETRY)

    def _receive(self, ttl: int) -> None:
        self.responses.append((time.monotonic(), ttl))
        if not self._is_lost():
            self._expiry = time.monotonic() + ttl

    def _renewals(self, has_ended: threading.Event) -> Iterator[bytes]:
        while not has_ended.is_set() and not self._is_lost():
            if self._expiry - time.monotonic() < LEASE_TTL * 2 / 3:
                yield message((1, self._id))
            has_ended.wait(RENEWAL_RETRY)

    def _is_lost(self) -> bool:
        return time.monotonic() >= self._expiry

    def await_loss_or_renewal(self) -> bool:
        """Returns whether the lease is lost. Only the next renewal reveals a recent revocation."""
        before = self._expiry
        poll(lambda: self._expiry != before or self._is_lost(), "the lease is renewed or lost")
        return self._is_lost()
