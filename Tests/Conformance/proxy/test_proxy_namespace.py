"""--namespace, --advertise-client-url and --resolver-prefix, compared with etcd's grpc-proxy."""

import base64
import json
import os
import random
import socket
import subprocess

import grpc
import pytest

from harness import web
from harness.client import (
    ALL_KEYS,
    MEMBER_LIST,
    Client,
    Outcome,
    delete_request,
    operation,
    put_request,
    range_request,
    txn_request,
    without_header,
)
from harness.daemon import clean_environment, etcd, free_ports, poll
from harness.deployment import binary_under_test
from harness.protobuf import decode, embedded, fields, message
from harness.streams import WatchStream, WebSocket, encoded
from harness.timing import DEADLINE

NAMESPACE = b"/app/"
OUTSIDE = [b"/app", b"/app0", b"/a", b"a", b"\0"]


@pytest.fixture
def make_member(daemons, reference):
    def make(name):
        member = daemons(etcd(reference), name).start()
        for key in OUTSIDE:
            member.client.put(key, b"outside")
        return member

    return make


@pytest.fixture
def member(make_member):
    return make_member("member")


@pytest.fixture
def proxy(member, proxies):
    return proxies([member.client_url], "--namespace", NAMESPACE.decode(), mode="http").start()


@pytest.fixture
def client(proxy):
    with Client(proxy.endpoint) as made:
        yield made


@pytest.fixture
def grpc_proxy(reference, tmp_path):
    """Starts etcd's own, and returns a client of it."""
    started = []

    def start(member, *flags):
        address = f"127.0.0.1:{free_ports(1)[0]}"
        command = [reference.etcd, "grpc-proxy", "start", "--endpoints", member.endpoint, "--listen-addr", address]
        with open(tmp_path / "grpc-proxy.log", "ab") as log:
            process = subprocess.Popen(
                [*command, "--advertise-client-url", address, *flags],
                stdout=log,
                stderr=log,
                cwd=tmp_path,
                env=clean_environment(),
            )
        client = Client(address)
        started.append((process, client))
        poll(lambda: isinstance(client.outcome("KV/Range", range_request(b"a")), bytes), "etcd's proxy serves")
        return client

    yield start
    for process, client in started:
        client.close()
        process.kill()
        process.wait()


def keys(member):
    return [each["key"] for each in member.client.range(*ALL_KEYS)["kvs"] if each.get("value") != b"outside"]


def random_request(chance, depth=0):
    key = chance.choice([b"a", b"b", b"b/1", b"\0", b"\xff"])
    end = chance.choice([b"", b"", b"\0", b"c", b"b0", b"a"])
    match chance.randrange(7 if depth < 2 else 5):
        case 0 | 1:
            return "put", put_request(key, b"%d" % chance.randrange(3), prev_kv=chance.random() < 0.5)
        case 2 | 3:
            return "range", range_request(key, end, limit=chance.randrange(3), keys_only=chance.random() < 0.3)
        case 4:
            return "delete", delete_request(key, end, prev_kv=True)
    compare = message((1, 1), (3, key)) + b"\x20\x00" + message((64, end))
    branches = ([operation(**dict([random_request(chance, depth + 1)]))] for _ in range(2))
    return "txn", txn_request([compare], *branches)


def test_requests_and_events_are_those_of_etcds_proxy(member, client, make_member, grpc_proxy):
    other = make_member("other")
    theirs = grpc_proxy(other, "--namespace", NAMESPACE.decode())
    streams = [WatchStream(each) for each in (client, theirs)]
    assert all(each.create(*ALL_KEYS, message((3, len(OUTSIDE) + 2), (6, True)))["created"] for each in streams)
    methods = {"put": "KV/Put", "range": "KV/Range", "delete": "KV/DeleteRange", "txn": "KV/Txn"}
    chance = random.Random(1)
    requests = [random_request(chance) for _ in range(400)] + [(kind, b"") for kind in ("put", "range", "delete")]
    for kind, request in requests:
        ours, expected = (each.outcome(methods[kind], request) for each in (client, theirs))
        if isinstance(expected, Outcome):
            assert isinstance(ours, Outcome) and ours.text == expected.text, request
        else:
            assert without_header(ours) == without_header(expected), request
    for each in (client, theirs):
        each.put(b"end", b"end")
    events = [[], []]
    for stream, found in zip(streams, events, strict=True):
        while not found or found[-1]["kv"]["key"] != b"end":
            found += stream.receive()["events"]
    assert events[0] == events[1] and len(events[0]) > 100
    assert member.client.range(*ALL_KEYS)["kvs"] == other.client.range(*ALL_KEYS)["kvs"]
    assert all(member.client.get(key) == b"outside" for key in OUTSIDE)


def test_leases_locks_and_elections_stay_inside(member, client):
    lease = client.grant(60, 7)
    client.put(b"leased", b"", lease)
    member.client.put(b"a", b"outside", lease)
    assert client.lease(lease)["keys"] == [b"leased"]
    held = decode(client.call("v3lockpb.Lock/Lock", message((1, b"lock"), (2, lease))), {2: "key"})["key"]
    leader = dict(fields(client.call("v3electionpb.Election/Campaign", message((1, b"vote"), (2, lease), (3, b"me")))))[2]
    assert (held, decode(leader, {1: "name", 2: "key"})) == (b"lock/7", {"name": b"vote", "key": b"vote/7"})
    assert keys(member) == [b"/app/leased", b"/app/lock/7", b"/app/vote/7"]
    client.call("v3electionpb.Election/Proclaim", message((1, leader), (2, b"again")))
    observed = client._channel.unary_stream("/v3electionpb.Election/Observe")(message((1, b"vote")), timeout=DEADLINE)
    for reply in (client.call("v3electionpb.Election/Leader", message((1, b"vote"))), next(observed)):
        assert decode(reply, {2: ("kv", {1: "key", 5: "value"})})["kv"] == {"key": b"vote/7", "value": b"again"}
    client.call("v3electionpb.Election/Resign", embedded(1, leader))
    client.call("v3lockpb.Lock/Unlock", message((1, held)))
    assert keys(member) == [b"/app/leased"]


def test_compressed_and_large_messages(member, proxy):
    with Client(proxy.endpoint, options=[("grpc.default_compression_algorithm", int(grpc.Compression.Gzip))]) as client:
        for number in range(5):
            client.put(b"%d" % number, bytes(1_000_000))
        assert [each["key"] for each in client.range(*ALL_KEYS)["kvs"]] == [b"0", b"1", b"2", b"3", b"4"]
    assert keys(member) == [NAMESPACE + b"%d" % number for number in range(5)]


def test_json_requests_stay_inside(member, proxy, client):
    def post(path, body):
        reply = web.request(proxy.port, path, "POST", body if isinstance(body, str) else json.dumps(body))
        return reply.status, json.loads(reply.text)

    key = encoded(b"a")
    assert post("/v3/kv/put?key=" + encoded(b"/a"), {"key": key, "value": key})[0] == 200
    assert post("/v3beta/kv/put", {"key": key, "prevKv": True})[1]["prev_kv"]["key"] == key
    everything = {"key": "AA==", "rangeEnd": "AA=="}
    request = {"compare": [{"key": key, "target": "VERSION", "version": 2}], "success": [{"request_range": everything}]}
    assert [each["key"] for each in post("/v3/kv/txn", request)[1]["responses"][0]["response_range"]["kvs"]] == [key]
    assert post("/v3/lock/lock", {"name": key, "lease": client.grant(60, 7)})[1]["key"] == encoded(b"a/7")
    assert [post("/v3/kv/put", body)[0] for body in ("", "{", '{"Key": "YQ=="}')] == [400] * 3
    assert post("/v3/kv/put", {"key": key, "lease": 99})[0] == 404
    assert keys(member) == [b"/app/a", b"/app/a/7"]
    assert post("/v3/kv/deleterange", everything)[1]["deleted"] == "2"
    assert all(member.client.get(key) == b"outside" for key in OUTSIDE)


def test_what_could_leave_the_namespace_is_refused(member, proxy, client):
    grant = message((1, "role"), (2, message((2, b"/a"))))
    for method, request in (("Maintenance/Snapshot", b""), ("Auth/RoleGrantPermission", grant), ("KV/Future", b"")):
        assert client.outcome(method, request) == Outcome(
            "PERMISSION_DENIED", "quorate proxy: this request is not allowed within a namespace"
        )
    for path in (
        "/v3/kv/%70ut",
        "//v3/kv/put",
        "/v3/kv/put:x",
        "/version/../v3/kv/put",
        "/v2/keys/a",
        "/v3/maintenance/snapshot",
    ):
        assert web.request(proxy.port, path, "POST", '{"key": "YQ=="}').status == 403, path
    with WebSocket(proxy.port, "/v3/lock/lock") as refused:
        assert refused.status == 403
    assert web.request(proxy.port, "/version").status == 200 and client.status()["leader"]
    assert [each["client_urls"] for each in client.members()] == [[proxy.url.encode()]]


def test_proxies_register_as_etcds_do_and_list_each_other(member, proxies, grpc_proxy):
    flags = ["--namespace", "/app/", "--resolver-prefix", "proxies"]
    theirs = grpc_proxy(member, *flags, "--resolver-ttl", "600")
    # On a busy machine this registration may expire and come back at any moment.
    proxy = proxies([member.client_url], "--advertise-client-url", "ours:1", *flags, "--resolver-ttl", "3", mode="http").start()

    def listed(client):
        members = decode(client.call("Cluster/MemberList", b""), MEMBER_LIST)["members"]
        return sorted((each["name"].decode(), each["client_urls"][0].decode()) for each in members)

    both = [(socket.gethostname(), address) for address in (theirs.endpoint, "ours:1")]
    with Client(proxy.endpoint) as ours:
        poll(lambda: listed(ours) == listed(theirs) == both, lambda: (listed(ours), listed(theirs)))
    record = poll(lambda: member.client.range(b"/app/proxies/ours:1").get("kvs"), "the proxy's key")[0]
    assert record["value"] == member.client.get(b"/app/proxies/" + theirs.endpoint.encode()).replace(
        theirs.endpoint.encode(), b"ours:1"
    )
    poll(lambda: len(json.loads(web.request(proxy.port, "/v3/cluster/member/list", "POST", "{}").text)["members"]) == 2, both)
    member.client.outcome("Lease/LeaseRevoke", message((1, record["lease"])))
    poll(lambda: member.client.get(b"/app/proxies/ours:1"), "the proxy registers again")
    member.client.delete(b"/app/proxies/ours:1")
    poll(lambda: member.client.get(b"/app/proxies/ours:1"), "the proxy restores its key")
    proxy.process.terminate()
    assert proxy.process.wait(DEADLINE) == 0 and member.client.get(b"/app/proxies/ours:1") is None


@pytest.mark.parametrize("source", ["flag", "variable", "file"])
def test_prefixes_are_bytes(member, tmp_path, source):
    """The namespace begins with a combining mark, is not UTF-8, and contains a scalar that stands for such bytes internally."""
    namespace, resolver = "\u0301\U0010fffe".encode() + b"\xfe", b"r\xff"
    port = free_ports(1)[0]
    plain = {"endpoints": member.client_url, "listen-client-urls": f"http://127.0.0.1:{port}", "data-dir": tmp_path / "data",
             "advertise-client-url": "a:1", "resolver-ttl": 60}  # fmt: skip
    keys = {"namespace": namespace, "resolver-prefix": resolver}
    arguments, environment = [f"--{name}={value}" for name, value in plain.items()], clean_environment()
    if source == "flag":
        arguments += [f"--{name}=".encode() + value for name, value in keys.items()]
    elif source == "variable":
        environment |= {"QUORATE_PROXY_" + name.upper().replace("-", "_"): os.fsdecode(value) for name, value in keys.items()}
    else:
        lines = plain | {name: "!!binary " + base64.b64encode(value).decode() for name, value in keys.items()}
        (tmp_path / "proxy.yaml").write_text("".join(f"{name}: {value}\n" for name, value in lines.items()))
        arguments = ["--config-file", tmp_path / "proxy.yaml"]
    with subprocess.Popen([binary_under_test(), "proxy", *arguments], env=environment) as proxy:
        try:
            poll(lambda: member.client.get(namespace + resolver + b"/a:1"), "the proxy has registered")
            with Client(f"127.0.0.1:{port}") as client:
                client.put(b"key", b"value")
            assert member.client.get(namespace + b"key") == b"value"
        finally:
            proxy.kill()
