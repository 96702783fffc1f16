"""A load, and what it costs."""

import json
import os
import pathlib
import subprocess
import time

from .daemon import clean_environment, quorate


def processor_seconds(*pids):
    """By the clock that Linux has for each process: /proc counts in steps of 10 ms."""
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)


def own_mib(*pids):
    """The memory that no file stands behind. The kernel takes the rest back at will."""
    return _status_mib("RssAnon:", pids)


def resident_mib(*pids: int) -> float:
    return _status_mib("VmRSS:", pids)


def peak_mib(*pids: int) -> float:
    return _status_mib("VmHWM:", pids)


def _status_mib(field: str, pids: tuple[int, ...]) -> float:
    return sum(int(pathlib.Path(f"/proc/{pid}/status").read_text().split(field)[1].split()[0]) for pid in pids) / 1024


class Benchmark:
    """`quorate benchmark` at work, which costs less than what it measures. CPU is that of the processes `pids`."""

    def __init__(self, endpoints, arguments, pids=()):
        self._pids, self._before = pids, processor_seconds(*pids)
        command = [quorate().command[0], "benchmark", *map(str, arguments), "--endpoints", ",".join(endpoints), "--json"]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, env=clean_environment())

    def figures(self):
        """Waits for the end."""
        result = json.loads(self.process.communicate()[0])["results"][0]
        assert not result["errors"], result["errors"]

        def milliseconds(percent):
            return 1000 * next((row["seconds"] for row in result["latency_distribution"] if row["percent"] == percent), result["slowest_seconds"])

        cpu = (processor_seconds(*self._pids) - self._before) * 1e6 / result["requests"]
        return {"rate": result["requests_per_second"], "CPU us": cpu, "p50 ms": milliseconds(50), "p99 ms": milliseconds(99)}


def read_mib(pid: int) -> float:
    """What the process has read from the disk."""
    return int(pathlib.Path(f"/proc/{pid}/io").read_text().split("read_bytes:")[1].split()[0]) / (1 << 20)


def mib_read_by(work, member, prefix=()):
    # Mapped pages cannot be evicted, and a member unmaps all of them after its start.
    member.stop()
    member.spawn([*prefix, *member.arguments()]).wait_ready()
    with open(member.data_dir / "member" / "snap" / "db") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    before = read_mib(member.process.pid)
    work(member)
    return read_mib(member.process.pid) - before
