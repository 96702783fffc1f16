"""A host with its files, its program and its units."""

import contextlib
import pathlib
import signal
import subprocess
from collections.abc import Iterator

from harness.daemon import clean_environment
from harness.timing import DEADLINE

from . import network
from .disk import Disk
from .record import Record
from .supervisor import Unit

#: A private tmpfs. The path is short, because it is part of socket addresses.
HOME = pathlib.Path("/run/chaos")
METRICS_PORT = 2381
Result = subprocess.CompletedProcess[str]


class Machine:
    def __init__(self, name: str, number: int, role: str, program: str, logs: pathlib.Path, record: Record) -> None:
        self.name = name
        self.number = number
        #: member or proxy.
        self.role = role
        self.address = "127.0.0.1"
        self.port = 2379 if role == "member" else 23790 + number
        self.is_etcd = False
        self.is_voter = False
        #: A member replaces itself only once a day.
        self.has_lost_entries = False
        self.has_lost_backups = False
        self.disk: Disk | None = None
        self.units: dict[str, Unit] = {}
        self.root = HOME / name
        self.folder = self.root / "quorate"
        self._program = HOME / f"{name}.bin/quorate"
        self._logs = logs
        self._record = record
        self.root.mkdir(parents=True)
        self._program.parent.mkdir()
        self.install(program)

    @property
    def endpoint(self) -> str:
        return f"{self.address}:{self.port}"

    @property
    def daemon(self) -> Unit:
        return self.units[self.role]

    @property
    def prefix(self) -> list[str]:
        return network.inside(self.name) if self.role == "member" else []

    def install(self, program: str) -> None:
        link = self._program.with_suffix(".new")
        link.symlink_to(program)
        link.replace(self._program)

    def run(self, *words: object) -> Result:
        """Runs quorate. Standard error is part of the result's `stdout`."""
        command = [*self.prefix, str(self._program), *map(str, words)]
        options = {
            "stdin": subprocess.DEVNULL,
            "stdout": subprocess.PIPE,
            "stderr": subprocess.STDOUT,
            "env": clean_environment(),
        }
        try:
            return subprocess.run(command, text=True, timeout=DEADLINE, check=False, **options)
        except subprocess.TimeoutExpired as error:
            return Result(command, -signal.SIGKILL, f"{(error.stdout or b'').decode()}interrupted after {DEADLINE} s")

    def quorate(self, *words: object) -> Result:
        return self.run(*words, "--dir", self.folder)

    def ctl(self, *words: object, endpoints: str = "") -> Result:
        pki = self.folder / "pki"
        files = ["--cacert", pki / "client-ca.pem", "--cert", pki / "admin.pem", "--key", pki / "member.key"]
        return self.run("ctl", "--endpoints", endpoints or f"https://{self.endpoint}", *files, *words)

    def backup(self, *words: object) -> Result:
        return self.run("backup", *words, "--config-file", self.folder / "backup.yaml")

    def status(self) -> dict[str, str]:
        """The line of `quorate status` for each daemon. Earlier releases have no JSON."""
        lines = self.quorate("status").stdout.splitlines()
        return {role: next((line for line in lines if line[10:].startswith(role)), " ".join(lines)) for role in self.units}

    def configure(self, settings: dict[str, str]) -> None:
        """Adds the settings that `join` has not copied."""
        file = self.folder / f"{self.role}.yaml"
        text = file.read_text()
        file.write_text(text + "".join(f"{key}: {value}\n" for key, value in settings.items() if f"\n{key}:" not in text))

    def enable(self, role: str, command: list[str] | None = None) -> Unit:
        words = ["backup", "run"] if role == "backup" else [role]
        command = command or [str(self._program), *words, "--config-file", str(self.folder / f"{role}.yaml")]
        self.units[role] = Unit(f"{self.name}-{role}", role, [*self.prefix, *command], self._logs, self._record)
        return self.units[role]

    def boot(self) -> None:
        for unit in self.units.values():
            unit.start()

    def halt(self, sent: int = signal.SIGKILL) -> None:
        for unit in self.units.values():
            unit.stop(sent)

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        for unit in self.units.values():
            unit.send(signal.SIGSTOP)
        try:
            yield
        finally:
            for unit in self.units.values():
                unit.send(signal.SIGCONT)
