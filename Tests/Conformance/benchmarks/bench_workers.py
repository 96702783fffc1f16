"""A fleet of workers behind proxies, beside direct clients of Quorate and etcd: its cost, and its recovery from trouble.

Tests/Conformance/run workers [WORKERS [CORES]]

Three members with mTLS. During the troubles, each has only CORES of CPU, so that a small fleet stands for a large one.
It needs root and iptables, and runs in network namespaces of its own. Not a test: it takes a quiet machine.
"""

import contextlib
import os
import pathlib
import subprocess
import sys
import time
from collections.abc import Iterator

import grpc
from fleet_workers import Workers

from harness import releases
from harness.daemon import clean_environment, poll
from harness.hosts import Host, Hosts
from harness.measuring import own_mib, processor_seconds
from harness.pause import paused
from harness.timing import AS_SHIPPED, ATTEMPT_FLAGS
from harness.workspace import scratch

SETUPS: tuple[str, ...] = ("Quorate, proxies", "Quorate, direct", "etcd, direct")
#: One period of the proxies' reports.
QUIET_SECONDS: int = 60
TROUBLE_SECONDS: int = 5
PERIOD_MICROSECONDS: int = 50_000


@contextlib.contextmanager
def cpu_limit(cores: float, name: str) -> Iterator[pathlib.Path]:
    """Yields the file that takes the process IDs. The processes must have ended before the block does."""
    root, quota = pathlib.Path("/sys/fs/cgroup"), int(cores * PERIOD_MICROSECONDS)
    settings: dict[str, object] = {"cpu.max": f"{quota} {PERIOD_MICROSECONDS}"}
    if (root / "cpu").exists():
        root, settings = root / "cpu", {"cpu.cfs_period_us": PERIOD_MICROSECONDS, "cpu.cfs_quota_us": quota}
    group = root / f"quorate-bench-{os.getpid()}-{name}"
    group.mkdir()
    try:
        for file, value in settings.items():
            (group / file).write_text(str(value))
        yield group / "cgroup.procs"
    finally:
        group.rmdir()


def spawn_etcd(host: Host, members: list[Host]) -> subprocess.Popen[bytes]:
    """With the addresses and certificates that `init` and `join` made."""
    peers = {each.name: f"https://{each.address}:{each.peer_port}" for each in members}
    command = [releases.newest("3.5").etcd, f"--name={host.name}", f"--data-dir={host.folder}/etcd"]
    command += ["--initial-cluster=" + ",".join(map("=".join, peers.items()))]
    command += [f"--{flag}-client-urls=https://{host.endpoint}" for flag in ("listen", "advertise")]
    command += [f"--{flag}-peer-urls={peers[host.name]}" for flag in ("listen", "initial-advertise")]
    for prefix, certificate, authority in ("--", "server", "client"), ("--peer-", "peer", "peer"):
        command += [f"{prefix}cert-file={host.pki}/{certificate}.pem", f"{prefix}key-file={host.pki}/member.key"]
        command += [f"{prefix}trusted-ca-file={host.pki}/{authority}-ca.pem", f"{prefix}client-cert-auth"]
    with host.log.open("ab") as log:
        return subprocess.Popen(command, stdout=log, stderr=log, env=clean_environment())


class Members:
    def __init__(self, hosts: list[Host], limits: list[pathlib.Path], is_etcd: bool) -> None:
        self.hosts, self._limits, self._is_etcd = hosts, limits, is_etcd
        self._start_again(0)
        poll(lambda: hosts[0].ctl("put", "k", "v", *ATTEMPT_FLAGS, code=None).returncode == 0, hosts[0].log_text)

    @property
    def pids(self) -> list[int]:
        return [host.process.pid for host in self.hosts]

    def _start_again(self, delay: float) -> None:
        for host in self.hosts:
            host.kill()
        time.sleep(delay)
        for host in self.hosts:
            host.process = spawn_etcd(host, self.hosts) if self._is_etcd else host.spawn()

    def cost(self) -> tuple[float, float]:
        """Microseconds of CPU time per second, and KiB of memory, of the average member."""
        before = processor_seconds(*self.pids)
        time.sleep(QUIET_SECONDS)
        return (processor_seconds(*self.pids) - before) * 1e6 / QUIET_SECONDS / 3, own_mib(*self.pids) * 1024 / 3

    def connections(self) -> int:
        ports = " or ".join(f"sport = :{host.client_port}" for host in self.hosts)
        return len(subprocess.check_output(["ss", "-Htn", "state", "established", f"( {ports} )"]).splitlines())

    def limit(self) -> None:
        for file, pid in zip(self._limits, self.pids, strict=True):
            file.write_text(str(pid))

    def pause(self) -> None:
        with paused(*(host.process for host in self.hosts)):
            time.sleep(TROUBLE_SECONDS)

    def outage(self) -> None:
        for host in self.hosts:
            for side in "--sport", "--dport":
                subprocess.run(["iptables", "-A", "INPUT", "-p", "tcp", side, str(host.client_port), "-j", "DROP"], check=True)
        time.sleep(TROUBLE_SECONDS)
        subprocess.run(["iptables", "-F"], check=True)

    def restart(self) -> None:
        self._start_again(TROUBLE_SECONDS)
        self.limit()


def start_workers(hosts: Hosts, members: list[Host], count: int, has_proxies: bool) -> Workers:
    if has_proxies:
        return Workers([f"ipv4:{hosts.proxy(members[0]).endpoint}" for _ in range(count)], None)
    files = [(members[0].pki / name).read_bytes() for name in ("client-ca.pem", "member.key", "admin.pem")]
    return Workers(["ipv4:" + ",".join(host.endpoint for host in members)] * count, grpc.ssl_channel_credentials(*files))


def measure(setup: str, count: int, cores: float) -> list[str]:
    with contextlib.ExitStack() as stack:
        limits = [stack.enter_context(cpu_limit(cores, str(number))) for number in range(3)]
        hosts = stack.enter_context(Hosts(pathlib.Path(stack.enter_context(scratch(2048)))))
        hosts.timing = AS_SHIPPED
        members = Members(hosts.three(), limits, setup.startswith("etcd"))
        time.sleep(10)
        alone = members.cost()
        workers = start_workers(hosts, members.hosts, count, setup.endswith("proxies"))
        poll(lambda: workers.have_renewed_since(0), "the workers have leases")
        time.sleep(10)
        loaded = members.cost()
        cells = [f"{members.connections() / count:.1f}", f"{loaded[0] / 1000:.1f}"]
        cells += [f"{(after - before) / count:.0f}" for before, after in zip(alone, loaded, strict=True)]
        members.limit()
        for trouble in members.pause, members.outage, members.restart:
            time.sleep(10)
            lost = workers.lost
            trouble()
            ended = time.monotonic()
            poll(lambda ended=ended: workers.have_renewed_since(ended), "all workers recover", 0.1)
            cells.append(f"{time.monotonic() - ended:.1f} s, {workers.lost - lost} lost")
        return cells


def main() -> None:
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 200
    cores = float(sys.argv[2]) if len(sys.argv) > 2 else 0.2
    if setup := os.environ.get("WORKERS_SETUP"):
        # Only a new namespace has no interface that is up. The host's firewall must stay as it is.
        assert b"UP" not in subprocess.check_output(["ip", "link"])
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        print(f"| {setup} | {' | '.join(measure(setup, count, cores))} |", flush=True)
        os._exit(0)
    print("| setup | connections per worker | member CPU, ms/s | per worker: µs/s | KiB | pause | outage | restart |")
    print("|---" * 8 + "|", flush=True)
    for setup in SETUPS:
        environment = os.environ | {"WORKERS_SETUP": setup, "GRPC_VERBOSITY": "NONE", "GRPC_ENABLE_FORK_SUPPORT": "0"}
        subprocess.run(["unshare", "--net", sys.executable, *sys.argv], env=environment, check=True)


if __name__ == "__main__":
    main()
