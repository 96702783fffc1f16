"""Commands that see other mounts than the test."""

import subprocess

import pytest


def in_mount_namespace(script: str) -> list[str]:
    """Returns the words that run a command after `script`. Skips the test if that is not permitted."""
    prefix = ["unshare", "-m", "sh", "-c", script + ' && exec "$@"', "sh"]
    if subprocess.run([*prefix, "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip("no mount namespace")
    return prefix


def with_apparent_memory(mebibytes: int) -> list[str]:
    """The command finds this limit in its cgroup, of either version, but nothing enforces it."""
    limit = f"echo {mebibytes << 20} | tee memory.max > memory/memory.limit_in_bytes"
    return in_mount_namespace(f"(mount -t tmpfs none /sys/fs/cgroup && cd /sys/fs/cgroup && mkdir memory && {limit})")
