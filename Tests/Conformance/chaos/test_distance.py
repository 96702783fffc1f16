"""A cluster and its proxy, set up with `init` and `join`, on hosts that are 600 ms apart."""

import pytest

from .outcome import Options
from .plan import Plan, Step
from .shape import Shape

pytestmark = pytest.mark.slow
KINDS = ("run-commands", "restart", "add-member", "remove-member")


def test_clients_and_commands_complete_among_distant_hosts(trial):
    steps = tuple(Step(kind, round=number, number=number, seed=number) for number, kind in enumerate(KINDS, 1))
    outcome = trial(Plan(1, Shape(proxies=1, v2=True, distant=True), steps), Options(is_timed=False))
    assert outcome.verdict() == "passed"
    assert outcome.performed == list(KINDS)
