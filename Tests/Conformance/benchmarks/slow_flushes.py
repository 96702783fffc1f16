"""Delays a process's fsync and fdatasync calls with a seccomp filter.

etcd bypasses the C library, so `harness.faults` cannot reach it. A file system that is frozen again and again delays writes
instead of flushes, and by no fixed time.
"""

import contextlib
import ctypes
import fcntl
import os
import platform
import struct
import threading
import time
from collections.abc import Iterator

#: The numbers of the system calls seccomp, fsync and fdatasync.
SYSTEM_CALLS = {"x86_64": (317, 74, 75), "aarch64": (277, 82, 83)}
BPF_LOAD, BPF_JUMP_IF_EQUAL, BPF_RETURN = 0x20, 0x15, 0x06
SET_MODE_FILTER, FLAG_NEW_LISTENER = 1, 8
RET_ALLOW, RET_USER_NOTIF = 0x7FFF0000, 0x7FC00000
NOTIF_RECV, NOTIF_SEND, NOTIF_SIZE, FLAG_CONTINUE = 0xC0502100, 0xC0182101, 80, 1


def _install_filter() -> int:
    """Returns the descriptor on which the kernel reports each flush."""
    seccomp, fsync, fdatasync = SYSTEM_CALLS[platform.machine()]
    instructions = [
        (BPF_LOAD, 0, 0, 0),
        (BPF_JUMP_IF_EQUAL, 2, 0, fsync),
        (BPF_JUMP_IF_EQUAL, 1, 0, fdatasync),
        (BPF_RETURN, 0, 0, RET_ALLOW),
        (BPF_RETURN, 0, 0, RET_USER_NOTIF),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *each) for each in instructions))
    program = struct.pack("HP", len(instructions), ctypes.addressof(code))
    listener = ctypes.CDLL(None, use_errno=True).syscall(seccomp, SET_MODE_FILTER, FLAG_NEW_LISTENER, program)
    if listener < 0:
        raise OSError(f"seccomp: {os.strerror(ctypes.get_errno())}")
    return listener


class Flushes:
    """The flushes of one disk, which performs one at a time."""

    def __init__(self) -> None:
        self._delay = 0.0

    def intercept(self) -> None:
        """Applies for good to the calling thread, and to the processes that it starts."""
        threading.Thread(target=self._serve, args=[_install_filter()], daemon=True).start()

    @contextlib.contextmanager
    def taking(self, seconds: float) -> Iterator[None]:
        self._delay = seconds
        try:
            yield
        finally:
            self._delay = 0.0

    def _serve(self, listener: int) -> None:
        while True:
            # A signal withdraws the call. The kernel reports it again if it is restarted.
            with contextlib.suppress(FileNotFoundError, InterruptedError):
                notification = bytearray(NOTIF_SIZE)
                fcntl.ioctl(listener, NOTIF_RECV, notification)
                time.sleep(self._delay)
                fcntl.ioctl(listener, NOTIF_SEND, struct.pack("8sqiI", notification[:8], 0, 0, FLAG_CONTINUE))
