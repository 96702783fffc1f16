"""What goes wrong around one member: its disk and its clock, by a library that is loaded before the system's."""

import pathlib
import subprocess

import pytest

from .timing import DEADLINE

SOURCE = pathlib.Path(__file__).parent / "faulty_system.c"


def library(folder):
    """Compiles the library; skips the test where there is no compiler."""
    made = pathlib.Path(folder) / "faulty_system.so"
    if not made.exists():
        try:
            subprocess.run(["cc", "-shared", "-fPIC", "-O1", "-o", made, SOURCE, "-ldl"], check=True, timeout=DEADLINE)
        except FileNotFoundError:
            pytest.skip("there is no C compiler")
    return made


class Faults:
    """Of one member; see faulty_system.c. Set before the member is started."""

    def __init__(self, member, library):
        self.folder = member.folder / "faults"
        self.folder.mkdir(exist_ok=True)
        member.environment = member.environment | {"LD_PRELOAD": str(library), "FAULTS": str(self.folder)}

    def begin(self, name, content=""):
        # Never half written.
        fresh = self.folder / "fresh"
        fresh.write_text(str(content))
        fresh.rename(self.folder / name)

    def content(self, name):
        """Of what the library notes; None when there is no such file."""
        file = self.folder / name
        return file.read_text() if file.exists() else None

    def end(self):
        for file in self.folder.iterdir():
            file.unlink(missing_ok=True)


class Clock:
    """A wall clock for the processes that get `environment`. It can be set while they run."""

    def __init__(self, folder, name="clock"):
        self.folder = pathlib.Path(folder) / name
        self.folder.mkdir()
        self.environment = {"LD_PRELOAD": str(library(folder)), "FAULTS": str(self.folder)}

    def set(self, *, days=0, hours=0):
        """Relative to the real time."""
        (self.folder / "fresh").write_text(str((days * 24 + hours) * 3600))
        (self.folder / "fresh").rename(self.folder / "clock")
