"""Three members with default settings, each with its own network namespace and disk."""

import concurrent.futures
import contextlib
import dataclasses
import pathlib
from collections.abc import Iterator
from typing import Self

from slow_flushes import Flushes

from chaos.disk import Disk
from chaos.network import Network, enter
from chaos.shell import execute
from harness import releases
from harness.cluster import Cluster
from harness.daemon import Daemon, Software
from harness.timing import AS_SHIPPED

LOOPBACK = "127.0.0.1"


class Host(Daemon):
    def __init__(self, software: Software, logs: pathlib.Path, network: Network, name: str, **options: object) -> None:
        point = pathlib.Path("/run", name)
        point.mkdir()
        # The log is not on the member's disk, so that a stall does not block it.
        super().__init__(software, logs / name, name, data_dir=point / "data", **options)
        self.number = int(name.removeprefix("m"))
        self.address = network.add_host(name, self.number)
        self.disk = Disk(point)
        self.flushes = Flushes()

    @property
    def endpoint(self) -> str:
        return super().endpoint.replace(LOOPBACK, self.address)

    @property
    def peer_url(self) -> str:
        return super().peer_url.replace(LOOPBACK, self.address)

    def arguments(self) -> list[str]:
        return [word.replace(LOOPBACK, self.address) for word in super().arguments()]

    def spawn(self, arguments: list[str] | None = None) -> Self:
        """The process inherits its namespace and its filter from a thread that exists only for that purpose."""

        def spawn_inside() -> Self:
            enter(self.name)
            self.flushes.intercept()
            return Daemon.spawn(self, arguments)

        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            return thread.submit(spawn_inside).result()


@dataclasses.dataclass(frozen=True)
class Hosts:
    """The members, by their roles before the trouble."""

    network: Network
    leader: Host
    #: The follower that serves the clients.
    serving: Host
    other: Host

    @property
    def members(self) -> list[Host]:
        return [self.leader, self.serving, self.other]


@contextlib.contextmanager
def bootstrapped(software: Software, logs: pathlib.Path) -> Iterator[Hosts]:
    """The caller must be process 1 of its own namespaces, because only its exit removes the members, mounts and links."""
    execute("mount", "-t", "tmpfs", "-o", "size=16g,mode=755", "failures", "/run")
    network = Network()

    def make(software: Software, _directory: str, **options: object) -> Host:
        return Host(software, logs, network, **options)

    cluster = Cluster(make, [software] * 3, releases.newest("3.5"), timing=AS_SHIPPED)
    try:
        leader = cluster.start().leader()
        yield Hosts(network, leader, *(each for each in cluster.members if each is not leader))
    finally:
        for each in cluster.members:
            each.disk.close()
