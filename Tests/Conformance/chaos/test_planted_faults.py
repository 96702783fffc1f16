"""Each check fails for a fault that a wrapper plants in the program, and passes the same steps without it."""

import os

import pytest

from .plan import Plan, Step
from .shape import Shape

pytestmark = pytest.mark.slow
ALONE = Shape(voters=1, backups=True)


def settings(role, *lines):
    """Adds them to the configuration at the first start."""
    added = "; ".join(f'echo "{line}" >> "$3"' for line in lines)
    return f'[ "$1 $2" != "{role} --config-file" ] || grep -qx "{lines[0]}" "$3" || {{ {added}; sync -f "$3"; }}'


#: By the finding that it must cause: the wrapper's commands, the shape, and the step.
FAULTS = {
    "safety/history": (
        settings("member", "unsafe-no-fsync: true", "backend-batch-interval: 3s"),
        ALONE,
        Step("cut-power", "all", 2, delay=5),
    ),
    "service/direct": (settings("member", "election-timeout: 20000"), Shape(), Step("pause", "leader", 18)),
    "proxy/read": (settings("proxy", "probe-timeout: 30s", "policy: round-robin"), Shape(), Step("pause", "follower", 18)),
    "reports/member claims writes": (
        '[ "$1" != status ] || { "$real" "$@" | sed "/^UNHEALTHY member/s/$/, clients can read and write/"; exit; }',
        Shape(),
        Step("cut-from-peers", "follower", 28),
    ),
    "healing/unit": ('[ "$1" != proxy ] || mkdir "$3.started" || exit 1', ALONE, Step("kill", "proxy")),
    "backups/wrong data": (
        '[ "$1 $2 $3" != "backup restore --revision" ] || { shift 4; set -- backup restore --revision 1 "$@"; }',
        ALONE,
        Step("back-up"),
    ),
}


@pytest.mark.parametrize("is_planted", [True, False], ids=["planted", "control"])
@pytest.mark.parametrize("finding", FAULTS)
def test_a_check_finds_its_fault(trial, tmp_path, finding, is_planted):
    commands, shape, step = FAULTS[finding]
    wrapper = tmp_path / "quorate"
    wrapper.write_text(f'#!/bin/sh\nreal="{os.environ["QUORATE_BINARY"]}"\n{commands * is_planted}\nexec "$real" "$@"\n')
    wrapper.chmod(0o755)
    outcome = trial(Plan(1, shape, (step,), has_disks=True), program=wrapper)
    assert outcome.verdict() == ("FAILED" if is_planted else "passed")
    assert (finding in {each.name for each in outcome.failures()}) == is_planted
