"""The hosts of a run, and the operator who runs commands on them."""

import contextlib
import itertools
import pathlib
import threading
import time
from collections.abc import Callable
from typing import TypeVar

import grpc

from harness.client import STATUS, Client
from harness.protobuf import decode
from harness.timing import DEADLINE

from .applications import Applications
from .disk import Disk
from .limits import GRACE, HEALING
from .machine import HOME, Machine, Result
from .network import Network
from .observer import Observer
from .record import CheckError, Condition, Record, now
from .routes import connect, describe
from .shape import Shape
from .shell import wait_until

Value = TypeVar("Value")
#: Two actions that wait for each other must not excuse each other for good.
LONGEST_DISTURBANCE = 3 * DEADLINE


class CommandError(Exception):
    pass


def output_of(result: Result) -> str:
    if result.returncode:
        words = [word for word in result.args if not word.startswith(("nsenter", "/", "--net", "quorate1."))]
        raise CommandError(f"quorate {' '.join(words)[:120]}: {' / '.join(result.stdout.strip().splitlines()[-3:])}")
    return result.stdout


class World:
    def __init__(self, shape: Shape, seed: int, has_disks: bool, logs: pathlib.Path, is_timed: bool) -> None:
        self.shape = shape
        self.record = Record()
        self.network = Network(shape.round_trip)
        self.applications = Applications(self.record, shape, seed)
        self.logs = logs
        #: False if the machine may be busy, so that only hangs are failures.
        self.is_timed = is_timed
        self.healing_seconds = HEALING if is_timed else DEADLINE * shape.scale
        #: For new hosts.
        self.program = ""
        self.members: list[Machine] = []
        self.proxies: list[Machine] = []
        #: Copies of hosts' disks, by the host's name.
        self.images: dict[str, pathlib.Path] = {}
        #: The hosts that a step is using. Another step leaves them alone, except on the network.
        self.claimed: set[str] = set()
        self.lock = threading.Lock()
        self.round_began = now()
        self.root_certificate: pathlib.Path | None = None
        self._has_disks = has_disks
        self._machines: list[Machine] = []
        self._observers: dict[str, Observer] = {}
        self._numbers = itertools.count(1)

    @property
    def voters(self) -> list[Machine]:
        return [member for member in self.members if member.is_voter]

    def unique(self, stem: str) -> str:
        return f"{stem}{next(self._numbers)}"

    def new_machine(self, role: str) -> Machine:
        number = len(self._machines) + 1
        name = f"{'node' if role == 'member' else 'worker'}{number}"
        machine = Machine(name, number, role, self.program, self.logs, self.record)
        self._machines.append(machine)
        if role == "member":
            machine.address = self.network.add_host(name, number)
            machine.disk = Disk(machine.root) if self._has_disks else None
        return machine

    def count_voters(self, *joining: Machine) -> None:
        self.record.voters.append((now(), frozenset(each.name for each in [*self.voters, *joining])))

    def put_into_service(self, machine: Machine) -> None:
        if machine.is_voter or machine.role == "proxy":
            self.applications.start_at(machine)
        if self.is_timed and not machine.is_etcd and machine.name not in self._observers:
            self._observers[machine.name] = Observer(machine, self.record)
            self._observers[machine.name].start()

    def retire(self, machine: Machine) -> None:
        self.members = [member for member in self.members if member is not machine]
        self.images.pop(machine.name, None)
        if observer := self._observers.pop(machine.name, None):
            observer.is_stopped.set()
        self.applications.stop_at(machine.name)

    def close(self) -> None:
        for machine in self._machines:
            if machine.disk:
                machine.disk.close()
        for observer in self._observers.values():
            observer.is_stopped.set()

    def admin(self, member: Machine) -> Client:
        return connect(member.endpoint, self.root_certificate)

    def leader(self) -> Machine | None:
        for member in self.voters:
            with self.admin(member) as client, contextlib.suppress(grpc.RpcError):
                status = decode(client.call("Maintenance/Status", b"", 0.3 + 5 * self.shape.round_trip), STATUS)
                if status.get("leader") == status["header"]["member_id"]:
                    return member
        return None

    def issue(self, console: Machine, name: str) -> pathlib.Path:
        folder = HOME / self.unique(f"{name}-certificate")
        self.command(console.quorate, "cert", "issue", "--client", name, "--ttl", "1d", "--out", folder)
        return folder

    def _disturbances(self, since: float) -> list[Condition]:
        """The troubles, and what the round's other action does."""
        conditions = self.record.conditions_between(since, now())
        others = [each for each in conditions if each.began > self.round_began and each.thread is not threading.current_thread()]
        return [each for each in conditions if each.is_trouble or each in others]

    def await_calm(self) -> None:
        wait_until(lambda: not self._disturbances(now() - GRACE), LONGEST_DISTURBANCE)

    def insist(self, attempt: Callable[[], Value]) -> Value:
        """An operator repeats what failed during a trouble or another action. Any other failure is a finding."""
        first = now()
        while True:
            began = now()
            try:
                return attempt()
            except (CommandError, grpc.RpcError) as error:
                text = describe(error) if isinstance(error, grpc.RpcError) else str(error)
            self.record.note(f"failed: {text}")
            may_be_busy = not self.is_timed and now() < first + DEADLINE
            if not may_be_busy and not (self._disturbances(began - GRACE) and now() < first + LONGEST_DISTURBANCE):
                raise CheckError("healing", "failed command", text)
            wait_until(lambda: not self.record.was_troubled_since(now() - GRACE), LONGEST_DISTURBANCE)
            time.sleep(1)

    def command(self, run: Callable[..., Result], *words: object, already: str = "") -> str:
        """`already` is part of the error that means that an earlier attempt has taken effect."""

        def attempt() -> str:
            result = run(*words)
            return result.stdout if already and already in result.stdout else output_of(result)

        return self.insist(attempt)

    def expect(
        self, what: str, is_reached: Callable[[], object], despite: Condition | None = None, symptom: str = "no progress"
    ) -> None:
        """Waits for something that needs no further command. Any other disturbance than `despite` extends the wait."""
        first = began = now()
        while not wait_until(is_reached, self.healing_seconds):
            if all(each is despite for each in self._disturbances(began)) or now() > first + LONGEST_DISTURBANCE:
                raise CheckError("healing", symptom, f"not within {self.healing_seconds} s: {what}")
            began = now()
