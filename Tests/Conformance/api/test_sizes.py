"""Requests and answers of every size pass whole: to a member, through the proxy in both modes, plain and over TLS.

Some sizes, drawn by a seed, are tried in the usual run; `-m slow` tries all 14,000, for most of an hour.
"""

import contextlib
import http.client
import http.server
import subprocess
import threading

import grpc
import pytest

from harness.client import Client, operation, put_request, range_request, txn_request
from harness.daemon import free_ports, quorate
from harness.pki import Authority
from harness.sizes import contents, every_size, some_sizes
from harness.timing import DEADLINE

SEED = 20261218
MEMBER_FLAGS = ["--quota-backend-bytes", str(8 << 30), "--log-level", "error"]
#: How much a client lets come before it has read: gRPC's default for a stream, one frame, and more than any answer.
WINDOWS = (65_535, 16_384, 4 << 20)


def slow_too(argument, some):
    """Runs a test with some sizes, and with all of them where slow tests are run."""
    return pytest.mark.parametrize(
        argument,
        [pytest.param(some, id="some"), pytest.param(every_size(), id="every", marks=[pytest.mark.slow, pytest.mark.timeout(3600)])],
    )


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("authority") / "ca")


@pytest.fixture(scope="module")
def pair(authority):
    return authority.issue("server")


@pytest.fixture
def routes(daemons, proxies, authority, pair):
    """Where a client reaches one member, by name: (address, whether it speaks TLS)."""
    tls = ["--cert-file", pair.certificate, "--key-file", pair.key]
    member = daemons(quorate(), "member", flags=[*MEMBER_FLAGS, *map(str, tls)])
    (secure,) = free_ports(1)
    arguments = member.arguments()
    arguments[arguments.index("--listen-client-urls") + 1] += f",https://127.0.0.1:{secure}"
    member.spawn(arguments)
    member.wait_ready()
    common = ["--refresh-interval", "0"]
    made = {
        "tcp": proxies([member.client_url], *common, mode="tcp", folder="tcp"),
        "http": proxies([member.client_url], *common, mode="http", folder="http"),
        "http over TLS": proxies(
            [f"https://127.0.0.1:{secure}"], "--cacert", authority.certificate, *tls, *common, mode="http", folder="tls", scheme="https"
        ),
    }
    for proxy in made.values():
        proxy.start_without_waiting()
        proxy.wait_for_all(1)
    found = {name: (proxy.endpoint, proxy.scheme == "https") for name, proxy in made.items()}
    yield {"member": (member.endpoint, False), "member over TLS": (f"127.0.0.1:{secure}", True), **found}
    assert [each.process.poll() for each in (member, *made.values())] == [None] * 4


class Session:
    """A client with a window of its own, and its watch over everything it writes."""

    def __init__(self, stack, route, number, window, authority):
        address, secure = route
        credentials = grpc.ssl_channel_credentials(authority.certificate.read_bytes()) if secure else None
        options = [("grpc.http2.lookahead_bytes", window), ("grpc.http2.bdp_probe", 0)]
        self.client = stack.enter_context(Client(address, DEADLINE, credentials, options))
        self.prefix = b"%d/" % number
        self.end = b"%d0" % number
        self.events = stack.enter_context(self.client.watch(self.prefix, self.end, timeout=3600))
        next(self.events)

    def written(self, count):
        """The values that the watch tells of next."""
        values = []
        while len(values) < count:
            values += [event["kv"].get("value", b"") for event in next(self.events).get("events", [])]
        return values

    def check(self, size):
        value = contents(size)
        # One value alone.
        self.client.put(self.prefix + b"a", value)
        assert self.client.get(self.prefix + b"a") == value, size
        assert self.written(1) == [value], size
        # A transaction that writes and reads parts, and a list of them.
        parts = [value[: size // 3], value[size // 3 : size // 2], value[size // 2 :]]
        puts = [operation(put=put_request(self.prefix + b"a%d" % number, part)) for number, part in enumerate(parts)]
        ranges = range_request(self.prefix + b"a0", self.end)
        reply = self.client.call("KV/Txn", txn_request(success=[*puts, operation(range=ranges)]))
        assert all(part in reply for part in parts), size
        listed = self.client.range(self.prefix + b"a0", self.end)["kvs"]
        assert [each.get("value", b"") for each in listed] == parts, size
        assert self.written(3) == parts, size


@slow_too("sizes", some_sizes(SEED, 12))
def test_values_of_every_size_come_back(routes, authority, sizes):
    """Puts, gets, transactions, lists and watches, with small and large windows."""
    with contextlib.ExitStack() as stack:
        sessions = [
            [Session(stack, route, 3 * number + kind, window, authority) for kind, window in enumerate(WINDOWS)]
            for number, route in enumerate(routes.values())
        ]
        for turn, size in enumerate(sizes):
            for session in sessions:
                session[turn % len(WINDOWS)].check(size)
            if turn % 200 == 199:
                client = sessions[0][0].client
                client.compact(client.revision())


def test_snapshots_come_whole(routes, authority, tmp_path):
    """A snapshot ends with the hash of what came before; its size changes with what is stored."""
    for turn, (name, (address, secure)) in enumerate(routes.items()):
        restored = tmp_path / f"restored-{turn}"
        credentials = grpc.ssl_channel_credentials(authority.certificate.read_bytes()) if secure else None
        with Client(address, DEADLINE, credentials) as client:
            client.put(b"k", contents(60_000 * turn))
            file = tmp_path / "snapshot.db"
            client.snapshot(file)
        restore = [quorate().command[0], "snapshot", "restore", file, "--data-dir", restored]
        done = subprocess.run(restore, capture_output=True, text=True)
        assert done.returncode == 0, (name, done.stderr)


class Echo(http.server.BaseHTTPRequestHandler):
    """Answers GET /N with N bytes, and PUT with what it was sent."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def _answer(self, body):
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self._answer(contents(int(self.path.rpartition("/")[2])))

    def do_PUT(self):
        self._answer(self.rfile.read(int(self.headers["Content-Length"])))


@pytest.fixture
def pages():
    """A web server with pages of every size."""
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Echo)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    yield f"http://127.0.0.1:{server.server_port}"
    server.shutdown()
    server.server_close()


@slow_too("sizes", some_sizes(SEED + 1, 40))
@pytest.mark.parametrize(("scheme", "version"), [("http", "--http1.1"), ("https", "--http1.1"), ("https", "--http2")])
def test_pages_of_every_size_pass_the_proxy(pages, proxies, authority, pair, tmp_path, scheme, version, sizes):
    tls = ["--cert-file", pair.certificate, "--key-file", pair.key] if scheme == "https" else []
    proxy = proxies([pages], "--probe", "tcp", "--refresh-interval", "0", *tls, mode="http", scheme=scheme)
    proxy.start_without_waiting()
    proxy.wait_for_all(1)
    curl = ["curl", "-sS", "--fail", "--max-time", "600", "--cacert", authority.certificate, "--noproxy", "*", version]
    for first in range(0, len(sizes), 300):
        some = sizes[first : first + 300]
        expected = b"".join(map(contents, some))
        wanted = "{" + ",".join(map(str, some)) + "}"
        assert subprocess.run([*curl, f"{proxy.url}/pages/{wanted}"], capture_output=True).stdout == expected, some
        files = tmp_path / "files"
        files.mkdir(exist_ok=True)
        for size in some:
            (files / str(size)).write_bytes(contents(size))
        assert subprocess.run([*curl, "-T", f"{files}/{wanted}", f"{proxy.url}/pages/"], capture_output=True).stdout == expected, some
    assert proxy.process.poll() is None
