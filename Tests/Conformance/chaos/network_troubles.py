"""Partitions, loss and delay."""

import contextlib
import itertools
import time
from collections.abc import Callable, Iterable

from .machine import Machine
from .network import CLIENTS, between, sent_by, sent_to
from .record import now
from .shape import Shape
from .steps import trouble
from .turn import Turn, names

ANY_MEMBER = ("leader", "leader", "follower", "follower", "standby")
ANY_OR_ALL = (*ANY_MEMBER, "all")


def has_peers(shape: Shape) -> bool:
    return shape.voters > 1


def packets_of(machine: Machine) -> list[str]:
    return [sent_by(machine.number), sent_to(machine.number)]


def _drop(
    turn: Turn, matches: Callable[[Machine], Iterable[str]], hides: bool = True, etcd: bool = False, is_erratic: bool = False
) -> None:
    victims = turn.victims(claim=False, etcd=etcd)
    with turn.condition(victims=names(victims), hidden=names(victims if hides else []), is_erratic=is_erratic):
        with turn.world.network.dropping([match for victim in victims for match in matches(victim)]):
            turn.wait()


@trouble(targets=ANY_OR_ALL, weight=2)
def isolate(turn: Turn) -> None:
    _drop(turn, packets_of, etcd=True)


@trouble(targets=ANY_OR_ALL, fits=has_peers, weight=1.5)
def cut_from_peers(turn: Turn) -> None:
    def matches(victim: Machine) -> list[str]:
        clients = sent_to(CLIENTS).split()[-1]
        return [f"{sent_by(victim.number)} ip daddr != {clients}", f"{sent_to(victim.number)} ip saddr != {clients}"]

    _drop(turn, matches, hides=False, etcd=True)


@trouble(targets=("leader", "follower", "all", "all"), weight=1.5)
def cut_from_clients(turn: Turn) -> None:
    _drop(turn, lambda victim: between(victim.number, CLIENTS), etcd=True)


@trouble(targets=ANY_MEMBER)
def cut_one_way(turn: Turn) -> None:
    direction = turn.chance.choice([sent_by, sent_to])
    _drop(turn, lambda victim: [direction(victim.number)])


@trouble(fits=has_peers)
def block_peer_port(turn: Turn) -> None:
    """The connections that the victim has opened still work."""
    _drop(turn, lambda victim: [f"{sent_to(victim.number)} tcp dport 2380"], hides=False)


@trouble(fits=has_peers)
def cut_link(turn: Turn) -> None:
    """Two voters lose each other, and the rest reach both."""
    (one,) = turn.victims(claim=False)
    others = [each for each in turn.world.voters if each is not one]
    turn.require(len(others) > 1)
    other = turn.chance.choice(others)
    turn.chosen = [one, other]
    turn.note(f"and {other.name}")
    matches = turn.chance.sample(between(one.number, other.number), turn.chance.choice([1, 2]))
    # An etcd leader does not give way. Its lost follower then serves nobody, although it could still vote for a successor.
    stranded = names([one] if other.is_etcd else [])
    with turn.condition(weakened=names([one]), victims=stranded, hidden=stranded), turn.world.network.dropping(matches):
        turn.wait()


@trouble(targets=("all",), fits=lambda shape: shape.voters == 5)
def split(turn: Turn) -> None:
    """The largest minority is cut off from the other members, but not from the clients."""
    members, voters = turn.world.members, turn.world.voters
    minority = turn.chosen = turn.chance.sample(voters, (len(voters) - 1) // 2)
    turn.require(minority)
    turn.note(", ".join(sorted(names(minority))))
    pairs = itertools.product(minority, [each for each in members if each not in minority])
    matches = [match for one, other in pairs for match in between(one.number, other.number)]
    with turn.condition(victims=names(minority)), turn.world.network.dropping(matches):
        turn.wait()


@trouble(targets=ANY_OR_ALL)
def lose_packets(turn: Turn) -> None:
    percent = turn.chance.choice([10, 30])
    _drop(turn, lambda victim: [f"{match} numgen random mod 100 < {percent}" for match in packets_of(victim)], is_erratic=True)


@trouble()
def lose_large_packets(turn: Turn) -> None:
    """As with a wrong MTU."""
    directions = turn.chance.choice([1, 2])
    _drop(turn, lambda victim: [f"{match} meta length > 1400" for match in packets_of(victim)[:directions]])


@trouble(targets=ANY_MEMBER)
def flap(turn: Turn) -> None:
    (victim,) = turn.victims(claim=False)
    down, up = turn.chance.choice([(0.6, 0.9), (2, 2)])
    with turn.condition(victims=names([victim]), hidden=names([victim])) as condition:
        for _ in turn.ticks():
            condition.onsets.append(now())
            with turn.world.network.dropping(packets_of(victim)):
                time.sleep(down)
            time.sleep(up)


@trouble(targets=ANY_OR_ALL)
def delay(turn: Turn) -> None:
    victims = turn.victims(claim=False)
    seconds = turn.chance.choice([0.05, 0.3])
    with turn.condition(victims=names(victims), hidden=names(victims)), contextlib.ExitStack() as stack:
        for victim in victims:
            stack.enter_context(turn.world.network.delaying(victim.number, seconds))
        turn.wait()


@trouble(fits=lambda shape: not shape.etcd)
def forget_connections(turn: Turn) -> None:
    """As a firewall does: the present connections stay silent for good, and new ones work. etcd would not notice."""
    (victim,) = turn.victims(claim=False)
    with turn.condition(victims=names([victim]), hidden=names([victim])):
        turn.world.network.forget_connections(victim.name)
        time.sleep(max(turn.seconds, 10))
