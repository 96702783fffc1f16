"""Check 1: linearizability, durability, watches and locks.

`harness.history` needs every change since the first revision, which compactions and recoveries take away. This check
collects the changes that any client has seen, orders them by revision, and tests every response against them.
"""

import bisect
import collections
import dataclasses
import itertools
from collections.abc import Iterator

from harness.history import Call, Change, Found, Violation, Watched, check_origins, check_real_time

from .record import Finding, Record

Value = bytes | None


def brief(value: Value) -> str:
    return "nothing" if value is None else repr(value.strip().decode(errors="replace"))


def value_of(found: Found | None) -> Value:
    return found.value if found else None


def changes_in(watched: Watched) -> list[Change]:
    return [change for response in watched.responses if isinstance(response, list) for change in response]


def last_revision_of(watched: Watched) -> int:
    ends = (response if isinstance(response, int) else response[-1].revision for response in watched.responses)
    return max(ends, default=0)


@dataclasses.dataclass
class Ledger:
    """The known changes, by key and revision."""

    record: Record
    values: dict[bytes, dict[int, Value]] = dataclasses.field(default_factory=lambda: collections.defaultdict(dict))
    findings: list[Finding] = dataclasses.field(default_factory=list)

    def __post_init__(self) -> None:
        for call in self.record.calls:
            if call.is_answered and call.writes:
                for key, value in itertools.zip_longest(call.keys, call.values):
                    self._learn(key, call.revision, value, call.ended)
            for key, found in zip(call.keys, call.found, strict=False):
                if found:
                    self._learn(key, found.mod_revision, found.value, call.ended)
        for watched in self.record.watches:
            for change in changes_in(watched):
                self._learn(change.key, change.revision, value_of(change.found), None)
        self.revisions = {key: sorted(values) for key, values in self.values.items()}
        self._watched = [(each.start_revision, last_revision_of(each)) for each in self.record.watches]

    def _learn(self, key: bytes, revision: int, value: Value, at: float | None) -> None:
        if (known := self.values[key].setdefault(revision, value)) != value:
            text = f"at revision {revision}, {key.decode()} became both {brief(known)} and {brief(value)}"
            self.findings.append(Finding("safety", "history", text, at or self.time_of(revision)))

    def time_of(self, revision: int) -> float:
        """When a client first saw this revision or a later one."""
        calls = self.record.calls
        return min((call.ended for call in calls if call.is_answered and call.revision >= revision), default=calls[-1].began)

    @property
    def changes(self) -> list[Change]:
        found = (
            Change(revision, key, None if value is None else Found(value, 0, revision, 0))
            for key, values in self.values.items()
            for revision, value in values.items()
        )
        return sorted(found, key=lambda change: (change.revision, change.key))

    def _may_be_lost(self, revision: int, seen_from: int) -> bool:
        return any(each.kept < revision < each.start <= seen_from for each in self.record.recoveries)

    def is_watched(self, first: int, last: int) -> bool:
        for start, end in sorted(self._watched):
            if start <= first:
                first = max(first, end + 1)
        return first > last

    def possible(self, key: bytes, revision: int) -> list[Value]:
        """What the key may be at a revision. That is one value, unless a recovery or a gap in the watches leaves a doubt."""
        revisions = self.revisions.get(key, [])
        values: list[Value] = []
        for index in reversed(range(bisect.bisect_right(revisions, revision))):
            values.append(self.values[key][revisions[index]])
            if not self._may_be_lost(revisions[index], revision):
                is_certain = self.is_watched(revisions[index] + 1, revision)
                return values if is_certain or not self._has_unanswered_delete(key) else [*values, None]
        return [*values, None]

    def _has_unanswered_delete(self, key: bytes) -> bool:
        return any(call.kind == "delete" and not call.is_answered and call.keys == (key,) for call in self.record.calls)


def _observations(call: Call, revision: int) -> Iterator[tuple[bytes, int, Value]]:
    """What a call implies about keys at revisions."""
    for key, found in zip(call.keys, call.found, strict=False):
        yield key, revision, value_of(found)
    if call.kind == "delete" and not call.succeeded:
        yield call.keys[0], revision, None
    if call.kind == "swap" and not call.found:
        yield call.keys[0], revision - 1, call.expected


def _check_calls(ledger: Ledger) -> Iterator[Finding]:
    written = {value: revision for values in ledger.values.values() for revision, value in values.items() if value}
    points = []
    for call in ledger.record.calls:
        revisions = {call.revision} if call.is_answered else {written[value] for value in call.values if value in written}
        if len(revisions) > 1:
            yield Finding("safety", "history", f"a transaction took effect in parts, at revisions {revisions}", call.began)
        for revision in revisions:
            for key, at, value in _observations(call, revision):
                if value not in (possible := ledger.possible(key, at)):
                    text = (
                        f"a {call.kind} saw {brief(value)} in {key.decode()} at revision {at}, where it is {brief(possible[0])}"
                    )
                    yield Finding("safety", "history", text, call.began)
            if call.kind == "swap" and call.found and value_of(call.found[0]) == call.expected:
                yield Finding("safety", "history", f"a true comparison failed at revision {revision}", call.began)
            if call.kind != "stale":
                is_read = call.is_answered and not call.writes
                points.append((call.began, call.ended, 2 * revision + is_read, Placed(call, revision)))
    for check, arguments in (check_real_time, [points]), (check_origins, [ledger.record.calls, ledger]):
        try:
            check(*arguments)
        except Violation as violation:
            yield Finding("safety", "history", " ".join(str(violation).split())[:400])


@dataclasses.dataclass(frozen=True)
class Placed:
    """Names a call briefly in a violation."""

    call: Call
    revision: int

    def __str__(self) -> str:
        return f"a {self.call.kind} at revision {self.revision}"


def _check_watch(watched: Watched, ledger: Ledger, changes: list[Change]) -> Iterator[Finding]:
    last = watched.start_revision - 1
    for response in watched.responses:
        revisions = [response] if isinstance(response, int) else [change.revision for change in response]
        if isinstance(response, list) and (revisions[0] <= last or revisions != sorted(revisions)):
            yield Finding("safety", "watch", f"{watched.name} received {revisions[:5]} after {last}", ledger.time_of(last))
        last = max(last, revisions[-1])
    received = {(change.revision, change.key) for change in changes_in(watched)}
    for change in changes:
        if watched.start_revision <= change.revision <= last and (change.revision, change.key) not in received:
            text = f"{watched.name} missed {change.key.decode()} at revision {change.revision}"
            yield Finding("safety", "watch", text, ledger.time_of(change.revision))
            return


def _check_numbering(ledger: Ledger) -> Iterator[Finding]:
    """Each key's creation revision and version, against those of its previous change."""
    record = ledger.record
    seen = {(key, found) for call in record.calls for key, found in zip(call.keys, call.found, strict=False) if found}
    seen |= {(change.key, change.found) for watched in record.watches for change in changes_in(watched) if change.found}
    states = {(key, found.mod_revision): found for key, found in seen}
    for key, found in seen:
        revisions, revision = ledger.revisions[key], found.mod_revision
        index = bisect.bisect_left(revisions, revision)
        if not index or not ledger.is_watched(revisions[index - 1], revision):
            continue
        before = states.get((key, revisions[index - 1]))
        expected = (before.create_revision, before.version + 1) if before else (revision, 1)
        if (found.create_revision, found.version) != expected:
            text = f"{key.decode()} at revision {revision} is numbered {found.create_revision, found.version}, not {expected}"
            yield Finding("safety", "history", text, ledger.time_of(revision))


def check_safety(record: Record) -> Iterator[Finding]:
    ledger = Ledger(record)
    yield from ledger.findings
    yield from _check_calls(ledger)
    yield from _check_numbering(ledger)
    changes = ledger.changes
    for watched in record.watches:
        yield from _check_watch(watched, ledger, changes)
    for earlier, later in itertools.pairwise(sorted(record.holds, key=lambda hold: hold.began)):
        if later.began < earlier.ended:
            yield Finding("safety", "lock", f"clients at {earlier.holder} and {later.holder} held the lock together", later.began)
