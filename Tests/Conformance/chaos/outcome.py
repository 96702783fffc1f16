"""The result of a run, its verdict, and how it is printed."""

import collections
import dataclasses

from .exclusions import EXCLUSIONS, Exclusion
from .record import Finding


@dataclasses.dataclass(frozen=True)
class Options:
    #: False leaves out checks 2 to 4, which a busy machine can upset, and waits for the others as long as any test does.
    is_timed: bool = True
    #: Ignores the exclusions.
    is_strict: bool = False


@dataclasses.dataclass(frozen=True)
class Entry:
    """A finding, with the steps of its round and of the whole run."""

    finding: Finding
    round: int
    during: set[str]
    anywhere: set[str]
    #: The machine was overloaded at the time, which may have caused it.
    is_doubtful: bool = False

    @property
    def name(self) -> str:
        return f"{self.finding.check}/{self.finding.symptom}"

    @property
    def exclusion(self) -> Exclusion | None:
        return next((each for each in EXCLUSIONS if each.covers(self.finding, self.during, self.anywhere)), None)


@dataclasses.dataclass(frozen=True)
class Outcome:
    entries: list[Entry] = dataclasses.field(default_factory=list)
    timeline: list[tuple[float, str]] = dataclasses.field(default_factory=list)
    doubts: list[str] = dataclasses.field(default_factory=list)
    longest_stall: float = 0
    seconds: float = 0
    calls: int = 0
    performed: list[str] = dataclasses.field(default_factory=list)

    def _unexcused(self, options: Options) -> list[Entry]:
        return [each for each in self.entries if options.is_strict or not each.exclusion]

    def failures(self, options: Options) -> list[Entry]:
        """If the test itself has failed, it may have left a trouble in place, which only safety is immune to."""
        entries = [each for each in self._unexcused(options) if not each.is_doubtful]
        return [each for each in entries if not self.doubts or each.finding.check == "safety"]

    def verdict(self, options: Options) -> str:
        if self.failures(options):
            return "FAILED"
        if self.longest_stall or self.doubts or self._unexcused(options):
            return "UNDECIDED"
        return "excluded" if self.entries else "passed"

    def reasons(self, options: Options) -> list[str]:
        """One line for each kind of finding in each round, and for each doubt."""
        groups = collections.defaultdict(list)
        for entry in self.entries:
            groups[entry.round, entry.name, None if options.is_strict else entry.exclusion].append(entry)
        lines = [*self.doubts, *([f"the machine stalled for {self.longest_stall:.1f} s"] if self.longest_stall else [])]
        for (_, name, exclusion), entries in groups.items():
            first = entries[0]
            place = f"{first.finding.at:.1f} s, {' + '.join(sorted(first.during)) or 'before the first step'}"
            more = f" (and {len(entries) - 1} more, until {entries[-1].finding.at:.1f} s)" if len(entries) > 1 else ""
            more += " (the machine was overloaded)" * all(each.is_doubtful for each in entries)
            lines.append(f"{name} at {place}: {f'excluded: {exclusion.fault}' if exclusion else first.finding.text}{more}")
        return lines

    def timeline_text(self, with_all_findings: bool = False) -> str:
        entries = (
            self.entries if with_all_findings else {(each.round, each.name): each for each in reversed(self.entries)}.values()
        )
        findings = [(each.finding.at, f"!! {each.name}: {each.finding.text}") for each in entries]
        return "\n".join(f"{at:7.1f} s  {text}" for at, text in sorted([*self.timeline, *findings]))
