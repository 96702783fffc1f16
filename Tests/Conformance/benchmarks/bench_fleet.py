"""What proxies cost the members: 200 idle ones, and many equal watchers behind one, beside etcd's grpc-proxy.

Tests/Conformance/run fleet [PROXIES [SECONDS]]     (also part of: make bench-proxy)

Three Quorate members. The idle cost is a member's mean CPU time with the proxies, less that without them.
Not a test: it takes a quiet machine.
"""

import contextlib
import pathlib
import subprocess
import sys
import time
from collections.abc import Iterator

sys.path.insert(0, str(pathlib.Path(__file__).parents[1]))

from harness import releases, web  # noqa: E402
from harness.client import Client  # noqa: E402
from harness.daemon import Daemon, clean_environment, free_ports, kill_all, poll, quorate  # noqa: E402
from harness.measuring import own_mib, processor_seconds  # noqa: E402
from harness.streams import WatchStream  # noqa: E402
from harness.timing import QUICK  # noqa: E402
from harness.trio import Trio  # noqa: E402
from harness.workspace import scratch  # noqa: E402

WATCHERS_PER_CONNECTION = 10
PUTS = 50


@contextlib.contextmanager
def running(kind: str, trio: Trio, folder: pathlib.Path, count: int) -> Iterator[list[tuple[str, int]]]:
    """Addresses and process ids of proxies that serve."""
    started = []
    try:
        for port in free_ports(count):
            address = f"127.0.0.1:{port}"
            if kind == "quorate":
                command = [quorate().command[0], "proxy", "--listen-client-urls", "http://" + address]
            else:
                command = [
                    releases.newest("3.5").etcd,
                    "grpc-proxy",
                    "start",
                    "--listen-addr",
                    address,
                    "--advertise-client-url",
                    address,
                ]
            command += ["--endpoints", ",".join(member.endpoint for member in trio.members), "--data-dir", folder / str(port)]
            process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, env=clean_environment())
            started.append((address, process))
            with Client(address) as client:
                poll(lambda: isinstance(client.outcome("KV/Range", b"\x0a\x01a"), bytes), f"{kind} serves")
        yield [(address, process.pid) for address, process in started]
    finally:
        for _, process in started:
            process.kill()
            process.wait()


def member_load(trio: Trio, seconds: float) -> float:
    """Milliseconds of CPU time per second and member."""
    pids = [member.process.pid for member in trio.members]
    before = processor_seconds(*pids)
    time.sleep(seconds)
    return (processor_seconds(*pids) - before) * 1000 / seconds / len(pids)


def sent_bytes(trio: Trio) -> float:
    return sum(web.metrics(member.client_port)["etcd_network_client_grpc_sent_bytes_total"][2][""] for member in trio.members)


def watcher_cost(trio: Trio, address: str, count: int) -> str:
    """Watchers at the members, and the kB that they send for a put of 1 kB."""
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Client(address)) for _ in range(count // WATCHERS_PER_CONNECTION)]
        streams = [WatchStream(client) for client in clients for _ in range(WATCHERS_PER_CONNECTION)]
        for stream in streams:
            stream.create(b"/fleet/", b"/fleet0")
        before = sent_bytes(trio)
        for _ in range(PUTS):
            trio.members[0].client.put(b"/fleet/key", bytes(1000))
        for stream in streams:
            stream.values(PUTS)
        return f"{sum(trio.watchers())} | {(sent_bytes(trio) - before) / PUTS / 1000:.1f}"


def main() -> None:
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 200
    seconds = float(sys.argv[2]) if len(sys.argv) > 2 else 60
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(scratch(1024)))
        trio = Trio(lambda software, name, /, **options: Daemon(software, folder / name, **options), quorate(), timing=QUICK)
        stack.callback(kill_all, trio.members)
        alone = member_load(trio, seconds)
        print(f"A member without proxies: {alone:.2f} ms of CPU per second.\n")
        watching = "100 watchers: upstream | kB per put | 1,000: upstream | kB per put"
        print(f"| proxy | member CPU per idle proxy (of {count}), ms/s | anonymous MiB | {watching} |")
        print("|---" * 7 + "|", flush=True)
        for kind in ("quorate", "etcd grpc-proxy"):
            with running(kind, trio, folder, count) as fleet:
                time.sleep(15)
                idle = (member_load(trio, seconds) - alone) / count
                cells = [f"{idle:.4f}", f"{own_mib(*(pid for _, pid in fleet)) / count:.1f}"]
            for watchers in (100, 1000):
                with running(kind, trio, folder, 1) as ((address, _),):
                    cells.append(watcher_cost(trio, address, watchers))
            print(f"| {kind} | {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    main()
