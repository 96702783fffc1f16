"""A real file system that can lose power."""

import contextlib
import fcntl
import os
import pathlib
import struct
import subprocess
from collections.abc import Iterator

from .mounts import in_mount_namespace

#: The ioctl of ext4 and XFS that stops all I/O, and its flag for writing neither data nor the journal first.
SHUTDOWN, WITHOUT_FLUSH = 0x8004587D, 2


class Volume:
    """Mounted only for a helper process, so that it cannot outlive the tests."""

    def __init__(self, point: pathlib.Path, holder: int) -> None:
        self.path = pathlib.Path(f"/proc/{holder}/root{point}")
        self._point = point
        self._inside = ["nsenter", "-m", "-t", str(holder)]

    def mount(self) -> None:
        subprocess.run([*self._inside, "mount", "-o", "loop", self._point.with_suffix(".image"), self._point], check=True)

    def cut_power(self) -> None:
        """Everything that the kernel has not written yet is lost."""
        descriptor = os.open(self.path, os.O_RDONLY)
        fcntl.ioctl(descriptor, SHUTDOWN, struct.pack("I", WITHOUT_FLUSH))
        os.close(descriptor)

    @contextlib.contextmanager
    def stalled(self) -> Iterator[None]:
        """Writes block until the end of the block."""
        subprocess.run([*self._inside, "fsfreeze", "--freeze", self._point], check=True)
        try:
            yield
        finally:
            subprocess.run([*self._inside, "fsfreeze", "--unfreeze", self._point], check=True)

    def reboot(self) -> None:
        subprocess.run([*self._inside, "umount", self._point], check=True)
        self.mount()


@contextlib.contextmanager
def volume(point: pathlib.Path, kind: str) -> Iterator[Volume]:
    """An ext4 or xfs of 4 GiB in a sparse file."""
    command = [*in_mount_namespace("true"), "sh", "-c", "echo; exec cat"]
    point.mkdir()
    with point.with_suffix(".image").open("wb") as image:
        image.truncate(4 << 30)
    subprocess.run(["mkfs." + kind, "-q", image.name], check=True)
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout and holder.stdout.readline()
        made = Volume(point, holder.pid)
        made.mount()
        yield made
