"""Starts and stops the clients of each member and proxy."""

import itertools
import pathlib
import random
import threading
from collections.abc import Callable

from .key_clients import Watcher, Writer, keep_listing, keep_reading
from .lock_client import Locker
from .machine import Machine
from .record import Experience, Record
from .routes import Route, connect
from .shape import Shape
from .unwelcome_clients import Visitor
from .v2_client import Counter

#: gRPC would otherwise grow its window, and read ahead for the slow watcher.
FIXED_WINDOW = [("grpc.http2.bdp_probe", 0)]


class Applications:
    def __init__(self, record: Record, shape: Shape, seed: int) -> None:
        self.routes: dict[str, Route] = {}
        self.watchers: list[Watcher] = []
        self.lockers: list[Locker] = []
        self.visitors: list[Visitor] = []
        #: Of the clients that connect directly.
        self.certificate: pathlib.Path | None = None
        self._record = record
        self._shape = shape
        self._seed = seed
        self._numbers = itertools.count()
        self._counter = Counter(record, shape.authentication)
        self._slow_routes: dict[str, Route] = {}
        self._threads: dict[str, list[threading.Thread]] = {}

    def _route(self, machine: Machine, experience: Experience, options: list[tuple[str, int]]) -> Route:
        is_proxy = machine.role == "proxy"
        return Route(
            machine.name,
            experience,
            lambda: connect(machine.endpoint, None if is_proxy else self.certificate, options),
            logs_in=is_proxy and self._shape.authentication,
        )

    def start_at(self, machine: Machine) -> None:
        record, name = self._record, machine.name
        role = "proxy" if machine.role == "proxy" else "etcd" if machine.is_etcd else "direct"
        record.experiences[name] = Experience(role)
        route = self.routes[name] = self._route(machine, record.experiences[name], [])
        start = max((call.revision for call in list(record.calls)), default=0) + 1
        watchers = [Watcher(route, record, self._chance(), start)]
        if role == "proxy" or self._chance().random() < 0.4:
            self._slow_routes[name] = self._route(machine, Experience(role), FIXED_WINDOW)
            watchers.append(Watcher(self._slow_routes[name], record, self._chance(), start, is_slow=True))
        self.watchers += watchers
        self.lockers.append(Locker(route, record))
        chance = self._chance()
        tasks: list[Callable[[], None]] = [
            Writer(next(self._numbers), self._seed, route, record).run,
            lambda: keep_reading(route, record),
            self.lockers[-1].run,
            *(watcher.run for watcher in watchers),
        ]
        # At a distance, TCP needs seconds for a list, and the other calls on its connection would wait behind it.
        if not self._shape.distant:
            tasks.append(lambda: keep_listing(route, record, chance))
        if role == "proxy" and self._shape.v2:
            tasks.append(lambda: self._counter.keep_counting(route, machine.endpoint))
        self._threads[name] = [threading.Thread(target=task, daemon=True) for task in tasks]
        for thread in self._threads[name]:
            thread.start()

    def _chance(self) -> random.Random:
        return random.Random(f"{self._seed}/client/{next(self._numbers)}")

    def add_visitor(self, visitor: Visitor) -> None:
        self.visitors.append(visitor)
        visitor.start()

    def reconnect(self, name: str) -> None:
        for routes in self.routes, self._slow_routes:
            if name in routes:
                routes[name].reconnect()

    def stop_at(self, *names: str) -> None:
        closing = [routes.pop(name) for name in names for routes in (self.routes, self._slow_routes) if name in routes]
        self.watchers = [each for each in self.watchers if each.route.name not in names]
        self.lockers = [each for each in self.lockers if each.route.name not in names]
        for route in closing:
            route.close()
        for name in names:
            for thread in self._threads.pop(name, []):
                thread.join()
        for route in closing:
            route.disconnect()

    def stop(self) -> None:
        for visitor in self.visitors:
            visitor.is_stopped.set()
        self.stop_at(*self.routes)
        for visitor in self.visitors:
            visitor.join()
