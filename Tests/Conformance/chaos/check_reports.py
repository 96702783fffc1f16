"""Check 4: a report agrees with what the host's clients have experienced for some time, and go on experiencing."""

from collections.abc import Iterator

from .limits import GRACE, SLOW
from .record import Finding, Record, Report, Request


def _around(record: Record, host: str, at: float, *kinds: str) -> list[Request]:
    """The requests around a report, or none if the host had no clients for a part of that time."""
    experience = record.experiences.get(host)
    if not experience or at - GRACE < experience.began or experience.ended < at + GRACE:
        return []
    return experience.between(at - GRACE, at + SLOW, *kinds)


def _has_failed(record: Record, host: str, at: float, kind: str) -> bool:
    """No such request succeeded, and calls were still failing after the report."""
    requests = _around(record, host, at, kind)
    if not requests or not all(each.error for each in requests) or record.is_hidden(host, at, at + SLOW):
        return False
    return any(each.error and each.ended > at + 1 for each in _around(record, host, at, kind, "read"))


def _is_recovering(record: Record, at: float) -> bool:
    """A call may still be waiting out a trouble that has ended."""
    return any(each.ended < at + SLOW for each in record.conditions_between(at - GRACE, at))


def _has_worked(record: Record, host: str, at: float) -> bool:
    requests = _around(record, host, at, "read", "write")
    return bool(requests) and all(not each.error and each.ended - each.began < SLOW / 4 for each in requests)


def _check_tolerance(record: Record, report: Report) -> Iterator[Finding]:
    voters = record.voters_at(report.at)
    if voters != record.voters_at(report.at - GRACE - SLOW):
        return
    failed = sorted(name for name in voters if _has_failed(record, name, report.at, "read"))
    spare = max(0, (len(voters) - 1) // 2 - len(failed))
    if report.value > spare and failed:
        text = (
            f"{report.host} reports that {report.value:.0f} more may fail, but {', '.join(failed)} served no read for {GRACE} s"
        )
        yield Finding("reports", "tolerance", text, report.at)


def check_reports(record: Record) -> Iterator[Finding]:
    values: dict[str, float] = {}
    for report in record.reports:
        subject = f"{report.source} of {report.host}"
        # One sample may rightly show an outage that was too short for the clients to notice.
        stays_bad = not report.value and not values.get(subject, True)
        values[subject] = report.value
        if report.about == "stopped daemon" and report.value:
            yield Finding("reports", "stopped daemon", f"{subject} succeeds although {report.text} is down", report.at)
        if report.about in ("leader", "stopped daemon") or _is_recovering(record, report.at):
            continue
        if report.about == "tolerance":
            yield from _check_tolerance(record, report)
        elif report.value and _has_failed(record, report.host, report.at, report.about):
            role = "proxy" if record.experiences[report.host].role == "proxy" else "member"
            text = f"{subject} is good, but no {report.about} succeeded for {GRACE} s. {report.text}"
            yield Finding("reports", f"{role} claims {report.about}s", text, report.at)
        elif stays_bad and _has_worked(record, report.host, report.at):
            yield Finding(
                "reports", "false alarm", f"{subject} is bad, but all succeeded for {GRACE} s. {report.text}", report.at
            )
