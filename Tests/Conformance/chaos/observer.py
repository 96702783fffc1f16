"""Samples what a host reports about itself, from that host."""

import contextlib
import http.client
import re
import threading

from . import network
from .limits import SLOW
from .machine import METRICS_PORT, Machine
from .record import Record, Report, now

READ_WRITE = "clients can read and write"


def metric(text: str, name: str) -> list[float]:
    return [float(value) for value in re.findall(rf"^{name}(?:{{.*}})? (\S+)$", text, re.MULTILINE)]


class Observer(threading.Thread):
    def __init__(self, machine: Machine, record: Record) -> None:
        super().__init__(daemon=True)
        self.is_stopped = threading.Event()
        self._machine = machine
        self._record = record

    def run(self) -> None:
        if self._machine.role == "member":
            network.enter(self._machine.name)
        next_status = now()
        while not self.is_stopped.wait(2):
            self._sample_exit_code()
            # systemd shows that a process is not running. For a paused one, its watchdog is all there is.
            daemon = self._machine.daemon
            if daemon.is_running and not daemon.is_paused:
                sample = self._sample_member if self._machine.role == "member" else self._sample_proxy
                # A command costs far more than the other samples.
                if is_due := now() >= next_status:
                    next_status = now() + 5
                sample(with_status=is_due)

    def _add(self, source: str, about: str, value: float, text: str = "") -> None:
        self._record.reports.append(Report(now(), self._machine.name, source, about, value, text))

    def _sample_exit_code(self) -> None:
        """Only while one daemon of the host is down, and another runs."""
        units = self._machine.units.values()
        stopped = {unit: unit.process for unit in units if not unit.is_running}
        if stopped and any(unit.is_running and not unit.is_paused for unit in units):
            result = self._machine.quorate("status")
            if all(unit.process is process for unit, process in stopped.items()):
                self._add("status", "stopped daemon", result.returncode == 0, min(unit.name for unit in stopped))

    def _get(self, path: str) -> tuple[int, str]:
        """The status is 0 if there is no response."""
        port = METRICS_PORT if self._machine.role == "member" else self._machine.port
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=SLOW)) as connection:
            try:
                connection.request("GET", path)
                response = connection.getresponse()
                return response.status, response.read().decode()
            except (OSError, http.client.HTTPException) as error:
                return 0, str(error)

    def _sample_routes(self, *paths: str) -> None:
        """As in etcd, these promise reads, and not writes."""
        for path in paths:
            status, text = self._get(path)
            self._add(path, "read", status == 200, text.strip())

    def _sample_member(self, with_status: bool) -> None:
        line = self._machine.daemon.status_line
        self._add("systemd's line", "write", READ_WRITE in line, line)
        _, metrics = self._get("/metrics")
        self._add("quorate_server_verdict", "write", 'quorate_server_verdict{verdict="read-write"} 1' in metrics)
        self._add("etcd_server_is_leader", "leader", any(metric(metrics, "etcd_server_is_leader")))
        if any(metric(metrics, "etcd_server_has_leader")):
            for value in metric(metrics, "quorate_server_failure_tolerance"):
                self._add("quorate_server_failure_tolerance", "tolerance", value)
        self._sample_routes("/health", "/readyz")
        if with_status:
            line = self._machine.status()["member"]
            self._add("status", "write", READ_WRITE in line, line)

    def _sample_proxy(self, with_status: bool) -> None:
        line = self._machine.daemon.status_line
        self._add("systemd's line", "read", bool(re.search(r"\b[1-9]\d* of \d+ endpoints", line)), line)
        _, metrics = self._get("/proxy/metrics")
        self._add("quorate_proxy_endpoint_serving", "read", any(metric(metrics, "quorate_proxy_endpoint_serving")))
        self._sample_routes("/health")
        if with_status:
            line = self._machine.status()["proxy"]
            self._add("status", "write", line.startswith("healthy"), line)
