"""What tokens, the JSON gateway, locks and streamed ranges cost a member, beside real etcd: `run api [pairs]`.

Servers take turns, so that whatever else the machine does meets both alike. Shown are medians: of the CPU that the server takes for a request, and for locks of the time
from one owner to the next as well. Not a test: it takes a quiet machine, and h2load (Debian: nghttp2-client).
"""

import base64
import itertools
import json
import pathlib
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time

from harness import http2, releases
from harness.client import Client, decode, put_request, range_request
from harness.daemon import Daemon, etcd, kill_all, poll, quorate
from harness.measuring import Benchmark, own_mib, processor_seconds
from harness.protobuf import message
from harness.workspace import scratch

REQUESTS = 8_000
AT_ONCE = 64
WAITERS = 1_000
OWNERS = 200
STREAMED_BYTES = 1 << 30


def for_each(process, count, body):
    """Microseconds of the server's CPU for each of the requests that the body makes."""
    before = processor_seconds(process.pid)
    body()
    return (processor_seconds(process.pid) - before) * 1e6 / count


def many(client, method, requests):
    """Some at once, as busy clients ask."""
    under_way = []
    for request in requests:
        under_way.append(client.start(method, request, 60))
        if len(under_way) == AT_ONCE:
            for call in under_way:
                call.result()
            under_way = []


def puts(client):
    return lambda: many(client, "KV/Put", (put_request(b"k%d" % (number % 100), bytes(100)) for number in range(REQUESTS)))


def gets(client):
    return lambda: many(client, "KV/Range", (range_request(b"k%d" % (number % 100)) for number in range(REQUESTS)))


def through_gateway(port, path, fields):
    """With h2load: Python's client cannot keep `AT_ONCE` requests under way, and the cost would be that of waking the server."""
    text = json.dumps({name: base64.b64encode(value).decode() for name, value in fields.items()})

    def body():
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            file.write(text.encode())
            command = ["h2load", "--h1", f"-n{REQUESTS}", f"-c{AT_ONCE}", "-d", file.name, f"http://127.0.0.1:{port}{path}"]
            report = subprocess.check_output(command, text=True)
        assert f"{REQUESTS} 2xx" in report, report

    return body


def turn_users_on(client):
    client.call("Auth/UserAdd", message((1, b"root"), (2, b"r")))
    client.call("Auth/UserGrantRole", message((1, b"root"), (2, b"root")))
    client.call("Auth/RoleAdd", message((1, b"role")))
    client.call("Auth/RoleGrantPermission", message((1, b"role"), (2, message((1, 2), (2, b"k"), (3, b"l")))))
    client.call("Auth/UserAdd", message((1, b"u"), (2, b"p")))
    client.call("Auth/UserGrantRole", message((1, b"u"), (2, b"role")))
    client.call("Auth/AuthEnable", b"")


def locks(member):
    """Milliseconds from one owner to the next, and the CPU of that, with `WAITERS` behind them on average.

    In bare frames: gRPC's library for Python takes longer for a call than a member does, on the same cores.
    """
    warming, streams = OWNERS // 4, itertools.count(1, 2)
    leases = [member.client.grant(600) for _ in range(WAITERS + warming + OWNERS // 2)]
    with socket.create_connection(("127.0.0.1", member.client_port), timeout=120) as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection.sendall(http2.preface_then())
        answers = (decode(payload[5:], {2: "key"}) for kind, _, _, payload in http2.frames(connection) if kind == 0)
        owners = (answer["key"] for answer in answers if "key" in answer)

        def call(method, request):
            stream = next(streams)
            head = http2.head(stream, "POST", f"/v3lockpb.Lock/{method}", {"content-type": "application/grpc"})
            connection.sendall(head + http2.grpc_data(stream, request, flags=1))

        def hand_on(times):
            for _ in range(times):
                call("Unlock", message((1, next(owners))))

        for lease in leases:
            call("Lock", message((1, b"lock"), (2, lease)))
        poll(lambda: member.client.range(b"lock/", b"lock0", count_only=True).get("count") == len(leases), "all wait")
        come_to_rest(member)
        hand_on(warming)
        began, before = time.monotonic(), processor_seconds(member.process.pid)
        hand_on(OWNERS)
        figures = (time.monotonic() - began) * 1e3 / OWNERS, (processor_seconds(member.process.pid) - before) * 1e6 / OWNERS
    come_to_rest(member)
    return figures


def come_to_rest(member):
    poll(lambda: for_each(member.process, 1, lambda: time.sleep(0.2)) < 20_000, "it is idle")


def one_turn(member):
    found = {}
    with Client(member.endpoint, timeout=60) as client:
        found["put"], found["get"] = (for_each(member.process, REQUESTS, body(client)) for body in (puts, gets))
        port = member.client_port
        found["put in JSON"] = for_each(member.process, REQUESTS, through_gateway(port, "/v3/kv/put", {"key": b"k1", "value": bytes(100)}))
        found["get in JSON"] = for_each(member.process, REQUESTS, through_gateway(port, "/v3/kv/range", {"key": b"k1"}))
        found["lock handed on, ms"], found["lock handed on"] = locks(member)
        turn_users_on(client)
        with client.as_user("u", "p") as user:
            found["put with a token"], found["get with a token"] = (for_each(member.process, REQUESTS, body(user)) for body in (puts, gets))
    return found


def tokens(pairs, folder, made):
    """A member with users beside one without. They take turns too: a machine drifts by more than a token costs."""
    plain, guarded = (Daemon(quorate(), folder / name, flags=["--log-level", "error"]) for name in ("plain", "guarded"))
    made += [plain, guarded]
    plain.start()
    turn_users_on(guarded.start().client)
    with guarded.client.as_user("u", "p") as user:
        for body in (puts, gets):
            ratios = [for_each(guarded.process, REQUESTS, body(user)) / for_each(plain.process, REQUESTS, body(plain.client)) for _ in range(pairs)]
            print(f"{body.__name__} with a token, beside those without: {statistics.median(ratios):.2f}", flush=True)
    kill_all([plain, guarded])


class Peak(threading.Thread):
    """The most MiB of its own that a process has while this runs."""

    def __init__(self, process):
        super().__init__(daemon=True)
        self._pid = process.pid
        self._done = threading.Event()
        self.megabytes = own_mib(self._pid)

    def run(self):
        while not self._done.wait(0.01):
            self.megabytes = max(self.megabytes, own_mib(self._pid))

    def stop(self):
        self._done.set()
        self.join()
        return self.megabytes


def streamed(pairs, folder, made):
    """A gigabyte in parts: how fast it comes, and what it takes at most. Without etcd 3.7 it stands beside a range of 3.5, in one part."""
    release = releases.newest("3.7")
    programs = {"etcd": etcd(release or releases.newest("3.5")), "quorate": quorate("3.7")}
    for size in (4 << 10, 1 << 20):
        members, found = {}, {name: [] for name in programs}
        for name, software in programs.items():
            members[name] = Daemon(software, folder / f"{name}-{size}", flags=["--log-level", "error", "--quota-backend-bytes", str(8 << 30)])
            made.append(members[name])
            keys = STREAMED_BYTES // size
            # Long values a few at a time, or they wait longer than a request may take.
            many = ("--total", keys, "--key-space-size", keys, "--sequential-keys", "--clients", min(256, keys // 256), "--yes")
            Benchmark([members[name].start().endpoint], ["put", "--val-size", size, *many]).figures()
            members[name].stop()
        for _ in range(pairs):
            for name, member in members.items():
                # What was written last is in memory until then.
                peak = Peak(member.start().process)
                before = peak.megabytes
                peak.start()
                manner = ["--stream"] if release or name == "quorate" else []
                seconds = 1 / Benchmark([member.endpoint], ["range", "", "--prefix", *manner, "--total", 1]).figures()["rate"]
                found[name].append((STREAMED_BYTES / seconds / 2**20, peak.stop(), before))
                member.stop()
        for name, turns in found.items():
            rate, megabytes, before = (statistics.median(each) for each in zip(*turns, strict=True))
            print(f"1 GiB in values of {size >> 10} KiB, {name}: {rate:.0f} MiB/s, {megabytes:.0f} MiB of memory, {before:.0f} of them before", flush=True)


def run(pairs, folder):
    made, found = [], {"etcd": [], "quorate": []}
    try:
        for number in range(pairs):
            for name, software in (("etcd", etcd(releases.newest("3.5"))), ("quorate", quorate())):
                member = Daemon(software, folder / f"{name}-{number}", flags=["--log-level", "error"])
                made.append(member)
                found[name].append(one_turn(member.start()))
                member.kill()
        print(f"medians of {pairs}; microseconds of the server's CPU for a request unless said otherwise")
        for name in found["etcd"][0]:
            theirs, ours = (statistics.median(turn[name] for turn in found[software]) for software in ("etcd", "quorate"))
            print(f"{name:24} etcd {theirs:8.1f}   quorate {ours:8.1f}   ratio {ours / max(theirs, 0.001):.2f}", flush=True)
        tokens(pairs, folder, made)
        streamed(pairs, folder, made)
    finally:
        kill_all(made)


if __name__ == "__main__":
    with scratch(6 << 10) as folder:
        run(int(sys.argv[1]) if len(sys.argv) > 1 else 10, pathlib.Path(folder))
