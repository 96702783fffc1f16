"""The history of a cluster, read directly from its members, and the check of a watch stream's transcript against it."""

import bisect
import collections
import dataclasses
import threading

import grpc

from .client import ALL_KEYS, WATCH
from .protobuf import decode, embedded, message

STREAM_ID = -1


@dataclasses.dataclass(frozen=True)
class Change:
    revision: int
    key: bytes
    value: bytes
    is_deletion: bool


def changes_in(response: dict) -> list[Change]:
    """Only the beginning of each value is kept."""
    return [
        Change(event["kv"]["mod_revision"], event["kv"]["key"], event["kv"].get("value", b"")[:16], "type" in event)
        for event in response.get("events", [])
    ]


@dataclasses.dataclass(frozen=True)
class Creation:
    prefix: bytes
    start: int = 0
    id: int = 0
    without_puts: bool = False

    def encoded(self) -> bytes:
        end = self.prefix[:-1] + bytes([self.prefix[-1] + 1])
        filters = b"\x28\x00" if self.without_puts else b""
        return embedded(1, message((1, self.prefix), (2, end), (3, self.start)) + filters + message((7, self.id)))

    def wants(self, change: Change) -> bool:
        return change.key.startswith(self.prefix) and (change.is_deletion or not self.without_puts)


@dataclasses.dataclass(frozen=True)
class Cancellation:
    id: int

    def encoded(self) -> bytes:
        return embedded(2, message((1, self.id)))


class ProgressRequest:
    def encoded(self) -> bytes:
        return embedded(3, b"")


@dataclasses.dataclass(frozen=True)
class Response:
    id: int
    revision: int
    created: bool
    canceled: bool
    compacted: int
    reason: str
    changes: list[Change]

    @classmethod
    def decoded(cls, data: bytes) -> "Response":
        fields = decode(data, WATCH)
        signed = (fields.get("watch_id", 0) + 2**63) % 2**64 - 2**63
        flags = "created" in fields, "canceled" in fields, fields.get("compact_revision", 0)
        return cls(
            signed, fields["header"].get("revision", 0), *flags, fields.get("cancel_reason", b"").decode(), changes_in(fields)
        )


Entry = Creation | Cancellation | ProgressRequest | Response


class History(threading.Thread):
    """Follows every change, at whichever member `connect` returns."""

    def __init__(self, connect: collections.abc.Callable) -> None:
        super().__init__(daemon=True)
        self.connect = connect
        self.changes: list[Change] = []
        self.is_stopped = False

    @property
    def revision(self) -> int:
        return self.changes[-1].revision if self.changes else 1

    def run(self) -> None:
        while not self.is_stopped:
            try:
                # The time limit leaves a member that is paused.
                with self.connect() as client, client.watch(*ALL_KEYS, self.revision + 1, timeout=1) as responses:
                    for fields in responses:
                        self.changes += changes_in(fields)
            except grpc.RpcError:
                continue

    def between(self, creation: Creation, first: int, last: int) -> list[Change]:
        low, high = (bisect.bisect_left(self.changes, at, key=lambda change: change.revision) for at in (first, last + 1))
        return [change for change in self.changes[low:high] if creation.wants(change)]


@dataclasses.dataclass
class Watcher:
    creation: Creation
    next: int
    #: Progress requests that the stream had sent before the creation. Their responses need not cover it.
    earlier_requests: int


class Transcript:
    """Replays the requests and responses of one stream, and raises AssertionError where a healthy member would have differed."""

    def __init__(self, history: History, entries: list[Entry]) -> None:
        self.history = history
        self.watchers: dict[int, Watcher] = {}
        self.unanswered: collections.deque[tuple[Creation, int]] = collections.deque()
        self.cancelled: set[int] = set()
        self.next_id = self.progress_requests = self.progress_responses = self.events = 0
        for index, entry in enumerate(entries):
            try:
                self.take(entry)
            except AssertionError as error:
                raise AssertionError(f"{error}, after {entries[max(0, index - 8) : index + 1]}") from None

    @property
    def is_complete(self) -> bool:
        behind = (self.history.between(each.creation, each.next, self.history.revision) for each in self.watchers.values())
        return not self.unanswered and not any(behind)

    def take(self, entry: Entry) -> None:
        match entry:
            case Creation():
                self.unanswered.append((entry, self.progress_requests))
            case Cancellation():
                self.cancelled.add(entry.id)
            case ProgressRequest():
                self.progress_requests += 1
            case Response(created=True):
                self.take_creation(entry)
            case Response(canceled=True):
                watcher = self.watchers.pop(entry.id, None)
                is_compacted = watcher and entry.compacted > watcher.next
                assert is_compacted or entry.id in self.cancelled, "a cancellation without a reason"
            case Response(changes=[]):
                self.take_progress(entry)
            case Response():
                assert entry.id in self.watchers, "events for no watcher"
                watcher, last = self.watchers[entry.id], entry.changes[-1].revision
                due = self.history.between(watcher.creation, watcher.next, last)
                assert entry.changes == due, f"the events {due[:3]} were due"
                watcher.next = last + 1
                self.events += len(due)

    def take_creation(self, response: Response) -> None:
        assert self.unanswered, "a creation without a request"
        creation, earlier_requests = self.unanswered.popleft()
        if response.canceled:
            is_duplicate = "duplicate" in response.reason and creation.id in self.watchers
            assert is_duplicate or "auth token" in response.reason, "a refusal without a reason"
            return
        expected = creation.id
        if not expected:
            while self.next_id in self.watchers:
                self.next_id += 1
            expected, self.next_id = self.next_id, self.next_id + 1
        assert response.id == expected and expected not in self.watchers, f"the ID {expected} was due"
        self.watchers[expected] = Watcher(creation, creation.start or response.revision + 1, earlier_requests)

    def take_progress(self, response: Response) -> None:
        self.progress_responses += 1
        assert response.id == STREAM_ID and self.progress_responses <= self.progress_requests, "unrequested progress"
        for id, watcher in self.watchers.items():
            if self.progress_responses > watcher.earlier_requests and id not in self.cancelled:
                assert not self.history.between(watcher.creation, watcher.next, response.revision), "progress ahead of events"
