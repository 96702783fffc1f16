"""`quorate ctl` as a process that a test talks to while it runs."""

import contextlib
import os
import pty
import select
import subprocess

from .daemon import clean_environment, poll
from .deployment import binary_under_test
from .timing import DEADLINE


class Running:
    """What it has printed so far is `text`, of both streams."""

    def __init__(self, process, descriptor):
        self.process = process
        self.descriptor = descriptor
        self._bytes = b""

    @property
    def text(self):
        # A terminal without a program ends with an error.
        with contextlib.suppress(OSError):
            while select.select([self.descriptor], [], [], 0)[0] and (piece := os.read(self.descriptor, 1 << 16)):
                self._bytes += piece
        return self._bytes.decode()

    def prints(self, words, times=1):
        poll(lambda: self.text.count(words) >= times, lambda: f"{words!r} in {self.text!r}")
        return self

    def types(self, line):
        os.write(self.descriptor, line.encode() + b"\n")
        return self

    def ends(self, code=0):
        assert self.process.wait(DEADLINE) == code, self.text
        return self.text


class Operator(contextlib.ExitStack):
    """Has a home of its own. What it has begun is ended with it."""

    def __init__(self, folder, *endpoints, program=None):
        super().__init__()
        self.folder = folder
        self.program = program or [binary_under_test(), "ctl"]
        own = {"ETCDCTL_ENDPOINTS": ",".join(endpoints), "ETCDCTL_COMMAND_TIMEOUT": "20s", "HOME": str(folder), "XDG_CONFIG_HOME": str(folder)}
        self.environment = clean_environment() | own

    def _command(self, words, env=None):
        arguments = [word if isinstance(word, bytes) else str(word) for word in (*self.program, *words)]
        return {"args": arguments, "env": self.environment | (env or {}), "cwd": self.folder}

    def raw(self, *words, code=0, typed=b"", env=None):
        """The finished process. With code=None any exit code will do."""
        done = subprocess.run(**self._command(words, env), input=typed, capture_output=True, timeout=DEADLINE)
        assert code is None or done.returncode == code, done
        return done

    def __call__(self, *words, **options):
        """The same, with texts for its streams."""
        done = self.raw(*words, **options)
        done.stdout, done.stderr = done.stdout.decode(), done.stderr.decode()
        return done

    def begin(self, *words, terminal=False, **options):
        near, far = pty.openpty() if terminal else os.pipe()
        self.callback(os.close, near)
        streams = {"stdin": far if terminal else subprocess.DEVNULL, "stdout": far, "stderr": far}
        process = self.enter_context(subprocess.Popen(**self._command(words), **streams | options))
        self.callback(process.kill)
        os.close(far)
        return Running(process, near)
