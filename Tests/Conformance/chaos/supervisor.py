"""Runs a daemon as systemd would, with the settings of its shipped unit."""

import contextlib
import math
import pathlib
import signal
import socket
import subprocess
import threading

from harness.daemon import Process, clean_environment
from harness.releases import ROOT

from .limits import GRACE
from .record import Record, now

CRASHES = {signal.SIGSEGV, signal.SIGBUS, signal.SIGILL, signal.SIGTRAP, signal.SIGFPE, signal.SIGABRT}


class UnitFile:
    def __init__(self, role: str) -> None:
        lines = (ROOT / f"systemd/quorate-{role}.service").read_text().splitlines()
        self._values = dict(line.split("=", 1) for line in lines if "=" in line and not line.startswith("#"))
        assert self._values["Restart"] == "on-failure"

    def seconds(self, name: str) -> float:
        return float(self._values.get(name, math.inf))

    def _lists(self, name: str, status: int) -> bool:
        return str(status) in self._values.get(name, "").split()

    def restarts_after(self, status: int) -> bool:
        if self._lists("RestartPreventExitStatus", status):
            return False
        is_clean = status in (0, -signal.SIGTERM) or self._lists("SuccessExitStatus", status)
        return not is_clean or self._lists("RestartForceExitStatus", status)


class Unit:
    def __init__(self, name: str, role: str, command: list[str], logs: pathlib.Path, record: Record) -> None:
        self.name = name
        self.command = command
        self.process: Process | None = None
        self.status_line = ""
        self.is_ready = False
        self.is_paused = False
        #: etcd has no watchdog, and other exit codes.
        self.is_etcd = False
        self._file = UnitFile(role)
        self._log = logs / f"{name}.log"
        self._record = record
        self._is_stopped = threading.Event()
        self._thread: threading.Thread | None = None
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._socket.bind(f"/run/{name}.notify")
        self._socket.settimeout(0.2)

    @property
    def is_running(self) -> bool:
        return self.process is not None and self.process.returncode is None

    @property
    def is_active(self) -> bool:
        """Also while it waits for a restart."""
        return self._thread is not None and self._thread.is_alive()

    def start(self) -> None:
        if not self.is_active:
            self._is_stopped.clear()
            self._spawn()
            self._thread = threading.Thread(target=self._supervise, daemon=True)
            self._thread.start()

    def stop(self, sent: int = signal.SIGTERM) -> None:
        self._is_stopped.set()
        if self.is_active:
            self.send(sent)
            self._thread.join(0 if sent == signal.SIGKILL else min(90, self._file.seconds("TimeoutStopSec")))
            if self.is_active and sent != signal.SIGKILL:
                self._record.find("healing", "no stop", f"{self.name} had to be killed: {self.status_line}")
        while self.is_active:
            self.send(signal.SIGKILL)
            self._thread.join(0.5)

    def send(self, sent: int) -> None:
        self.is_paused = sent == signal.SIGSTOP
        self.process.send_signal(sent)

    def _spawn(self) -> None:
        environment = clean_environment() | {"NOTIFY_SOCKET": self._socket.getsockname()}
        if (watchdog := self._watchdog_seconds) < math.inf:
            environment["WATCHDOG_USEC"] = str(int(watchdog * 1e6))
        self.is_ready = False
        self.status_line = ""
        with self._log.open("ab") as log:
            self.process = Process(self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment)

    @property
    def _watchdog_seconds(self) -> float:
        return math.inf if self.is_etcd else self._file.seconds("WatchdogSec")

    def _supervise(self) -> None:
        while True:
            has_timed_out = self._await_exit()
            status = self.process.returncode
            self.is_ready = False
            outcome = signal.Signals(-status).name if status < 0 else f"code {status}"
            if -status in CRASHES and not has_timed_out:
                self._record.find("healing", "crash", f"{self.name} crashed with {outcome}: {self.status_line}")
            if self._is_stopped.is_set():
                return
            self._record.note(f"{self.name} exits with {outcome}")
            if not self._record.conditions_between(now() - GRACE, now()):
                self._record.find("healing", "exit", f"{self.name} exited with {outcome} in no trouble: {self.status_line}")
            restarts = has_timed_out or self.is_etcd or self._file.restarts_after(status)
            if not restarts or self._is_stopped.wait(self._file.seconds("RestartSec")):
                return
            self._spawn()

    def _await_exit(self) -> bool:
        """Returns whether the start or the watchdog timed out."""
        deadline = now() + self._file.seconds("TimeoutStartSec")
        while self.process.poll() is None:
            message = self._receive()
            self.status_line = message.get("STATUS", self.status_line)
            self.is_ready |= "READY" in message
            if self.is_ready and message.keys() & {"READY", "WATCHDOG"}:
                deadline = now() + self._watchdog_seconds
            elif "EXTEND_TIMEOUT_USEC" in message:
                deadline = max(deadline, now() + int(message["EXTEND_TIMEOUT_USEC"]) / 1e6)
            if now() > deadline:
                self._record.note(f"the {'watchdog' if self.is_ready else 'start'} of {self.name} times out")
                self.send(signal.SIGABRT if self.is_ready else signal.SIGTERM)
                self.send(signal.SIGCONT)
                self.process.wait()
                return True
        return False

    def _receive(self) -> dict[str, str]:
        with contextlib.suppress(TimeoutError):
            return dict(line.split("=", 1) for line in self._socket.recv(1 << 16).decode().splitlines())
        return {}
