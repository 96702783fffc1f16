"""Clients whose requests the members should refuse."""

import itertools
import math
import pathlib
import threading
from collections.abc import Callable

from harness.client import Client, Outcome, put_request, range_request
from harness.recorded import PREFIX

from .limits import SLOW
from .machine import Machine
from .record import Record, now
from .routes import connect

BATCH_PREFIX, BATCH_END = PREFIX + b"batch/", PREFIX + b"batch0"
BATCH_NUMBERS = itertools.count()
LIMITS = f"""
  default: {{requests-per-second: 2000, watchers: 100, lease-ttl: 1d}}
  users:
    batch: {{requests-per-second: 5, written-bytes-per-second: 4KiB}}
  prefixes:
    {BATCH_PREFIX.decode()}: {{keys: 200}}"""


class Visitor(threading.Thread):
    """Keeps a connection to every member, with the certificate that it was given at first."""

    def __init__(self, certificate: pathlib.Path, members: Callable[[], list[Machine]]) -> None:
        super().__init__(daemon=True)
        self.is_stopped = threading.Event()
        self._certificate = certificate
        self._members = members

    def visit(self, member: Machine, client: Client) -> None:
        raise NotImplementedError

    def run(self) -> None:
        clients: dict[str, Client] = {}
        while not self.is_stopped.wait(0.2):
            present = {member.endpoint: member for member in self._members()}
            for endpoint in clients.keys() - present.keys():
                clients.pop(endpoint).close()
            for endpoint, member in present.items():
                if endpoint not in clients:
                    clients[endpoint] = connect(endpoint, self._certificate)
                self.visit(member, clients[endpoint])
        for client in clients.values():
            client.close()


class Outsider(Visitor):
    """A client that loses its access. A member that lags may not know of a deleted user, but could not write for it either."""

    def __init__(self, certificate: pathlib.Path, members: Callable[[], list[Machine]], record: Record, writes: bool) -> None:
        super().__init__(certificate, members)
        self.was_served = False
        self._record = record
        self._call = (
            ("KV/Put", put_request(PREFIX + b"guest", b"")) if writes else ("KV/Range", range_request(PREFIX, serializable=True))
        )
        self._barred_since = math.inf
        self._reason = ""

    def bar(self, reason: str) -> None:
        self._reason = reason
        self._barred_since = now()

    def visit(self, member: Machine, client: Client) -> None:
        began = now()
        if not isinstance(client.outcome(*self._call, timeout=SLOW / 2), Outcome):
            self.was_served = True
            if began > self._barred_since:
                self._record.find("safety", "access", f"{member.name} served a client after {self._reason}")


class Flood(Visitor):
    """A tenant that exceeds its limits."""

    def __init__(self, certificate: pathlib.Path, members: Callable[[], list[Machine]]) -> None:
        super().__init__(certificate, members)
        self.refused: set[bytes] = set()

    def visit(self, member: Machine, client: Client) -> None:
        keys = [BATCH_PREFIX + b"%d" % next(BATCH_NUMBERS) for _ in range(12)]
        for key, call in [(key, client.start("KV/Put", put_request(key, bytes(500)), 2)) for key in keys]:
            if (error := call.exception()) and "limit exceeded" in error.details():
                self.refused.add(key)
