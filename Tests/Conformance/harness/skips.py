"""A pytest plugin that fails the run if a test is skipped for a reason that is not listed here."""

import os
import re

import pytest

#: Patterns for the messages of acceptable skips.
ALLOWED = [
    # Neither Debian 12 nor PyPI has etcd 3.6 or 3.7. Recorded responses in fixtures/ cover these release lines.
    r"no etcd 3\.[67] in ETCD_REFERENCE_DIR",
    r"etcdutl hashkv came with 3\.6",
    # fetch-etcd falls back to an older 3.5 release once Debian unstable moves on, and that release lacks a few fixes.
    r"etcd 3\.5\.[12]\d ",
    # Debian does not package PowerShell, Vault, Helm or a Kubernetes API server.
    r"needs pwsh",
    r"Vault is not installed",
    r"helm is not installed",
    r"kube-apiserver and kubectl are not installed",
    # Installing PostgreSQL would start a server on the developer's machine. Only a slow test needs it.
    r"PostgreSQL is not installed",
    # `make test-upgrade` runs this slow test, because only it has the previous release.
    r"make test-upgrade builds the previous release",
    # A property of the kernel, which the test run cannot change.
    r"no IPv6 here",
]

#: Also acceptable for an ordinary user, who cannot mount, change file owners, create namespaces or bind port 53.
ALLOWED_WITHOUT_ROOT = [
    r"needs root|only root|only the system's administrator",
    r"this user may not|no name server can be run here|no (mount|network) namespace",
]


def is_allowed(reason):
    patterns = ALLOWED if os.geteuid() == 0 else ALLOWED + ALLOWED_WITHOUT_ROOT
    return any(re.search(pattern, reason) for pattern in patterns)


class SkipCheck:
    def __init__(self):
        self.unexpected = []

    def record(self, report):
        if report.skipped and not hasattr(report, "wasxfail"):
            _, _, reason = report.longrepr
            if not is_allowed(reason):
                self.unexpected.append(f"{report.nodeid}: {reason}")

    def pytest_collectreport(self, report):
        self.record(report)

    def pytest_runtest_logreport(self, report):
        self.record(report)

    def pytest_sessionfinish(self, session):
        if self.unexpected and session.exitstatus == pytest.ExitCode.OK:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED

    def pytest_terminal_summary(self, terminalreporter):
        if self.unexpected:
            terminalreporter.section("unexpected skips fail this run", red=True)
            for line in self.unexpected:
                terminalreporter.line(line)
            terminalreporter.line("Install what is missing, list the reason in harness/skips.py, or pass --allow-skips.")
