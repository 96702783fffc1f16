"""A network in which a test may use fixed addresses and ports."""

import contextlib
import ctypes
import subprocess
from collections.abc import Iterator

import pytest

CLONE_NEWNET = 0x4000_0000


@contextlib.contextmanager
def private_network(*addresses: str) -> Iterator[None]:
    """Only loopback, with these further addresses: for this thread, and for the threads and processes that it starts.

    gRPC connects from threads of its own, so `Client` does not work in it.
    """
    libc = ctypes.CDLL(None)
    with open("/proc/thread-self/ns/net") as outside:
        if libc.unshare(CLONE_NEWNET):
            pytest.skip("no network namespace")
        try:
            commands = "link set lo up\n" + "".join(f"address add {address} dev lo\n" for address in addresses)
            subprocess.run(["ip", "-batch", "-"], input=commands, text=True, check=True)
            yield
        finally:
            assert libc.setns(outside.fileno(), CLONE_NEWNET) == 0
