"""One short seed, with the checks that do not measure latency."""

import dataclasses

import pytest

from .outcome import Options
from .plan import plan_for

SEED = 124
#: These need neither loop devices nor a wait for the end of other troubles.
QUICK_STEPS = frozenset(["compact", "defragment", "isolate", "kill", "pause", "restart"])


# Beside other tests, its clients and daemons get too little processor time to finish within the limit.
@pytest.mark.exclusive
def test_a_short_seed_passes(trial):
    plan = plan_for(SEED, QUICK_STEPS)
    assert plan.shape.voters == 3 and plan.shape.backups and not plan.shape.previous_release, "choose another seed"
    steps = [
        dataclasses.replace(step, seconds=min(step.seconds, 3), delay=step.delay / 3) for step in plan.steps if step.round <= 3
    ]
    options = Options(is_timed=False)
    outcome = trial(dataclasses.replace(plan, steps=tuple(steps)), options)
    assert outcome.verdict() == "passed"
    assert len(outcome.performed) == len(steps)
