"""Clients that write, read, list and watch keys. Each runs until its route is closed."""

import contextlib
import random
import threading
from collections.abc import Iterator

import grpc

from harness.client import RANGE, WATCH, range_request
from harness.history import Call, Watched
from harness.protobuf import decode, embedded, message
from harness.recorded import END, KEYS, PREFIX, PROGRESS_REQUEST, Session, change_of, found_in

from .limits import GRACE, LIST_DEADLINE
from .record import Record, now
from .routes import Route

KEYS_END = KEYS[-1] + b"\0"
LIST_PREFIX, LIST_END = PREFIX + b"list/", PREFIX + b"list0"
#: More than a proxy buffers for a retry. These keys never change.
LISTED = {LIST_PREFIX + b"%03d" % number: (b"%03d," % number) * 4096 for number in range(160)}


class Writer(Session):
    """Puts, deletes, transactions and reads. Some values need several packets."""

    def __init__(self, number: int, seed: int, route: Route, record: Record) -> None:
        super().__init__(number, [], seed, 0.15)
        self.route = route
        self.calls = record.calls

    def _fresh(self) -> bytes:
        return super()._fresh().ljust(self.chance.choice([0] * 7 + [3000]))

    def run(self) -> None:
        while not self.route.is_closed.wait(self.pause):
            self._call(self.route)


def reads_in(response: dict, kind: str, began: float, revision: int) -> Call:
    """A range of all recorded keys, as one call of the history."""
    found = {kv["key"]: found_in([kv]) for kv in response.get("kvs", [])}
    return Call(kind, tuple(KEYS), began, now(), revision=revision, found=tuple(found.get(key) for key in KEYS))


def is_whole_list(response: dict) -> bool:
    return {kv["key"]: kv.get("value") for kv in response.get("kvs", [])} == LISTED


def read_keys(route: Route, record: Record) -> None:
    began = now()
    response = decode(route.call("KV/Range", range_request(KEYS[0], KEYS_END)), RANGE)
    record.calls.append(reads_in(response, "get", began, response["header"]["revision"]))


def read_list(route: Route, record: Record) -> None:
    reply = route.call("KV/Range", range_request(LIST_PREFIX, LIST_END), "list", LIST_DEADLINE)
    if not is_whole_list(decode(reply, RANGE)):
        record.find("safety", "wrong list", f"a long list at {route.name} differs from what was written")


def keep_reading(route: Route, record: Record) -> None:
    while not route.is_closed.wait(0.25):
        with contextlib.suppress(grpc.RpcError):
            read_keys(route, record)


def keep_listing(route: Route, record: Record, chance: random.Random) -> None:
    while not route.is_closed.wait(chance.uniform(1, 5)):
        with contextlib.suppress(grpc.RpcError):
            read_list(route, record)


class Watcher:
    """Resumes after its last revision, as etcd's client does. A slow one also watches the bulk writes, and pauses."""

    def __init__(self, route: Route, record: Record, chance: random.Random, start: int, is_slow: bool = False) -> None:
        self.route = route
        self.reached = start - 1
        self.is_slow = is_slow
        self._record = record
        self._chance = chance
        self._requires_leader = chance.random() < 0.5
        self._requests_progress = chance.random() < 0.5
        self._next_pause = now() + 10
        self._watched = self._begin()

    def _begin(self) -> Watched:
        name = f"the {'slow ' * self.is_slow}watcher at {self.route.name}"
        watched = Watched(name, KEYS[0], KEYS_END, self.reached + 1)
        self._record.watches.append(watched)
        return watched

    def run(self) -> None:
        while not self.route.is_closed.wait(0.1):
            is_over = threading.Event()
            with contextlib.closing(
                self.route.stream("Watch/Watch", self._requests(is_over), self._requires_leader)
            ) as responses:
                for response in responses:
                    if not self._receive(decode(response, WATCH)):
                        break
            is_over.set()

    def _requests(self, is_over: threading.Event) -> Iterator[bytes]:
        yield embedded(1, message((1, KEYS[0]), (2, END if self.is_slow else KEYS_END), (3, self.reached + 1)))
        while not is_over.wait(2):
            if self._requests_progress:
                yield PROGRESS_REQUEST

    def _receive(self, response: dict) -> bool:
        """Returns whether the watch goes on."""
        if response.get("canceled"):
            self._cancelled(response)
            return False
        if response.get("created"):
            return True
        events = response.get("events", [])
        revision = events[-1]["kv"]["mod_revision"] if events else response["header"]["revision"]
        changes = [change_of(event.get("type", 0), event["kv"]) for event in events if event["kv"]["key"] in KEYS]
        self._watched.responses += [changes, revision] if changes else [revision]
        self.reached = max(self.reached, revision)
        if not self.is_slow:
            self.route.experience.watch_progress.append((now(), self.reached))
        elif now() > self._next_pause:
            self.route.is_closed.wait(self._chance.uniform(1, 6))
            self._next_pause = now() + self._chance.uniform(2, 12)
        return True

    def _cancelled(self, response: dict) -> None:
        reason = response.get("cancel_reason", b"").decode()
        if compacted := response.get("compact_revision"):
            # A member that has repaired its data says so too, to make its watchers list again.
            if not self._record.was_troubled_since(now() - 2 * GRACE):
                self._record.compactions.append(compacted)
            if not self.is_slow:
                self.route.note(
                    "compacted", now(), f"the watch was cancelled after revision {self.reached}: compacted to {compacted}"
                )
            # The compaction may have removed a deletion at its own revision.
            self.reached = max(self.reached, compacted)
            self._watched = self._begin()
        elif not self.route.forget_token_after(reason):
            self.route.note("stream", now(), f"the watch was cancelled: {reason}")
