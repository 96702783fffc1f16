"""What a failed test leaves behind."""

import os
import pathlib
import re
import subprocess

import pytest

from harness.releases import ROOT
from harness.timing import DEADLINE

SAMPLE = """
import os, subprocess, pytest

@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    (tmp_path_factory.mktemp("cluster") / "member.log").write_text("from a shared fixture")

@pytest.fixture
def broken(tmp_path, name):
    (tmp_path / "log").write_text("from " + name)
    subprocess.run("echo from stderr | tr a-z A-Z >&2", shell=True)
    assert (name, os.environ["SAMPLE_SEED"]) != ("it's bad", "setup")
    yield
    assert (name, os.environ["SAMPLE_SEED"]) != ("it's bad", "teardown")

@pytest.mark.slow
@pytest.mark.parametrize("name", ["good", "it's bad"])
def test_sample(shared, broken):
    pass
"""


@pytest.mark.variation(but="teardown")
@pytest.mark.parametrize("phase", ["setup", "teardown"])
def test_a_failure_keeps_all_logs_and_its_command_repeats_it(tmp_path, phase):
    def run(command):
        environment = os.environ | {"FAILURES_DIR": str(tmp_path / "kept"), "TMPDIR": str(tmp_path)}
        done = subprocess.run(command, shell=True, cwd=ROOT, env=environment, capture_output=True, text=True, timeout=DEADLINE)
        assert done.returncode == 1, done
        return done.stdout

    (tmp_path / "test_sample.py").write_text(SAMPLE)
    first = run(f"SAMPLE_SEED={phase} Tests/Conformance/run -c pytest.ini -m slow {tmp_path}/test_sample.py")
    second = run(re.search(r"^repeat: (.*)", first, re.MULTILINE)[1])
    assert "collected 2 items" in first and "collected 1 item" in second and "AssertionError" in second
    kept = pathlib.Path(re.search(r"^logs: +(.*)", first, re.MULTILINE)[1])
    assert sorted(log.read_text() for log in kept.rglob("*log")) == ["from a shared fixture", "from it's bad"]
    assert "FROM STDERR" in (kept / "report.txt").read_text()
