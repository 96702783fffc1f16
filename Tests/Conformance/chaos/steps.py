"""The catalogue of troubles and operator's actions. A module adds to it with the decorators below."""

import dataclasses
from collections.abc import Callable

from .shape import Shape


@dataclasses.dataclass(frozen=True)
class Kind:
    name: str
    perform: Callable
    #: For an action: hosts, data or certificates. Empty for a trouble.
    subject: str
    #: The seed chooses one: leader, follower, standby, proxy, or all (members).
    targets: tuple[str, ...] = ("leader", "follower", "follower")
    fits: Callable[[Shape], bool] = lambda _: True
    needs_disks: bool = False
    #: A round has at most one such step, because two could lose the quorum for good.
    changes_members: bool = False
    runs_alone: bool = False
    weight: float = 1

    @property
    def is_action(self) -> bool:
        return bool(self.subject)


KINDS: dict[str, Kind] = {}


def _register(subject: str, options: dict) -> Callable:
    def register(perform: Callable) -> Callable:
        name = perform.__name__.replace("_", "-")
        KINDS[name] = Kind(name, perform, subject, **options)
        return perform

    return register


def trouble(**options: object) -> Callable:
    return _register("", options)


def action(subject: str, **options: object) -> Callable:
    return _register(subject, options)
