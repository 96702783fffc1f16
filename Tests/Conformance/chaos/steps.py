"""The catalogue of troubles and operator's actions. A module adds to it with the decorators below."""

import dataclasses
from collections.abc import Callable

from .shape import Shape


@dataclasses.dataclass(frozen=True)
class Kind:
    name: str
    perform: Callable
    is_action: bool
    #: The seed chooses one: leader, follower, standby, proxy, or all (members).
    targets: tuple[str, ...] = ("leader", "follower", "follower")
    fits: Callable[[Shape], bool] = lambda _: True
    needs_disks: bool = False
    #: A round has at most one such step, because two could lose the quorum for good.
    changes_members: bool = False
    runs_alone: bool = False
    weight: float = 1


KINDS: dict[str, Kind] = {}


def _register(is_action: bool, options: dict) -> Callable:
    def register(perform: Callable) -> Callable:
        name = perform.__name__.replace("_", "-")
        KINDS[name] = Kind(name, perform, is_action, **options)
        return perform

    return register


def trouble(**options: object) -> Callable:
    return _register(False, options)


def action(**options: object) -> Callable:
    return _register(True, options)
