"""The result of a run, its verdict, and how it is printed."""

import collections
import dataclasses

from .record import Finding


@dataclasses.dataclass(frozen=True)
class Options:
    #: False leaves out checks 2 to 4, which a busy machine can upset, and waits for the others as long as any test does.
    is_timed: bool = True


@dataclasses.dataclass(frozen=True)
class Entry:
    """A finding, with the steps of its round."""

    finding: Finding
    round: int
    during: set[str]
    #: The machine was overloaded at the time, which may have caused it.
    is_doubtful: bool = False

    @property
    def name(self) -> str:
        return f"{self.finding.check}/{self.finding.symptom}"


@dataclasses.dataclass(frozen=True)
class Outcome:
    entries: list[Entry] = dataclasses.field(default_factory=list)
    timeline: list[tuple[float, str]] = dataclasses.field(default_factory=list)
    doubts: list[str] = dataclasses.field(default_factory=list)
    longest_stall: float = 0
    seconds: float = 0
    calls: int = 0
    performed: list[str] = dataclasses.field(default_factory=list)

    def failures(self) -> list[Entry]:
        """If the test itself has failed, it may have left a trouble in place, which only safety is immune to."""
        entries = [each for each in self.entries if not each.is_doubtful]
        return [each for each in entries if not self.doubts or each.finding.check == "safety"]

    def verdict(self) -> str:
        if self.failures():
            return "FAILED"
        if self.longest_stall or self.doubts or self.entries:
            return "UNDECIDED"
        return "passed"

    def reasons(self) -> list[str]:
        """One line for each kind of finding in each round, and for each doubt."""
        groups = collections.defaultdict(list)
        for entry in self.entries:
            groups[entry.round, entry.name].append(entry)
        lines = [*self.doubts, *([f"the machine stalled for {self.longest_stall:.1f} s"] if self.longest_stall else [])]
        for (_, name), entries in groups.items():
            first = entries[0]
            place = f"{first.finding.at:.1f} s, {' + '.join(sorted(first.during)) or 'before the first step'}"
            more = f" (and {len(entries) - 1} more, until {entries[-1].finding.at:.1f} s)" if len(entries) > 1 else ""
            more += " (the machine was overloaded)" * all(each.is_doubtful for each in entries)
            lines.append(f"{name} at {place}: {first.finding.text}{more}")
        return lines

    def timeline_text(self, with_all_findings: bool = False) -> str:
        entries = (
            self.entries if with_all_findings else {(each.round, each.name): each for each in reversed(self.entries)}.values()
        )
        findings = [(each.finding.at, f"!! {each.name}: {each.finding.text}") for each in entries]
        return "\n".join(f"{at:7.1f} s  {text}" for at, text in sorted([*self.timeline, *findings]))
