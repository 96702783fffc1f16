"""What a seed chooses. Each step has a seed of its own, so that leaving one out changes no other."""

import dataclasses
import itertools
import random

from . import access_actions, command_actions, data_actions, host_troubles, membership_actions, network_troubles  # noqa: F401
from .shape import Shape
from .steps import KINDS, Kind

ROUNDS = 6
#: Of the seeds whose shape allows it.
DISTANT_SHARE = 0.45
#: Among distant hosts, these come first. Each round takes minutes there, so there are fewer.
DISTANT_OPENING, DISTANT_ROUNDS = ("run-commands", "add-member"), 4
#: The others move much data, make all clients log in repeatedly, or time their troubles for the shipped timeouts.
DISTANT_KINDS = frozenset(
    ["add-member", "remove-member", "lose-and-replace-host", "move-member", "move-leader", "restart", "restart-cluster"]
    + ["kill", "pause", "isolate", "compact", "defragment", "back-up", "revoke", "rotate-cas"]
)


@dataclasses.dataclass(frozen=True)
class Step:
    kind: str
    target: str = "follower"
    #: How long a trouble lasts.
    seconds: float = 0
    #: The steps of a round overlap. The next round begins when all is healthy again.
    round: int = 1
    #: From the start of its round.
    delay: float = 0
    number: int = 1
    seed: int = 0


@dataclasses.dataclass(frozen=True)
class Plan:
    seed: int
    shape: Shape
    steps: tuple[Step, ...]
    #: Kept when steps are left out, because it changes the timing.
    has_disks: bool = False

    @property
    def rounds(self) -> list[list[Step]]:
        return [list(steps) for _, steps in itertools.groupby(self.steps, lambda step: step.round)]

    def keeping(self, numbers: set[int]) -> "Plan":
        """An upgrade stays, or the other steps would test the last release."""
        return dataclasses.replace(
            self, steps=tuple(step for step in self.steps if step.number in numbers or step.kind == "upgrade")
        )


def _may_overlap(one: Kind, other: Kind) -> bool:
    """Two operators may work at once if one looks after the hosts, and the other after the data."""
    if one.runs_alone or other.runs_alone or (one.changes_members and other.changes_members):
        return False
    return not (one.is_action and other.is_action) or {one.subject, other.subject} == {"hosts", "data"}


def _choose_kinds(chance: random.Random, kinds: list[Kind]) -> list[Kind]:
    def choose(options: list[Kind]) -> list[Kind]:
        return chance.choices(options, [kind.weight for kind in options]) if options else []

    (first,) = choose(kinds)
    partners = [kind for kind in kinds if _may_overlap(first, kind)]
    return [first, *choose(partners)] if chance.random() < 0.6 else [first]


def _choose_target(chance: random.Random, kind: Kind, shape: Shape) -> str:
    absent = {"standby": not shape.standby, "follower": shape.voters == 1}
    return chance.choice([target for target in kind.targets if not absent.get(target)] or ["follower"])


def _choose_seconds(chance: random.Random) -> float:
    """About an election timeout, longer than the time that the checks allow, or longer than the watchdog's."""
    low, high = chance.choices([(0.5, 4), (14, 20), (32, 36)], [7, 12, 1])[0]
    return round(chance.uniform(low, high), 1)


def _is_distant(seed: int, shape: Shape, only: frozenset[str]) -> bool:
    """With a generator of its own, which leaves the choices of all other seeds alone."""
    # At a distance, the flood stays within its limits, and the five calls of a v2 wait take longer than the checks allow.
    # The checks visit one host after another, so five voters would not finish in time.
    fits = shape.voters == 3 and not (shape.etcd or shape.previous_release or shape.limits or shape.v2) and only <= DISTANT_KINDS
    return fits and random.Random(f"{seed}/distance").random() < DISTANT_SHARE


def plan_for(seed: int, only: frozenset[str] = frozenset()) -> Plan:
    """With `only`, the seed chooses among those kinds of step, and a shape that they all fit."""
    chance = random.Random(seed)
    for _ in range(1000):
        shape = Shape.chosen(chance)
        if all(KINDS[name].fits(shape) for name in only):
            break
    else:
        raise ValueError(f"no shape fits all of {', '.join(sorted(only))}")
    kinds = [kind for name, kind in sorted(KINDS.items()) if kind.fits(shape) and kind.weight and (not only or name in only)]
    rounds = [[KINDS["upgrade"]]] if shape.previous_release else []
    if _is_distant(seed, shape, only):
        shape = dataclasses.replace(shape, distant=True)
        kinds = [kind for kind in kinds if kind.name in DISTANT_KINDS]
        rounds = [] if only else [[KINDS[name]] for name in DISTANT_OPENING]
    while kinds and len(rounds) < (DISTANT_ROUNDS if shape.distant else ROUNDS):
        repeatable = [each for each in rounds if each[0].weight]
        rounds.append(chance.choice(repeatable) if repeatable and chance.random() < 0.15 else _choose_kinds(chance, kinds))
    steps: list[Step] = []
    for number, chosen in enumerate(rounds, 1):
        for index, kind in enumerate(chosen):
            delay = round(chance.choice([0, chance.uniform(0, 1), chance.uniform(1, 6)]), 1) if index else 0
            target, seconds = _choose_target(chance, kind, shape), round(_choose_seconds(chance) * shape.scale, 1)
            steps.append(Step(kind.name, target, seconds, number, delay, len(steps) + 1, chance.getrandbits(32)))
    return Plan(seed, shape, tuple(steps), any(KINDS[step.kind].needs_disks for step in steps))
