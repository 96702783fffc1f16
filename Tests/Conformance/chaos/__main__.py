"""Runs seeds until the time is over. The exit code is 0 if all passed, 1 if one failed, and 3 if one was undecided."""

import argparse
import collections
import concurrent.futures
import fnmatch
import itertools
import os
import random
import shlex
import shutil
import signal
import sys
import threading

from harness.releases import ROOT

from . import runner
from .outcome import Options, Outcome
from .plan import Plan, plan_for
from .record import now
from .steps import KINDS


def kinds(text: str) -> frozenset[str]:
    chosen = frozenset(text.split(","))
    if unknown := chosen - KINDS.keys():
        raise argparse.ArgumentTypeError(f"no step is called {min(unknown)!r}; there are: {', '.join(sorted(KINDS))}")
    return chosen


def numbers(text: str) -> set[int]:
    return set() if text == "none" else {int(each) for each in text.split(",")}


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="Tests/Conformance/run chaos", description=__doc__)
    parser.add_argument("--time", type=float, default=0, help="begin further seeds for so many seconds (default: one seed)")
    parser.add_argument("--seed", type=int, default=random.randrange(10**9), help="the first seed (default: a new one)")
    parser.add_argument("--steps", type=numbers, help="run only this seed, with the steps of these numbers, such as 3,4, or none")
    parser.add_argument("--only", type=kinds, default=frozenset(), help="choose among these kinds of step, such as kill,compact")
    parser.add_argument("--jobs", type=positive, default=1, help="seeds at a time; each needs about half a core (default: 1)")
    parser.add_argument("--shorten", type=float, default=600, help="seconds for shortening each failure (default: 600)")
    arguments = parser.parse_args()
    try:
        plan = plan_for(arguments.seed, arguments.only)
    except ValueError as error:
        parser.error(str(error))
    if unknown := (arguments.steps or set()) - {step.number for step in plan.steps}:
        parser.error(f"seed {plan.seed} has no step {min(unknown)}")
    for name in "QUORATE_BINARY", "QUORATE_PREVIOUS_BINARY":
        if not os.access(os.environ.get(name, ""), os.X_OK):
            parser.error(f"{name} names no program. `make chaos` builds it and sets the variable.")
        os.environ[name] = os.path.abspath(os.environ[name])
    if not runner.can_run():
        parser.error("this test needs root, to create namespaces")
    return arguments


class Campaign:
    def __init__(self, arguments: argparse.Namespace) -> None:
        self.arguments = arguments
        self.options = Options()
        self.verdicts: collections.Counter[str] = collections.Counter()
        self.performed: collections.Counter[str] = collections.Counter()
        self.seconds = 0.0
        self._seeds = itertools.count(arguments.seed)
        self._end = now() + (arguments.time if arguments.steps is None else 0)
        self._lock = threading.Lock()

    def work(self) -> None:
        while not runner.is_interrupted.is_set():
            with self._lock:
                seed = next(self._seeds)
            if seed > self.arguments.seed and now() >= self._end:
                return
            plan = plan_for(seed, self.arguments.only)
            self._run(plan if self.arguments.steps is None else plan.keeping(self.arguments.steps))

    def _run(self, plan: Plan) -> None:
        folder = runner.new_folder(plan.seed)
        outcome = runner.run(plan, self.options, folder)
        verdict = outcome.verdict()
        summary = (
            f"seed {plan.seed}: {verdict}, {len(outcome.performed)} steps and {outcome.calls} calls in {outcome.seconds:.0f} s"
        )
        lines = [f"{summary} ({plan.shape})", *(f"  {line}" for line in outcome.reasons())]
        if verdict == "passed":
            shutil.rmtree(folder)
        else:
            lines += [outcome.timeline_text()] * (verdict == "FAILED") + [
                f"  logs:   {folder}",
                f"  replay: {self._command(plan)}",
            ]
        with self._lock:
            self.verdicts[verdict] += 1
            self.performed.update(outcome.performed)
            self.seconds += outcome.seconds
            print("\n".join(lines), flush=True)
        if verdict == "FAILED" and self.arguments.steps is None and self.arguments.shorten > 0:
            print(f"seed {plan.seed}, shortened: {self._command(self._shorten(plan, outcome))}", flush=True)

    def _shorten(self, plan: Plan, outcome: Outcome) -> Plan:
        failure = outcome.failures()[0]
        end = now() + self.arguments.shorten

        def still_fails(shorter: Plan) -> bool:
            folder = runner.new_folder(plan.seed)
            failures = runner.run(shorter, self.options, folder).failures()
            shutil.rmtree(folder)
            return any(each.name == failure.name for each in failures)

        return runner.shorten(plan, failure.round, still_fails, lambda: now() < end and not runner.is_interrupted.is_set())

    def _command(self, plan: Plan) -> str:
        words = [f"make chaos SEED={plan.seed} STEPS={','.join(str(step.number) for step in plan.steps) or 'none'}"]
        words += [f"ONLY={','.join(sorted(self.arguments.only))}"] * bool(self.arguments.only)
        for name in "QUORATE_BINARY", "QUORATE_PREVIOUS_BINARY":
            if not fnmatch.fnmatch(os.environ[name], f"{ROOT}/.build*/release/quorate"):
                words.append(f"{name}={shlex.quote(os.environ[name])}")
        return " ".join(words)


def main() -> int:
    arguments = parse_arguments()
    campaign = Campaign(arguments)
    for sent in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        signal.signal(sent, lambda *_: runner.is_interrupted.set())
    print(f"Testing {os.environ['QUORATE_BINARY']} from seed {arguments.seed}. A seed takes about three minutes.", flush=True)
    with concurrent.futures.ThreadPoolExecutor(arguments.jobs) as pool:
        for job in [pool.submit(campaign.work) for _ in range(arguments.jobs)]:
            job.result()
    verdicts = ", ".join(f"{count} {verdict}" for verdict, count in sorted(campaign.verdicts.items()))
    print(f"{verdicts} in {campaign.seconds / 60:.0f} minutes, with {len(campaign.performed)} of {len(KINDS)} kinds of step.")
    return 1 if campaign.verdicts["FAILED"] else 3 if campaign.verdicts["UNDECIDED"] else 0


sys.exit(main())
