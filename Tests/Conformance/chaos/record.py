"""Everything that happened in a run. The checks read only this."""

import dataclasses
import math
import threading
import time

from harness.history import Call, Watched

from .limits import GRACE

now = time.monotonic
Names = frozenset[str]


@dataclasses.dataclass
class Condition:
    """What a step does to the hosts, and so what may be expected of them meanwhile."""

    #: These hosts need not serve, and do not count towards a healthy quorum.
    victims: Names = frozenset()
    #: These do not count towards a healthy quorum, but should serve.
    weakened: Names = frozenset()
    #: These restart in turn: none needs to serve, but a quorum always remains.
    restarting: Names = frozenset()
    #: Clients have trouble reaching these, so their experience says nothing about the host's own state.
    hidden: Names = frozenset()
    #: Whether a call to a victim succeeds is a matter of luck.
    is_erratic: bool = False
    stops_writes: bool = False
    #: False for an operator's action.
    is_trouble: bool = True
    #: Each step has its own.
    thread: threading.Thread = dataclasses.field(default_factory=threading.current_thread)
    began: float = dataclasses.field(default_factory=now)
    ended: float = math.inf
    #: A trouble that comes and goes fails its victims more than once.
    onsets: list[float] = dataclasses.field(default_factory=list)

    def overlaps(self, began: float, ended: float) -> bool:
        return self.began <= ended and began <= self.ended


@dataclasses.dataclass(frozen=True)
class Request:
    """A call as its client experienced it, or the unexpected end of a stream."""

    #: Such as write, delete, read, stale (a serializable read), lock, stream, or compacted (a cancelled watch).
    kind: str
    began: float
    ended: float
    error: str = ""


@dataclasses.dataclass
class Experience:
    """Of the clients at one member or proxy."""

    #: direct, etcd or proxy.
    role: str
    requests: list[Request] = dataclasses.field(default_factory=list)
    #: When its prompt watcher had reached which revision.
    watch_progress: list[tuple[float, int]] = dataclasses.field(default_factory=list)
    began: float = dataclasses.field(default_factory=now)
    ended: float = math.inf

    def between(self, began: float, ended: float, *kinds: str) -> list[Request]:
        overlapping = (each for each in list(self.requests) if each.began <= ended and began <= each.ended)
        return [each for each in overlapping if not kinds or each.kind in kinds]


@dataclasses.dataclass(frozen=True)
class Report:
    at: float
    host: str
    source: str
    #: write or read, if `value` says whether those requests work. tolerance or leader, with the metric's value.
    #: stopped daemon, if `value` says whether `status` succeeded although the daemon in `text` was down.
    about: str
    value: float
    text: str = ""


@dataclasses.dataclass(frozen=True)
class Hold:
    """A time for which a client had the lock. It confirmed afterwards that its key still existed."""

    began: float
    ended: float
    holder: str


@dataclasses.dataclass(frozen=True)
class Recovery:
    """The plan of `recover` announced that writes after `kept` may be lost. The new cluster's revisions exceed `start`."""

    kept: int
    start: int


@dataclasses.dataclass(frozen=True)
class Finding:
    #: safety, service, proxy, reports, healing or backups.
    check: str
    #: A fixed name for this kind of finding, which replays match.
    symptom: str
    text: str
    at: float = dataclasses.field(default_factory=now)


class CheckError(Exception):
    """A finding after which the run cannot go on."""

    def __init__(self, check: str, symptom: str, text: str) -> None:
        super().__init__(text)
        self.finding = Finding(check, symptom, text)


@dataclasses.dataclass
class Record:
    began: float = dataclasses.field(default_factory=now)
    timeline: list[tuple[float, str]] = dataclasses.field(default_factory=list)
    conditions: list[Condition] = dataclasses.field(default_factory=list)
    #: The voters from each time on.
    voters: list[tuple[float, Names]] = dataclasses.field(default_factory=list)
    experiences: dict[str, Experience] = dataclasses.field(default_factory=dict)
    calls: list[Call] = dataclasses.field(default_factory=list)
    watches: list[Watched] = dataclasses.field(default_factory=list)
    #: The revisions that cancelled watches were told of.
    compactions: list[int] = dataclasses.field(default_factory=list)
    holds: list[Hold] = dataclasses.field(default_factory=list)
    recoveries: list[Recovery] = dataclasses.field(default_factory=list)
    reports: list[Report] = dataclasses.field(default_factory=list)
    findings: list[Finding] = dataclasses.field(default_factory=list)

    def note(self, text: str) -> None:
        self.timeline.append((now(), text))

    def find(self, check: str, symptom: str, text: str) -> None:
        self.findings.append(Finding(check, symptom, text))

    def voters_at(self, at: float) -> Names:
        return next((names for since, names in reversed(self.voters) if since <= at), frozenset())

    def conditions_between(self, began: float, ended: float) -> list[Condition]:
        return [each for each in list(self.conditions) if each.overlaps(began, ended)]

    def is_hidden(self, host: str, began: float, ended: float) -> bool:
        """Also for a while after the trouble, because TCP backs off, and a direct client waits for its keep-alive."""
        return any(host in each.hidden for each in self.conditions_between(began - 2 * GRACE, ended))

    def was_troubled_since(self, began: float) -> bool:
        return any(each.is_trouble for each in self.conditions_between(began, now()))
