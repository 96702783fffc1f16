"""The known faults that do not fail a run. The change that fixes one removes its entry. `--strict` ignores this list."""

import dataclasses

from .record import Finding


@dataclasses.dataclass(frozen=True)
class Exclusion:
    fault: str
    #: Findings as CHECK or CHECK/SYMPTOM.
    findings: tuple[str, ...]
    #: One of these must be a step of the finding's round. `STEP@leader` and `STEP@proxy` also name its victim.
    during: tuple[str, ...] = ()
    #: Or a step of any round, if the fault's effects last.
    anywhere: tuple[str, ...] = ()

    def covers(self, finding: Finding, during: set[str], anywhere: set[str]) -> bool:
        is_named = finding.check in self.findings or f"{finding.check}/{finding.symptom}" in self.findings
        return is_named and bool(during.intersection(self.during) or anywhere.intersection(self.anywhere))


#: A member with one of these still exchanges heartbeats.
GRAY_TROUBLES = ("block-peer-port", "cut-link", "delay", "flap", "lose-large-packets", "lose-packets", "slow-disk", "stall-disk")

EXCLUSIONS = [
    Exclusion(
        "the reports of a member rest on its knowing a leader, and not on requests that complete",
        findings=("reports/member claims writes", "reports/tolerance"),
        during=(*GRAY_TROUBLES, "damage-disk", "revert-host"),
    ),
    Exclusion(
        "the reports of a proxy rest on its probes, and ignore NOSPACE",
        findings=("reports/proxy claims writes", "reports/proxy claims reads"),
        during=(*GRAY_TROUBLES, "fill-quota"),
    ),
    Exclusion(
        "a proxy that has restarted counts a removed member's address again",
        findings=("healing/former member",),
        anywhere=("kill@proxy", "pause@proxy", "reboot@proxy"),
    ),
    Exclusion(
        "deleted backups are reported as healthy",
        findings=("backups/deleted files",),
        anywhere=("delete-backups",),
    ),
]
