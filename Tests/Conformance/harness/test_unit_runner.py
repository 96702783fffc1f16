"""The verdict of .ci/unit-tests, on a script that prints what Swift Testing prints."""

import os
import subprocess

import pytest

from harness.releases import ROOT
from harness.timing import DEADLINE

PROGRAM = """#!/bin/sh
[ "$3" != --list-tests ] || exec printf '%s\\n' 'M.S/first()' 'M.S/second(seed:)'
summary() { echo '* Test run with 2 tests in 1 suite passed after 9 seconds.'; }
echo '* Test first() passed after 2.5 seconds.'
echo '* Test second(seed:) started.'
"""
SECOND = r"M.S/second\("


def run(folder, ending):
    program = folder / "tests"
    program.write_text(PROGRAM + ending)
    program.chmod(0o755)
    environment = os.environ | {"FAILURES_DIR": str(folder / "logs"), "LONG_TESTS": "1"}
    done = subprocess.run([ROOT / ".ci/unit-tests", program], env=environment, capture_output=True, text=True, timeout=DEADLINE)
    return done, list((folder / "logs").iterdir())


def test_a_run_that_passes_lists_its_slowest_tests(tmp_path):
    done, logs = run(tmp_path, "echo '* Test second(seed:) with 3 test cases passed after 10.1 seconds.'; summary")
    assert (done.returncode, logs) == (0, [])
    assert "10.1 s  M.S/second(seed:)\n    2.5 s  M.S/first()" in done.stdout


@pytest.mark.parametrize(
    "ending, repeated",
    [
        pytest.param("echo '* Test second(seed:) recorded an issue'; summary; exit 1", SECOND, id="issue"),
        pytest.param("echo '* Test second(seed:) skipped: \"two\nlines\"'; summary", SECOND, id="skip"),
        pytest.param("kill -KILL $$", SECOND, id="crash"),
        pytest.param("exit 0", SECOND, id="early exit"),
        pytest.param("summary; exit 3", r"M.S/first\(|" + SECOND, id="failure at exit"),
    ],
)
def test_a_failure_keeps_the_log_and_names_the_test(tmp_path, ending, repeated):
    done, (log,) = run(tmp_path, ending)
    assert done.returncode == 1
    assert "Test first() passed" in log.read_text()
    assert f"{log}\nrepeat: make unit LONG_TESTS=1 FILTER='{repeated}'" in done.stdout
