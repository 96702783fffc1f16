"""A network namespace for each member's host, and a router between them and the clients.

Packets are lost at the router, so that no sender is told. The clients and the proxies share the namespace of the test itself.
"""

import contextlib
import ctypes
import itertools
import os
import pathlib
import subprocess
import sys
from collections.abc import Iterable, Iterator

from .shell import execute

CLIENTS = 200
CLONE_NEWNET = 0x40000000
#: The device from which packets return to the router when they have covered the distance between two hosts.
DISTANCE = "distance"
#: The address and the port of each end.
Connection = tuple[tuple[str, ...], tuple[str, ...]]


def subnet(number: int) -> str:
    return f"10.77.{number}.0/24"


def inside(namespace: str) -> list[str]:
    return ["nsenter", f"--net=/run/netns/{namespace}"]


def enter(namespace: str) -> None:
    """Moves only the calling thread."""
    with open(f"/run/netns/{namespace}") as file:
        if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), CLONE_NEWNET):
            raise OSError(os.strerror(ctypes.get_errno()))


def sent_by(number: int) -> str:
    return f"ip saddr {subnet(number)}"


def sent_to(number: int) -> str:
    return f"ip daddr {subnet(number)}"


def between(one: int, other: int) -> list[str]:
    return [f"{sent_by(one)} {sent_to(other)}", f"{sent_by(other)} {sent_to(one)}"]


def _connections(namespace: str) -> list[Connection]:
    """Those of a host with other hosts."""
    lines = execute(*inside(namespace), "ss", "-4Htn", "state", "established").splitlines()
    connections = [tuple(tuple(end.split(":")) for end in line.split()[-2:]) for line in lines]
    return [(own, other) for own, other in connections if own[0] != other[0]]


class Network:
    def __init__(self, round_trip: float = 0) -> None:
        self._forgotten: set[Connection] = set()
        self._tables = itertools.count(100)
        execute("ip", "netns", "add", "router")
        settings = "echo 1 > ip_forward; echo 0 > conf/all/rp_filter; echo 0 > conf/default/rp_filter"
        execute(*inside("router"), "sh", "-ec", f"cd /proc/sys/net/ipv4; {settings}")
        self._connect([], CLIENTS)
        # The rules of troubles come before this one, so a delay adds to the distance.
        self._lasting = contextlib.ExitStack()
        if round_trip:
            self._lasting.enter_context(self._detour(DISTANCE, f"not iif {DISTANCE}", round_trip / 2))

    def add_host(self, namespace: str, number: int) -> str:
        """Returns the host's address."""
        execute("ip", "netns", "add", namespace)
        return self._connect(inside(namespace), number)

    def _connect(self, prefix: list[str], number: int) -> str:
        address, gateway = f"10.77.{number}.2", f"10.77.{number}.1"
        commands = [
            f"link add eth0 type veth peer name host{number} netns router",
            f"address add {address}/24 dev eth0",
            "link set eth0 up",
            "link set lo up",
            f"route add default via {gateway}",
        ]
        execute(*prefix, "ip", "-batch", "-", stdin="\n".join(commands))
        self._configure_router(f"address add {gateway}/24 dev host{number}", f"link set host{number} up")
        return address

    def _configure_router(self, *commands: str) -> None:
        execute(*inside("router"), "ip", "-batch", "-", stdin="\n".join(commands))

    def renumber(self, namespace: str, address: str) -> str:
        """Gives a host the next address of its subnet in place of the present one."""
        network, _, last = address.rpartition(".")
        new = f"{network}.{int(last) + 1}"
        commands = ["address flush dev eth0", f"address add {new}/24 dev eth0", f"route replace default via {network}.1"]
        execute(*inside(namespace), "ip", "-batch", "-", stdin="\n".join(commands))
        return new

    def drop(self, matches: Iterable[str]) -> str:
        """Drops the packets that match one of these nftables expressions. Returns the name of the rules' table."""
        table = f"trouble{next(self._tables)}"
        lines = [f"add table ip {table}", f"add chain ip {table} forward {{ type filter hook forward priority 0; }}"]
        lines += [f"add rule ip {table} forward iifname != {DISTANCE} {match} drop" for match in matches]
        execute(*inside("router"), "nft", "-f", "-", stdin="\n".join(lines))
        return table

    @contextlib.contextmanager
    def dropping(self, matches: Iterable[str]) -> Iterator[None]:
        table = self.drop(matches)
        try:
            yield
        finally:
            execute(*inside("router"), "nft", "delete", "table", "ip", table)

    def delaying(self, number: int, seconds: float) -> contextlib.AbstractContextManager[None]:
        """Delays what a host sends."""
        return self._detour(f"delay{next(self._tables)}", f"iif host{number}", seconds)

    @contextlib.contextmanager
    def _detour(self, device: str, selector: str, seconds: float) -> Iterator[None]:
        """Not every kernel has netem, so the packets that a routing rule selects are delayed by a process."""
        table = next(self._tables)
        rule = f"{selector} lookup {table}"
        command = [
            *inside("router"),
            sys.executable,
            "-I",
            pathlib.Path(__file__).with_name("delay_line.py"),
            device,
            str(seconds),
        ]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as line:
            try:
                line.stdout.readline()
                self._configure_router(
                    f"link set {device} up txqueuelen 10000", f"route add default dev {device} table {table}", f"rule add {rule}"
                )
                yield
                self._configure_router(f"rule delete {rule}")
            finally:
                line.kill()

    def forget_connections(self, namespace: str) -> None:
        """Drops the packets of a host's present connections for good."""
        directions = {each for ends in _connections(namespace) for each in (ends, ends[::-1])}
        self._forgotten |= directions
        self.drop("ip saddr {} tcp sport {} ip daddr {} tcp dport {}".format(*source, *target) for source, target in directions)

    def count_forgotten(self, namespace: str) -> int:
        """As with etcd, a host keeps its end of these until TCP gives up, which takes minutes."""
        return len(self._forgotten.intersection(_connections(namespace)))
