"""Commands that see other mounts than the test."""

import contextlib
import pathlib
import subprocess
from collections.abc import Iterator

import pytest


def in_mount_namespace(script: str) -> list[str]:
    """Returns the words that run a command after `script`. Skips the test if that is not permitted."""
    prefix = ["unshare", "-m", "sh", "-c", script + ' && exec "$@"', "sh"]
    if subprocess.run([*prefix, "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip("no mount namespace")
    return prefix


@contextlib.contextmanager
def private_tmpfs(point: pathlib.Path, mebibytes: int) -> Iterator[pathlib.Path]:
    """Yields a path to a file system that is mounted only for a helper process, and so cannot outlive the tests."""
    point.mkdir()
    command = [*in_mount_namespace(f"mount -t tmpfs -o size={mebibytes}m,mode=700 none {point}"), "sh", "-c", "echo; exec cat"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout and holder.stdout.readline()
        yield pathlib.Path(f"/proc/{holder.pid}/root{point}")


def with_apparent_memory(mebibytes: int) -> list[str]:
    """The command finds this limit in its cgroup, of either version, but nothing enforces it."""
    limit = f"echo {mebibytes << 20} | tee memory.max > memory/memory.limit_in_bytes"
    return in_mount_namespace(f"(mount -t tmpfs none /sys/fs/cgroup && cd /sys/fs/cgroup && mkdir memory && {limit})")
