"""A client that keeps a lease alive, and competes for a lock under it."""

import collections
import contextlib
import threading
from collections.abc import Iterator

import grpc

from harness.client import LEASE, RANGE, range_request
from harness.protobuf import decode, message
from harness.recorded import PREFIX

from .limits import LEASE_TTL, REQUEST_DEADLINE
from .record import Hold, Record, now
from .routes import Route

LOCK = PREFIX + b"lock"
#: Longer than any round.
LOCK_DEADLINE = 600


class Lease:
    """Renews on a lasting stream, as etcd's client does."""

    def __init__(self, route: Route, record: Record) -> None:
        self.is_over = threading.Event()
        self._route = route
        self._record = record
        self._recoveries = len(record.recoveries)
        #: When the newest acknowledged grant or renewal was sent. The lease must last for its TTL from then.
        self._renewed = now()
        self.id = decode(route.call("Lease/LeaseGrant", message((1, LEASE_TTL))), LEASE)["id"]

    def keep_alive(self) -> None:
        while not self.is_over.wait(0.1) and not self._route.is_closed.is_set():
            sent: collections.deque[float] = collections.deque()
            has_ended = threading.Event()
            with contextlib.closing(self._route.stream("Lease/LeaseKeepAlive", self._renewals(sent, has_ended))) as responses:
                for response in responses:
                    if self.is_over.is_set():
                        break
                    self._receive(decode(response, LEASE).get("ttl", 0), sent)
            has_ended.set()

    def _renewals(self, sent: collections.deque[float], has_ended: threading.Event) -> Iterator[bytes]:
        while not has_ended.is_set():
            if (oldest := next(iter(sent.copy()), now())) < now() - REQUEST_DEADLINE:
                self._route.note("renewal", oldest, "no response")
            sent.append(now())
            yield message((1, self.id))
            has_ended.wait(2)

    def _receive(self, ttl: int, sent: collections.deque[float]) -> None:
        if not sent:
            return
        began = sent.popleft()
        self._route.note("renewal", began)
        if ttl:
            self._renewed = began
            return
        self.is_over.set()
        if (age := now() - self._renewed) < LEASE_TTL and self._recoveries == len(self._record.recoveries):
            text = f"a lease of {LEASE_TTL} s at {self._route.name} was gone {age:.1f} s after an acknowledged renewal"
            self._record.find("safety", "early expiry", text)


class Locker:
    def __init__(self, route: Route, record: Record) -> None:
        self.route = route
        self.last_held = 0.0
        self._record = record

    def run(self) -> None:
        while not self.route.is_closed.wait(0.2):
            with contextlib.suppress(grpc.RpcError, grpc.FutureCancelledError):
                self._use(Lease(self.route, self._record))

    def _use(self, lease: Lease) -> None:
        """A call that failed may still take effect, so the lease is not used after one."""
        renewing = threading.Thread(target=lease.keep_alive, daemon=True)
        renewing.start()
        try:
            while not lease.is_over.is_set() and not self.route.is_closed.wait(0.2):
                self._hold(lease)
        finally:
            lease.is_over.set()
            self.route.call("Lease/LeaseRevoke", message((1, lease.id)), "lock")

    def _hold(self, lease: Lease) -> None:
        recoveries = len(self._record.recoveries)
        reply = self.route.call("v3lockpb.Lock/Lock", message((1, LOCK), (2, lease.id)), "lock", LOCK_DEADLINE)
        key, began = decode(reply, {2: "key"})["key"], now()
        self.route.is_closed.wait(0.15)
        ended = now()
        still_exists = decode(self.route.call("KV/Range", range_request(key)), RANGE).get("kvs")
        if still_exists and recoveries == len(self._record.recoveries):
            self._record.holds.append(Hold(began, ended, self.route.name))
            self.last_held = began
        self.route.call("v3lockpb.Lock/Unlock", message((1, key)))
