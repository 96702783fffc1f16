"""A host's ext4 file system on a loop device. Its image is in memory, so that only the test makes it slow."""

import contextlib
import fcntl
import os
import pathlib
import threading
from collections.abc import Iterator

from harness.power import Volume

from .shell import execute

FIFREEZE, FITHAW = 0xC0045877, 0xC0045878
#: Sparse. The backups need room beyond the member's reserve.
SIZE = 8 << 30


class Disk:
    def __init__(self, point: pathlib.Path) -> None:
        self.point = point
        self._freezing = threading.Lock()
        self._volume = Volume(point, os.getpid())
        with point.with_suffix(".image").open("wb") as image:
            image.truncate(SIZE)
        execute("mkfs.ext4", "-q", "-m", "0", "-N", "4096", "-J", "size=8", image.name)
        self._mount()

    def _mount(self) -> None:
        # With access times, the test's own reads would block on a stalled disk.
        execute("mount", "-o", "loop,noatime", self.point.with_suffix(".image"), self.point)

    def cut_power(self) -> None:
        """Loses everything that has not been synced. No process may be using the disk."""
        self._volume.cut_power()
        execute("umount", self.point)
        self._mount()

    def _control(self, request: int) -> None:
        descriptor = os.open(self.point, os.O_RDONLY)
        try:
            fcntl.ioctl(descriptor, request, 0)
        finally:
            os.close(descriptor)

    @contextlib.contextmanager
    def stalled(self) -> Iterator[None]:
        with self._freezing:
            self._control(FIFREEZE)
        try:
            yield
        finally:
            self._control(FITHAW)

    def close(self) -> None:
        """Ends a stall and prevents the next, because a process that waits for a frozen file system cannot even be killed."""
        self._freezing.acquire()
        with contextlib.suppress(OSError):
            self._control(FITHAW)

    @contextlib.contextmanager
    def full(self) -> Iterator[None]:
        filler = self.point / "filler"
        with filler.open("wb") as file:
            size, step = 0, SIZE
            while step >= 4096:
                try:
                    os.posix_fallocate(file.fileno(), size, step)
                    size += step
                except OSError:
                    step //= 2
        try:
            yield
        finally:
            filler.unlink()
