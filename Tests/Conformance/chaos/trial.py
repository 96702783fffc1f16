"""One run of a plan. It is process 1 of its own namespaces, so that nothing outlives it: python -m chaos.trial FOLDER"""

import dataclasses
import gc
import math
import os
import pathlib
import pickle
import random
import signal
import sys
import threading
import time
import traceback

from .check_backups import check_backups
from .check_healing import await_current_proxies, await_equal_data, await_health, await_tidiness, usage_limits
from .check_reports import check_reports
from .check_safety import check_safety
from .check_service import check_proxies, check_service
from .final_reads import read_final_state
from .formation import set_up, take_image
from .limits import GRACE
from .load_monitor import LoadMonitor
from .outcome import Entry, Options, Outcome
from .plan import Plan, Step
from .record import CheckError, Finding, now
from .shell import execute, wait_until
from .steps import KINDS
from .turn import InapplicableError, Turn, names
from .world import World


@dataclasses.dataclass
class Performance:
    step: Step
    turn: Turn
    round_began: float
    ended: float = math.inf
    is_skipped: bool = False


class Trial:
    def __init__(self, plan: Plan, options: Options, folder: pathlib.Path) -> None:
        self.plan = plan
        self.world = World(plan.shape, plan.seed, plan.has_disks, folder, options.is_timed)
        self.record = self.world.record
        self.performances: list[Performance] = []
        #: Why the run cannot pass.
        self.doubts: list[str] = []
        self.load = LoadMonitor(self.record)
        self._has_failed = False

    def _on_thread_error(self, arguments: threading.ExceptHookArgs) -> None:
        self._give_up(arguments.exc_value)

    def _give_up(self, error: BaseException) -> None:
        self._has_failed = True
        if isinstance(error, CheckError):
            self.record.findings.append(error.finding)
        else:
            traceback.print_exception(error)
            self.doubts.append(f"the test itself failed: {error!r}")

    def _perform(self, performance: Performance) -> None:
        step, turn = performance.step, performance.turn
        time.sleep(step.delay)
        try:
            KINDS[step.kind].perform(turn)
            turn.note("over")
        except InapplicableError:
            turn.note("skipped, because no host fits")
            performance.is_skipped = True
        finally:
            performance.ended = now()
            turn.release()

    def _run_round(self, steps: list[Step]) -> None:
        threads = []
        self.world.round_began = now()
        for step in steps:
            title = f"step {step.number}, {step.kind} ({step.target})"
            turn = Turn(self.world, title, step.target, step.seconds, step.seed, KINDS[step.kind].is_action)
            self.performances.append(Performance(step, turn, self.world.round_began))
            threads.append(threading.Thread(target=self._perform, args=[self.performances[-1]], daemon=True))
            threads[-1].start()
        # Unlike a join, this lets a signal through that another thread has received.
        wait_until(lambda: not any(thread.is_alive() for thread in threads), math.inf, 0.05)

    def _take_images(self) -> None:
        if any(step.kind == "revert-host" for step in self.plan.steps):
            turn = Turn(self.world, "images", "all", 0, 0, is_action=False)
            for member in self.world.voters:
                with turn.condition(victims=names([member])), member.paused():
                    take_image(self.world, member, member.name)

    def _run_plan(self) -> None:
        world = self.world
        set_up(world)
        self._take_images()
        await_health(world)
        limits = usage_limits(world)
        for steps in self.plan.rounds:
            self.record.note("all is healthy")
            self._run_round(steps)
            if self._has_failed:
                return
            await_health(world)
        self.record.note("all is healthy")
        # The last trouble's lasting effects show only after the time that the checks allow.
        while world.is_timed and self.record.conditions_between(now() - GRACE - 4, now()):
            time.sleep(0.5)
        world.applications.stop()
        read_final_state(world)
        check_backups(world, random.Random(self.plan.seed))
        await_tidiness(world, limits)
        await_equal_data(world)
        await_current_proxies(world)

    def _tags(self, performance: Performance) -> set[str]:
        victims, kind = names(performance.turn.chosen), performance.step.kind
        settled = performance.round_began + performance.step.delay + GRACE / 2
        reports = (each for each in self.record.reports if each.about == "leader" and settled < each.at < performance.ended)
        has_led = any(each.value and each.host in victims for each in reports)
        role = "proxy" if performance.step.target == "proxy" else "leader" if has_led else ""
        return {kind, f"{kind}@{role}"} if role else {kind}

    def _entry(self, finding: Finding, tags: dict[int, set[str]]) -> Entry:
        so_far = [each.step for each in self.performances if each.round_began <= finding.at and not each.is_skipped]
        last = so_far[-1].round if so_far else 0
        during = {tag for step in so_far if step.round == last for tag in tags[step.number]}
        return Entry(
            dataclasses.replace(finding, at=finding.at - self.record.began),
            last,
            during,
            self.load.may_explain(finding),
        )

    def _timed_findings(self) -> list[Finding]:
        """Until the end of an upgrade, they would be those of the last release."""
        checks = [check_service, check_proxies, check_reports] if self.world.is_timed else []
        upgraded = max((each.ended for each in self.performances if each.step.kind == "upgrade"), default=0)
        return [finding for check in checks for finding in check(self.record) if finding.at > upgraded]

    def _timeline(self) -> list[tuple[float, str]]:
        return [(at - self.record.began, text) for at, text in self.record.timeline]

    def run(self) -> Outcome:
        record = self.record
        threading.excepthook = self._on_thread_error
        if self.world.is_timed:
            self.load.start()
        try:
            self._run_plan()
        except KeyboardInterrupt:
            return Outcome(timeline=self._timeline(), doubts=["the run was interrupted"], seconds=now() - record.began)
        except Exception as error:
            self._give_up(error)
        finally:
            self.world.close()
        self.load.is_stopped.set()
        self.world.applications.stop()
        findings = [*record.findings, *check_safety(record), *self._timed_findings()]
        tags = {each.step.number: self._tags(each) for each in self.performances}
        entries = [self._entry(finding, tags) for finding in sorted(findings, key=lambda finding: finding.at)]
        performed = [each.step.kind for each in self.performances if not each.is_skipped]
        return Outcome(
            entries, self._timeline(), self.doubts, self.load.longest_stall, now() - record.began, len(record.calls), performed
        )


def main(folder: pathlib.Path) -> None:
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    # A collection would pause all clients, and the record keeps most objects alive anyway.
    gc.disable()
    plan, options = pickle.loads((folder / "plan.pickle").read_bytes())
    execute("mount", "-t", "tmpfs", "-o", "size=16g,mode=755", "chaos", "/run")
    (folder / "outcome.pickle").write_bytes(pickle.dumps(Trial(plan, options, folder).run()))
    # The kernel ends the other processes, and gRPC's threads would delay a normal exit.
    os._exit(0)


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]))
