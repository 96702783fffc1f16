"""What a step has at hand while it runs."""

import contextlib
import random
import time
from collections.abc import Iterable, Iterator

from .machine import Machine
from .record import Condition, Names, now
from .world import World


class InapplicableError(Exception):
    """Earlier steps have left no host that this one could use."""


def names(machines: Iterable[Machine]) -> Names:
    return frozenset(machine.name for machine in machines)


class Turn:
    def __init__(self, world: World, title: str, target: str, seconds: float, seed: int, is_action: bool) -> None:
        self.world = world
        self.target = target
        self.seconds = seconds
        self.chance = random.Random(seed)
        self.chosen: list[Machine] = []
        self._title = title
        self._is_action = is_action
        self._claimed: set[str] = set()

    def note(self, text: str) -> None:
        self.world.record.note(f"{self._title}: {text}")

    def require(self, condition: object) -> None:
        if not condition:
            raise InapplicableError

    def _candidates(self) -> list[Machine]:
        world = self.world
        if self.target in ("leader", "follower"):
            leader = world.leader()
            # If another step has the leader, or there is none, a follower will do.
            preferred = [each for each in world.voters if (each is leader) == (self.target == "leader")]
            self.chance.shuffle(preferred)
            return preferred + [each for each in world.voters if each not in preferred]
        standbys = [member for member in world.members if not member.is_voter]
        options = {"proxy": world.proxies, "standby": standbys, "all": world.members}[self.target]
        return self.chance.sample(options, len(options))

    def victims(self, claim: bool = True, etcd: bool = False) -> list[Machine]:
        """The step's target. Only `etcd=True` may choose that member alone: how it fails slowly is not ours to test."""
        candidates = self._candidates()
        with self.world.lock:
            free = [each for each in candidates if not claim or each.name not in self.world.claimed]
            self.chosen = free if self.target == "all" else [each for each in free if etcd or not each.is_etcd][:1]
            self.require(self.chosen)
            if claim:
                self._claim(self.chosen)
        self.note(", ".join(sorted(names(self.chosen))))
        return self.chosen

    def console(self) -> Machine:
        """A voter's host for the operator's commands. If all are in trouble, the operator waits."""
        while True:
            with self.world.lock:
                usable = [each for each in self.world.voters if not each.is_etcd and each not in self.chosen]
                self.require(usable)
                if free := [each for each in usable if each.name not in self.world.claimed - self._claimed]:
                    machine = self.chance.choice(free)
                    self._claim([machine])
                    self.note(f"the operator is on {machine.name}")
                    return machine
            time.sleep(0.2)

    def new_member(self) -> Machine:
        with self.world.lock:
            machine = self.world.new_machine("member")
            self._claim([machine])
        return machine

    def _claim(self, machines: list[Machine]) -> None:
        self._claimed |= names(machines)
        self.world.claimed |= self._claimed

    def release(self) -> None:
        with self.world.lock:
            self.world.claimed -= self._claimed

    @contextlib.contextmanager
    def condition(self, **fields: object) -> Iterator[Condition]:
        condition = Condition(**{"is_trouble": not self._is_action, **fields})
        condition.onsets.append(condition.began)
        self.world.record.conditions.append(condition)
        try:
            yield condition
        finally:
            condition.ended = now()

    def wait(self) -> None:
        time.sleep(self.seconds)

    def ticks(self) -> Iterator[None]:
        """Repeats until the step's time is over."""
        end = now() + self.seconds
        while now() < end:
            yield
