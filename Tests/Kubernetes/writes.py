"""A client that writes throughout a test, and the check that no acknowledged write is lost."""

import itertools
import shutil
import time
from collections.abc import Callable

from nodes import HERE, SECONDS, Node, wait


class Writes:
    numbers = itertools.count()

    def __init__(self, node: Node, tls_files: list[str], server_name: str, addresses: list[str]) -> None:
        name = f"writer{next(self.numbers)}"
        self.prefix = f"/{name}/"
        self.log = node.disk / "log" / name
        shutil.copy(HERE / "writer.py", node.home)
        self.process = node.start(name, "python3", "writer.py", self.prefix, *tls_files, server_name, *addresses)
        self.await_progress()

    def acknowledged(self) -> set[str]:
        assert not self.process.poll(), self.log.read_text()
        return set(self.log.read_text().split("\n")[:-1])

    def await_progress(self) -> None:
        before = len(self.acknowledged())
        wait(lambda: len(self.acknowledged()) >= before + 5, "writes are acknowledged")

    def longest_pause(self, is_done: Callable[[], bool]) -> float:
        """In seconds, until `is_done`."""
        size, last, longest = 0, time.monotonic(), 0.0
        while not is_done():
            longest = max(longest, time.monotonic() - last)
            if self.log.stat().st_size > size:
                size, last = self.log.stat().st_size, time.monotonic()
            time.sleep(0.1)
        return longest

    def stop(self) -> None:
        if self.process.returncode is None:
            self.process.communicate(timeout=SECONDS)

    def check(self, etcdctl: Callable[..., str]) -> None:
        """The member that `etcdctl` reaches has every key that has been acknowledged so far."""
        expected = self.acknowledged()
        lost = expected - set(etcdctl("get", self.prefix, "--prefix", "--keys-only").split())
        assert not lost, f"{len(lost)} of {len(expected)} acknowledged writes are lost, from {min(lost)} to {max(lost)}"
