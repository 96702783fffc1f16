import os

import pytest

from . import runner
from .outcome import Options


@pytest.fixture
def trial(tmp_path, reference):
    """Runs a plan: trial(plan, options, program). Returns the outcome, and prints its timeline."""
    if not runner.can_run():
        pytest.skip("needs root")

    def run(plan, options=None, program=None):
        options = options or Options()
        outcome = runner.run(plan, options, tmp_path, {"QUORATE_BINARY": str(program or os.environ["QUORATE_BINARY"])})
        print(outcome.timeline_text(), *outcome.reasons(), sep="\n")
        return outcome

    return run
