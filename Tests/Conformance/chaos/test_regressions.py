"""Shortened plans that have failed."""

import pytest

from .plan import Plan, Step
from .shape import Shape

pytestmark = pytest.mark.slow

PLANS = {
    "a proxy leaves a member whose large packets are lost": Plan(
        1,
        Shape(v2=True),
        tuple(Step("lose-large-packets", "follower", 18, round=seed, number=seed, seed=seed) for seed in (1, 2, 3)),
    ),
    "a proxy replaces a spare connection that a firewall has forgotten": Plan(
        1, Shape(voters=1), (Step("pause", "leader", 5), Step("forget-connections", "leader", 19, delay=3.5, number=2))
    ),
    "a leader with a bad link or disk gives way": Plan(
        1,
        Shape(),
        tuple(
            Step(kind, "leader", 18, round=number, number=number, seed=number)
            for number, kind in enumerate(("lose-large-packets", "cut-link", "delay", "slow-disk"), 1)
        ),
        has_disks=True,
    ),
    "a proxy forgets the old address of a member": Plan(1, Shape(), (Step("move-member"),)),
    "a proxy forgets the members that a recovery has left out": Plan(1, Shape(), (Step("lose-quorum-and-recover", "all", 2),)),
}


@pytest.mark.parametrize("name", PLANS)
def test_a_plan_that_has_failed_passes(trial, name):
    assert trial(PLANS[name]).verdict() == "passed"
