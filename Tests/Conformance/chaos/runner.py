"""Runs a plan in namespaces of its own, and shortens one that fails."""

import contextlib
import os
import pathlib
import pickle
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable

from harness.releases import ROOT
from harness.timing import DEADLINE

from .limits import SCALE_VARIABLE
from .outcome import Options, Outcome
from .plan import Plan
from .record import now

#: A run that takes longer is undecided.
LONGEST_RUN = 1500
#: The trial thaws its disks on SIGTERM.
UNSHARE = ["unshare", "--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child=SIGTERM"]

is_interrupted = threading.Event()


def can_run() -> bool:
    return subprocess.run([*UNSHARE, "true"], capture_output=True, check=False).returncode == 0


def new_folder(seed: int) -> pathlib.Path:
    failures = pathlib.Path(os.environ.get("FAILURES_DIR") or ROOT / ".build/failures")
    failures.mkdir(parents=True, exist_ok=True)
    return pathlib.Path(tempfile.mkdtemp(prefix=f"chaos-{seed}.", dir=failures)).resolve()


def _stop(unshare: subprocess.Popen) -> None:
    """Signals the trial itself, because `unshare` then exits only when the namespaces are empty."""
    if unshare.poll() is None:
        with contextlib.suppress(OSError, ValueError, subprocess.TimeoutExpired):
            os.kill(int(pathlib.Path(f"/proc/{unshare.pid}/task/{unshare.pid}/children").read_text()), signal.SIGTERM)
            unshare.wait(DEADLINE)
    unshare.kill()
    unshare.wait()


def run(plan: Plan, options: Options, folder: pathlib.Path, environment: dict[str, str] | None = None) -> Outcome:
    """Leaves the processes' logs and the timeline in `folder`."""
    (folder / "plan.pickle").write_bytes(pickle.dumps((plan, options)))
    variables = os.environ | {"GRPC_VERBOSITY": "NONE", "GRPC_ENABLE_FORK_SUPPORT": "0"} | (environment or {})
    variables[SCALE_VARIABLE] = str(plan.shape.scale)
    deadline = now() + LONGEST_RUN
    with (folder / "trial.log").open("wb") as log:
        command = [*UNSHARE, sys.executable, "-m", "chaos.trial", folder]
        trial = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=variables, start_new_session=True)
        try:
            while trial.poll() is None and now() < deadline and not is_interrupted.wait(0.2):
                pass
        finally:
            _stop(trial)
    if trial.returncode:
        last_line = (folder / "trial.log").read_text().strip().rpartition("\n")[2]
        return Outcome(doubts=[f"the run did not finish: {last_line or 'it was interrupted'}"])
    outcome = pickle.loads((folder / "outcome.pickle").read_bytes())
    (folder / "timeline.log").write_text(outcome.timeline_text(with_all_findings=True) + "\n")
    return outcome


def shorten(plan: Plan, last_round: int, still_fails: Callable[[Plan], bool], may_go_on: Callable[[], bool]) -> Plan:
    """Real processes do not repeat exactly, so a step is left out only if the failure has been seen without it."""
    plan = plan.keeping({step.number for step in plan.steps if step.round <= last_round})
    alone = plan.keeping({step.number for step in plan.steps if step.round == last_round})
    if alone != plan and may_go_on() and still_fails(alone):
        plan = alone
    for step in plan.steps:
        shorter = plan.keeping({each.number for each in plan.steps} - {step.number})
        if shorter != plan and shorter.steps and may_go_on() and still_fails(shorter):
            plan = shorter
    return plan
