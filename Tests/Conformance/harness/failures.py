"""A pytest plugin that keeps the logs of a failed test, and prints the command that repeats it."""

import contextlib
import glob
import os
import pathlib
import re
import shlex
import tempfile
from collections.abc import Generator
from typing import BinaryIO

import pytest

from .releases import ROOT

#: The variables and options that change what a test does.
VARIABLES = re.compile(r"QUORATE_\w+|ETCD_REFERENCE_DIR|STAND_IN_ETCD|TMPDIR|\w+_(SEEDS?|STEPS|SECONDS)")
OPTIONS = ("--line", "--first-seed", "--seeds", "--steps")
#: Deeper directories hold data, or the root file systems of containers.
LOG_PATTERNS = ("*log", "*/*log", "*/*/*log", "*/*/*/*log")
SECTION = "logs and command"
OPEN_LOGS = pytest.StashKey[dict[pathlib.Path, BinaryIO]]()


def open_logs(item: pytest.Item) -> dict[pathlib.Path, BinaryIO]:
    """The logs in the test's own directory and in those of shared fixtures, by their relative paths."""
    # Private, but the fixture of that name is unavailable if the set-up failed.
    base = item.config._tmp_path_factory.getbasetemp()
    own = re.escape(re.sub(r"\W", "_", item.name)[:30]) + r"\d+"
    folders = [
        each
        for each in base.iterdir()
        if not each.is_symlink() and (not each.name.startswith("test_") or re.fullmatch(own, each.name))
    ]
    # Unlike pathlib's, this glob ignores directories that a running process removes meanwhile.
    found = (folder / name for folder in folders for pattern in LOG_PATTERNS for name in glob.glob(pattern, root_dir=folder))
    opened = {}
    for log in found:
        with contextlib.suppress(OSError):
            if log.is_file():
                opened[log.relative_to(base)] = log.open("rb")
    return opened


def repeat_command(item: pytest.Item) -> str:
    words = [f"{name}={shlex.quote(value)}" for name, value in sorted(os.environ.items()) if VARIABLES.fullmatch(name)]
    words += ["Tests/Conformance/run", "-c pytest.ini", "-m ''"]
    given = {str(word).partition("=")[0] for word in item.config.invocation_params.args}
    words += [f"{option}={item.config.getoption(option)}" for option in OPTIONS if option in given]
    test = os.path.relpath(item.path, ROOT / "Tests/Conformance") + "::" + item.nodeid.partition("::")[2]
    return " ".join([*words, shlex.quote(test)])


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_teardown(item: pytest.Item) -> None:
    """A teardown may fail too, but deletes the test's directory first. Open files stay readable."""
    item.stash[OPEN_LOGS] = open_logs(item)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    logs = item.stash.get(OPEN_LOGS, {})
    if report.failed:
        logs = logs or open_logs(item)
        # pytest's own directories are deleted by the next run.
        failures = pathlib.Path(os.environ.get("FAILURES_DIR") or ROOT / ".build/failures")
        failures.mkdir(parents=True, exist_ok=True)
        kept = pathlib.Path(tempfile.mkdtemp(prefix=re.sub(r"\W", "_", item.name)[:100] + ".", dir=failures))
        for name, log in sorted(logs.items()):
            (kept / name).parent.mkdir(parents=True, exist_ok=True)
            (kept / name).write_bytes(log.read())
            if name.parts[0].startswith("test_"):
                tail = (kept / name).read_text(errors="replace").splitlines()[-6:]
                report.sections.append((f"last lines of {name}", "\n".join(line[:1000] for line in tail)))
        report.sections.append((SECTION, f"logs:   {kept}\nrepeat: {repeat_command(item)}"))
        # The captured output includes the logs of processes that have no file of their own.
        text = "\n\n".join([report.longreprtext, *map("\n".join, report.sections)])
        (kept / "report.txt").write_text(text + "\n", errors="replace")
    for log in logs.values():
        log.close()
    return report


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    for report in terminalreporter.getreports("failed") + terminalreporter.getreports("error"):
        for _, text in report.get_sections(SECTION):
            terminalreporter.line(f"\n{report.nodeid}\n{text}")
