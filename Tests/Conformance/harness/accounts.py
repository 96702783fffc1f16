"""Connections that the kernel attributes to another account."""

import contextlib
import ctypes
import os
import platform
import socket
import threading
from collections.abc import Iterator

import pytest

NOBODY = 65534
SETRESUID = {"x86_64": 117, "aarch64": 147}[platform.machine()]
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can act as another account")


@contextlib.contextmanager
def as_account(user: int) -> Iterator[None]:
    """Only for this thread, which the C library's wrapper does not offer."""
    libc = ctypes.CDLL(None)
    assert libc.syscall(SETRESUID, -1, user, -1) == 0
    try:
        yield
    finally:
        assert libc.syscall(SETRESUID, -1, 0, -1) == 0


def _copy(source: socket.socket, target: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)
    source.close()


@contextlib.contextmanager
def relayed_as(user: int, endpoint: str) -> Iterator[str]:
    """Yields an endpoint that leads on under the account. gRPC connects from threads of its own."""
    host, port = endpoint.split(":")

    def serve() -> None:
        with contextlib.suppress(OSError):
            while True:
                near = listener.accept()[0]
                with as_account(user):
                    far = socket.create_connection((host, int(port)))
                for ends in ((near, far), (far, near)):
                    ends[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    threading.Thread(target=_copy, args=ends, daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        try:
            yield f"127.0.0.1:{listener.getsockname()[1]}"
        finally:
            listener.shutdown(socket.SHUT_RDWR)
