"""The JSON gateway, against what etcd's members answered: fixtures/gateway-*.jsonl were recorded from 3.5.33, 3.6.14 and 3.7.1."""

import base64
import contextlib
import hashlib
import json
import os
import pathlib
import re
import signal
import socket
import struct
import threading
import types

import pytest

from harness import web
from harness.cluster import Cluster
from harness.daemon import etcd, poll, quorate
from harness.measuring import own_mib
from harness.timing import DEADLINE
from harness.trio import QUICK_PROBES

RECORDED = {line: next((pathlib.Path(__file__).parents[1] / "fixtures").glob(f"gateway-{line}.*")) for line in ("3.5", "3.6", "3.7")}


def post(member, path, body, headers=None):
    return web.request(member.client_port, path, "POST", body if isinstance(body, (str, bytes)) else json.dumps(body), headers)


def text(value):
    return base64.b64encode(value).decode()


def log_in(member):
    """Turns users on; root's token."""
    post(member, "/v3/auth/user/add", {"name": "root", "password": "pw"})
    post(member, "/v3/auth/user/grant", {"user": "root", "role": "root"})
    post(member, "/v3/auth/enable", {})
    return json.loads(post(member, "/v3/auth/authenticate", {"name": "root", "password": "pw"}).body)["token"]


def comparable(answer):
    """Ids, revisions and sizes are another member's."""
    return re.sub(r"\d+", "N", answer)


@pytest.mark.parametrize(("line", "is_proxied"), [*((line, False) for line in RECORDED), ("3.6", True)])
def test_answers_are_those_that_were_recorded(daemons, proxies, line, is_proxied):
    member = daemons(quorate(), "m", name="m1", flags=[f"--compatibility-version={line}"]).start()
    if is_proxied:
        member = types.SimpleNamespace(client_port=proxies([member.client_url], mode="http").start().port)
    # What the recorded member held by then.
    post(member, "/v3/auth/user/add", {"name": "root", "password": "other"})
    post(member, "/v3/auth/role/add", {"name": "root"})
    for _ in range(34):
        post(member, "/v3/kv/put", {"key": text(b"x"), "value": ""})
    post(member, "/v3/kv/compaction", {"revision": "14"})
    for row in map(json.loads, RECORDED[line].read_text().splitlines()):
        if row["post"] == "/v3/lease/leases":
            continue
        reply = post(member, row["post"], row["body"])
        found = reply.status, reply.headers["content-type"], comparable(reply.text)
        assert found == (row["status"], row["content-type"], comparable(row["answer"])), row


def test_a_token_goes_with_calls(daemons):
    member = daemons(quorate(), "m").start()
    token = log_in(member)
    for headers in ({"Authorization": token}, {"Authorization": f"Bearer {token}"}, {"Grpc-Metadata-Token": token}):
        assert post(member, "/v3/kv/range", {"key": text(b"a")}, headers).status == 200
    refused = post(member, "/v3/kv/range", {"key": text(b"a")}, {"Authorization": "wrong.1"})
    assert refused.status == 401 and refused.headers["www-authenticate"] == "etcdserver: invalid auth token"


def test_long_answers_come_in_parts(daemons):
    member = daemons(quorate(), "m").start()
    values = {b"k%02d" % number: os.urandom(300_000) for number in range(12)}
    for key, value in values.items():
        assert post(member, "/v3/kv/put", {"key": text(key), "value": text(value)}).status == 200
    reply = post(member, "/v3/kv/range", {"key": text(b"k"), "range_end": text(b"l")})
    found = {base64.b64decode(kv["key"]): base64.b64decode(kv["value"]) for kv in json.loads(reply.body)["kvs"]}
    assert found == values and reply.headers["transfer-encoding"] == "chunked"


def test_a_watch_is_lines(daemons, reference):
    for software in (quorate(), etcd(reference)):
        member = daemons(software, software.name).start()
        with socket.create_connection(("127.0.0.1", member.client_port), timeout=DEADLINE) as connection:
            body = json.dumps({"create_request": {"key": text(b"a")}})
            connection.sendall(f"POST /v3/watch HTTP/1.1\r\nHost: x\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
            received = connection.makefile("rb")
            while b'"created":true' not in received.readline():
                pass
            member.client.put(b"a", b"1")
            line = received.readline()
            while b"events" not in line:
                line = received.readline()
            event = json.loads(line)["result"]["events"][0]
            assert event["kv"]["value"] == text(b"1") and "type" not in event


class WebSocket:
    def __init__(self, member, path, **more):
        key = base64.b64encode(os.urandom(16)).decode()
        self.connection = socket.create_connection(("127.0.0.1", member.client_port), timeout=DEADLINE)
        fields = f"Host: x\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {key}"
        fields += "".join(f"\r\n{name.replace('_', '-')}: {value}" for name, value in more.items())
        self.connection.sendall(f"GET {path} HTTP/1.1\r\n{fields}\r\n\r\n".encode())
        self.file = self.connection.makefile("rb")
        head = b"".join(iter(self.file.readline, b"\r\n"))
        expected = base64.b64encode(hashlib.sha1((key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11").encode()).digest())
        assert head.startswith(b"HTTP/1.1 101") and expected in head, head

    def send(self, value):
        self.send_text(json.dumps(value))

    def send_text(self, value):
        data, mask = value.encode(), os.urandom(4)
        head = struct.pack("!BB", 0x81, 0x80 | len(data)) if len(data) < 126 else struct.pack("!BBH", 0x81, 0x80 | 126, len(data))
        self.connection.sendall(head + mask + bytes(byte ^ mask[index % 4] for index, byte in enumerate(data)))

    def receive(self):
        first, length = self.file.read(2)
        if length == 126:
            (length,) = struct.unpack("!H", self.file.read(2))
        return first & 15, self.file.read(length)


def test_streams_go_over_websockets(daemons):
    member = daemons(quorate(), "m").start()
    watch = WebSocket(member, "/v3/watch")
    watch.send({"create_request": {"key": text(b"a")}})
    assert json.loads(watch.receive()[1])["result"]["created"]
    watch.send({"create_request": {"key": text(b"b")}})
    assert json.loads(watch.receive()[1])["result"]["watch_id"] == "1"
    member.client.put(b"b", b"1")
    assert json.loads(watch.receive()[1])["result"]["events"]
    single = WebSocket(member, "/v3/kv/range")
    single.send({"key": text(b"b")})
    assert json.loads(single.receive()[1])["count"] == "1" and single.receive()[0] == 8


def test_browsers_log_in_over_websockets(daemons):
    """They cannot send header fields of their own."""
    member = daemons(quorate(), "m").start()
    token = log_in(member)
    ways = [{"Sec_WebSocket_Protocol": f"Bearer, {token}"}, {"Cookie": f"a=b; token={token}"}, {"Authorization": f"Bearer {token}"}]
    for way in ways:
        single = WebSocket(member, "/v3/kv/range", **way)
        single.send({"key": text(b"b")})
        assert "header" in json.loads(single.receive()[1]), way
    nobody = WebSocket(member, "/v3/kv/range")
    nobody.send({"key": text(b"b")})
    assert "user name is empty" in json.loads(nobody.receive()[1])["message"]


def test_text_that_is_no_message_ends_no_watch(daemons):
    member = daemons(quorate(), "m").start()
    watch = WebSocket(member, "/v3/watch")
    watch.send({"create_request": {"key": text(b"a")}})
    assert json.loads(watch.receive()[1])["result"]["created"]
    watch.send_text("ping")
    member.client.put(b"a", b"1")
    assert json.loads(watch.receive()[1])["result"]["events"]
    # A line that ends the stream is whole, too.
    late = WebSocket(member, "/v3/watch", Grpc_Timeout="1S")
    late.send({"create_request": {"key": text(b"a")}})
    line = json.loads(late.receive()[1])
    # On a busy machine the deadline may come first.
    if line.get("result", {}).get("created"):
        line = json.loads(late.receive()[1])
    assert line["error"]["message"] == "context deadline exceeded"


def request_bytes(path, value):
    body = json.dumps(value)
    return f"POST {path} HTTP/1.1\r\nHost: x\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()


@pytest.mark.parametrize("is_proxied", [False, True])
def test_who_waits_in_the_queue_keeps_nobody_out_and_leaves_no_key(daemons, proxies, is_proxied):
    member = daemons(quorate(), "m").start()
    front = types.SimpleNamespace(client_port=proxies([member.client_url], mode="http").start().port) if is_proxied else member
    assert post(front, "/v3/lock/lock", {"name": text(b"l")}).status == 200
    with contextlib.ExitStack() as stack:
        for number in range(600):
            connection = stack.enter_context(socket.create_connection(("127.0.0.1", front.client_port), timeout=DEADLINE))
            connection.sendall(request_bytes("/v3/lock/lock", {"name": text(b"l")}) + b"\r\n" * (number % 2))
        poll(lambda: member.client.range(b"l/", b"l0", count_only=True)["count"] == 601, "they wait")
        assert post(front, "/v3/kv/range", {"key": text(b"a")}).status == 200
    # Their leases would expire after 60 s.
    poll(lambda: member.client.range(b"l/", b"l0", count_only=True)["count"] == 1, "they have left", seconds=40)


def test_requests_may_follow_each_other_before_their_answers(daemons, reference):
    """In a cluster a linearizable read is answered later, and a serializable one at once."""
    member = Cluster(daemons, [quorate()] * 2, reference).start()[0]
    keys = [b"k%d" % number for number in range(20)]
    for key in keys:
        member.client.put(key, b"v")
    with socket.create_connection(("127.0.0.1", member.client_port), timeout=DEADLINE) as connection:
        connection.sendall(b"".join(request_bytes("/v3/kv/range", {"key": text(key), "serializable": key in keys[1::3]}) for key in keys))
        connection.shutdown(socket.SHUT_WR)
        assert re.findall(r'"key":"(.*?)"', connection.makefile().read()) == [text(key) for key in keys]


def test_answers_wait_for_a_client_that_asks_ahead(daemons):
    member = daemons(quorate(), "m").start()
    member.client.put(b"k", bytes(100_000))
    before = own_mib(member.process.pid)
    with socket.create_connection(("127.0.0.1", member.client_port), timeout=DEADLINE) as connection:
        connection.sendall(request_bytes("/v3/kv/range", {"key": text(b"k")}) * 600)
        connection.shutdown(socket.SHUT_WR)
        # One of them is served by the same event loop, after those requests.
        others = [WebSocket(member, "/v3/watch") for _ in range(os.cpu_count())]
        assert others and own_mib(member.process.pid) < before + 20
        assert sum(line.endswith(b"HTTP/1.1 200 OK\r\n") for line in connection.makefile("rb")) == 600


def test_requests_that_overlap_for_ever_take_no_more_memory(daemons):
    member = daemons(quorate(), "m").start()
    request = b"GET /version HTTP/1.1\r\nHost: x\r\nFilling: " + b"x" * 8000 + b"\r\n\r\n"
    before = own_mib(member.process.pid)
    with socket.create_connection(("127.0.0.1", member.client_port), timeout=DEADLINE) as connection:
        connection.sendall(request[:3])
        for _ in range(4000):
            connection.sendall(request[3:] + request[:3])
            assert connection.recv(4096).startswith(b"HTTP/1.1 200")
        assert own_mib(member.process.pid) < before + 15


def test_a_watch_may_tell_of_more_than_its_connection_holds(daemons):
    member = daemons(quorate(), "m").start()
    for _ in range(3):
        member.client.put(b"k", bytes(200_000))
    with socket.create_connection(("127.0.0.1", member.client_port), timeout=DEADLINE) as connection:
        connection.sendall(request_bytes("/v3/watch", {"create_request": {"key": text(b"k"), "start_revision": 1}}))
        events = (event for line in connection.makefile() if "events" in line for event in json.loads(line)["result"]["events"])
        assert [next(events)["kv"]["version"] for _ in range(3)] == ["1", "2", "3"]


def test_a_conversation_in_chunks_that_is_not_read_is_not_listened_to(daemons):
    member = daemons(quorate(), "m").start()
    refused = b'{"create_request":{"start_revision":-1}}'.ljust(200) * 50
    with socket.create_connection(("127.0.0.1", member.client_port), timeout=2) as connection, pytest.raises(TimeoutError):
        connection.sendall(b"POST /v3/watch HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n")
        while own_mib(member.process.pid) < 50:
            connection.sendall(b"%x\r\n%s\r\n" % (len(refused), refused))


def test_a_websocket_that_is_not_read_is_not_listened_to(daemons):
    member = daemons(quorate(), "m").start()
    before = own_mib(member.process.pid)
    client = WebSocket(member, "/v3/watch")
    ping, sent = b"\x89\xfd" + bytes(4 + 125), 0
    client.connection.settimeout(1)
    with pytest.raises(TimeoutError):
        while sent < 1_000_000:
            client.connection.sendall(ping * 1000)
            sent += 1000
    assert own_mib(member.process.pid) < before + 20
    client.connection.settimeout(DEADLINE)
    assert all(client.receive() == (10, bytes(125)) for _ in range(sent))


def test_refused_calls_leave_no_memory_behind(daemons):
    member = daemons(quorate(), "m").start()
    log_in(member)
    body = json.dumps({"name": "x" * 1_000_000})
    for _ in range(20):
        assert post(member, "/v3/auth/user/add", body).status == 400
    before = own_mib(member.process.pid)
    for _ in range(100):
        post(member, "/v3/auth/user/add", body)
    assert own_mib(member.process.pid) < before + 30


@pytest.mark.parametrize("limit", [10 << 20, 5 * 10**18])
def test_requests_may_be_as_long_as_over_grpc(daemons, limit):
    member = daemons(quorate(), "m", flags=["--max-request-bytes", str(limit)]).start()
    assert post(member, "/v3/kv/put", {"key": text(b"a"), "value": text(bytes(4_000_000))}).status == 200


def test_the_gateway_can_be_left_out(daemons):
    member = daemons(quorate(), "m", flags=["--enable-grpc-gateway=false"]).start()
    assert post(member, "/v3/kv/range", {}).status == 404


def test_many_clients_at_once(daemons):
    member = daemons(quorate(), "m").start()

    def work(number):
        for step in range(50):
            key = text(b"%d/%d" % (number, step))
            assert post(member, "/v3/kv/put", {"key": key, "value": key}).status == 200
            assert json.loads(post(member, "/v3/kv/range", {"key": key}).body)["kvs"][0]["value"] == key

    threads = [threading.Thread(target=work, args=(number,)) for number in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(member.client.range(b"\0", b"\0")["kvs"]) == 400


@pytest.mark.parametrize("is_proxied", [False, True])
def test_each_message_of_a_stream_is_a_chunk(daemons, proxies, is_proxied):
    """etcd3gw takes every chunk for a message."""
    member = daemons(quorate(), "m").start()
    port = proxies([member.client_url], mode="http").start().port if is_proxied else member.client_port
    with socket.create_connection(("127.0.0.1", port), timeout=DEADLINE) as connection:
        body = json.dumps({"create_request": {"key": text(b"a")}})
        connection.sendall(f"POST /v3/watch HTTP/1.1\r\nHost: x\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        received = connection.makefile("rb")
        while received.readline() != b"\r\n":
            pass

        def chunk():
            data = received.read(int(received.readline(), 16))
            received.readline()
            return json.loads(data)["result"]

        assert chunk()["created"]
        for size in (10, 3_000, 900_000):
            member.client.put(b"a", bytes(size))
            assert len(base64.b64decode(chunk()["events"][0]["kv"]["value"])) == size


def test_reads_over_http_leave_members_that_hang(daemons, proxies, reference):
    cluster = Cluster(daemons, [quorate()] * 3, reference).start()
    cluster[0].client.put(b"a", b"1")
    proxy = proxies([member.client_url for member in cluster.members], mode="http", probes=QUICK_PROBES).start()
    leader = cluster.leader()
    hung = next(member for member in cluster.members if member is not leader)
    hung.process.send_signal(signal.SIGSTOP)
    try:
        answers = []
        body = json.dumps({"key": text(b"a"), "serializable": True})
        threads = [threading.Thread(target=lambda: answers.append(web.request(proxy.port, "/v3/kv/range", "POST", body).status)) for _ in range(12)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert answers == [200] * 12
    finally:
        hung.process.send_signal(signal.SIGCONT)
