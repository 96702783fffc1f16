"""Notices when the machine that runs the test stalls, or has no processor time left."""

import pathlib
import threading

from .limits import GRACE, HEALING, REQUEST_DEADLINE
from .record import Finding, Record, now

#: A timer that is so many seconds late means a stall.
STALL = 0.5
TICK = 0.05
#: With less idle time than this share, for two seconds, requests may be slow through no fault of the daemons.
LEAST_IDLE = 0.05


def _processor_times() -> tuple[int, int]:
    """The time that was free or given to niced processes, and all time."""
    times = [int(each) for each in pathlib.Path("/proc/stat").read_text().split()[1:9]]
    _, nice, _, idle, waiting, *_ = times
    return nice + idle + waiting, sum(times)


class LoadMonitor(threading.Thread):
    def __init__(self, record: Record) -> None:
        super().__init__(daemon=True)
        self.is_stopped = threading.Event()
        self.longest_stall = 0.0
        self._record = record
        self._overloads: list[tuple[float, float]] = []

    def _overloaded_seconds(self, first: float, last: float) -> float:
        return sum(max(0, min(ended, last) - max(began, first)) for began, ended in self._overloads)

    def may_explain(self, finding: Finding) -> bool:
        if finding.check == "safety" or finding.symptom == "crash":
            return False
        if finding.check in ("service", "proxy", "reports") or finding.symptom == "failed command":
            return self._overloaded_seconds(finding.at - GRACE, finding.at + REQUEST_DEADLINE) > 0
        return self._overloaded_seconds(finding.at - HEALING, finding.at) > HEALING / 2

    def run(self) -> None:
        since, (free, total) = now(), _processor_times()
        while True:
            began = now()
            if self.is_stopped.wait(TICK):
                return
            if (late := now() - began - TICK) > STALL:
                self._record.note(f"the machine stalled for {late:.1f} s")
                self.longest_stall = max(self.longest_stall, late)
                self._overloads.append((began, now()))
            if now() > since + 2:
                new_free, new_total = _processor_times()
                if new_free - free < LEAST_IDLE * (new_total - total):
                    self._overloads.append((since, now()))
                since, free, total = now(), new_free, new_total
