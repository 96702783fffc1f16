"""Commands that build the test's own machines, and waits."""

import subprocess
import time
from collections.abc import Callable

from .record import now


def execute(*words: object, stdin: str = "") -> str:
    done = subprocess.run([str(word) for word in words], input=stdin, text=True, capture_output=True, check=False)
    if done.returncode:
        raise OSError(f"{' '.join(done.args)}: {done.stderr.strip()}")
    return done.stdout


def wait_until(condition: Callable[[], object], seconds: float, interval: float = 0.2) -> bool:
    deadline = now() + seconds
    while not condition():
        if now() > deadline:
            return False
        time.sleep(interval)
    return True
