"""The temporary directory of a benchmark."""

import contextlib
import pathlib
import shutil
import signal
import sys
import tempfile
from collections.abc import Callable, Iterator

from .daemon import Daemon, Software, kill_all


@contextlib.contextmanager
def scratch(megabytes: int) -> Iterator[pathlib.Path]:
    """Exits unless so many MiB are free. The directory is removed after SIGTERM too."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with tempfile.TemporaryDirectory(prefix="quorate-bench-") as folder:
        if (free := shutil.disk_usage(folder).free >> 20) < megabytes:
            sys.exit(f"{megabytes} MiB of free space are needed in {folder}, which has {free} MiB")
        yield pathlib.Path(folder)


@contextlib.contextmanager
def workspace(megabytes: int) -> Iterator[tuple[pathlib.Path, Callable[..., Daemon]]]:
    """A scratch directory, and a function that makes members in it, which are killed at the end."""
    made: list[Daemon] = []
    with scratch(megabytes) as folder:

        def make(software: Software, directory: str, **options: object) -> Daemon:
            made.append(Daemon(software, folder / software.name / directory, **options))
            return made[-1]

        try:
            yield folder, make
        finally:
            kill_all(made)
