"""What works with one healthy member works behind the proxy, whichever members it uses."""

import json
import time

import grpc
import pytest

from harness import releases, web
from harness.client import Client, put_request
from harness.daemon import etcd, poll, quorate
from harness.streams import JSONWatch, WatchStream, encoded
from harness.trio import Trio, enable_root
from harness.watch_history import Creation, ProgressRequest, Response

LIFETIME = 6


@pytest.mark.parametrize("software", [pytest.param("quorate", marks=pytest.mark.slow), "etcd"])
def test_a_token_is_valid_at_every_member_while_it_is_used_and_no_longer(daemons, proxies, reference, software):
    flags = ["--bcrypt-cost", "4", "--auth-token-ttl", str(LIFETIME)]
    trio = Trio(daemons, quorate() if software == "quorate" else etcd(reference), flags=flags)
    proxy = proxies(trio.urls, "--policy", "sticky", "--threads", "1", mode="http").start().wait_for_all()
    enable_root(trio.members[0].client)

    def outcomes(token):
        found = []
        for member in trio.members:
            with Client(member.endpoint, metadata=[("token", token)]) as direct:
                found.append(isinstance(direct.outcome("KV/Txn", b""), bytes))
        return found

    with Client(proxy.endpoint) as client:
        used, used_in_json, unused = (client.log_in("root", "pw") for _ in range(3))
        client.metadata = [("token", unused)]
        stream = WatchStream(client)
        assert not stream.create(b"key").get("canceled")
        client.metadata = [("token", used)]
        end = time.monotonic() + LIFETIME + 3
        while time.monotonic() < end:
            client.put(b"other", b"")
            body = json.dumps({"key": encoded(b"other")}).encode()
            assert web.request(proxy.port, "/v3/kv/range", "POST", body, {"grpc-metadata-token": used_in_json}).status == 200
            web.request(proxy.port, "/version", headers={"authorization": unused})
            time.sleep(0.5)
        assert (outcomes(used), outcomes(used_in_json), outcomes(unused)) == ([True] * 3, [True] * 3, [False] * 3)
        client.put(b"key", b"the watch outlives its token")
        assert stream.values(1) == [b"the watch outlives its token"]


def test_a_token_that_only_one_member_knows_is_accepted(daemons, proxies):
    trio = Trio(daemons, quorate(), flags=["--bcrypt-cost", "4"])
    proxy = proxies(trio.urls, "--policy", "round-robin", mode="http").start().wait_for_all()
    *others, home = trio.members
    enable_root(home.client)
    tokens = [home.client.log_in("root", "pw") for _ in range(9)]
    # A member forgets simple tokens when it restarts.
    for member in others:
        with Client(member.endpoint, metadata=[("token", tokens[-1])]) as direct:
            direct.call("KV/Txn", b"")
            member.stop()
            member.spawn()
            poll(lambda: "invalid auth token" in str(direct.outcome("KV/Txn", b"")), member.log_tail)
    proxy.wait_for_all()
    for number, token in enumerate(tokens):
        with Client(proxy.endpoint, metadata=[("token", token)]) as client:
            if number < 3:
                assert isinstance(client.outcome("KV/Put", put_request(b"key", b"")), bytes)
            elif number < 6:
                assert not WatchStream(client).create(b"key").get("canceled")
            else:
                body = json.dumps({"key": encoded(b"key")}).encode()
                assert web.request(proxy.port, "/v3/kv/put", "POST", body, {"authorization": token}).status == 200


@pytest.mark.parametrize("software", ["quorate", "etcd"])
def test_a_compressed_watch_stream_fails_over(daemons, proxies, reference, software):
    member = daemons(quorate() if software == "quorate" else etcd(reference), "member").start()
    proxy = proxies([member.client_url], mode="http").start()
    with Client(proxy.endpoint, options=[("grpc.default_compression_algorithm", grpc.Compression.Gzip)]) as client:
        stream = WatchStream(client)
        for key in (b"a" * 1000, b"b" * 1000):
            assert stream.create(key)["created"]
            member.kill()
            member.start().client.put(key, bytes(10_000))
            assert stream.values(1) == [bytes(10_000)]


def test_a_client_never_goes_back_in_time(daemons, proxies):
    trio = Trio(daemons, quorate())
    proxy = proxies(trio.urls, "--policy", "round-robin", mode="http").start().wait_for_all()
    with Client(proxy.endpoint) as client:
        stream = WatchStream(client)
        stream.create(b"quiet")
        for _ in range(300):
            revision = client.put(b"key", b"")["header"]["revision"]
            assert client.range(b"key", serializable=True)["header"]["revision"] == revision
            assert stream.ask_progress()["header"]["revision"] == revision


@pytest.mark.parametrize("line", ["3.4", "3.5"])
def test_progress_requests_before_a_creation_cost_no_history_and_add_no_response(daemons, proxies, line):
    member = daemons(etcd(releases.newest(line)), "member").start()
    proxy = proxies([member.client_url], "--threads", "1", mode="http").start()
    written = [member.client.put(b"a/%d" % number, b"")["header"]["revision"] for number in range(20)]
    with Client(proxy.endpoint) as client:
        streams = [WatchStream(client) for _ in range(20)]
        for stream in streams:
            stream.create(b"quiet")
            for request in [ProgressRequest()] * 4 + [Creation(b"a/", written[0])]:
                stream.requests.put(request.encoded())
        for stream in streams:
            responses = []
            while sum(len(each.changes) for each in responses) < len(written):
                responses.append(Response.decoded(next(stream.call)))
            assert [change.revision for each in responses for change in each.changes] == written
            assert sum(each.id == -1 for each in responses) <= 4


@pytest.mark.parametrize("token", ["another", "etcd-cluster"], ids=["another-id", "the-same-id"])
def test_watches_end_when_the_cluster_is_replaced(daemons, proxies, token):
    member = daemons(quorate(), "member").start()
    proxy = proxies([member.client_url], mode="http").start()
    with Client(proxy.endpoint) as client, JSONWatch(proxy.port) as text:
        streams = [WatchStream(client) for _ in range(3)]
        for stream, key in zip(streams, [b"key", b"key", b"a"], strict=True):
            stream.create(key, b"z")
        text.send(json.dumps({"create_request": {"key": encoded(b"key")}}))
        client.put(b"key", b"old")
        assert all(stream.values(1) == [b"old"] for stream in streams) and text.receive() and text.receive()
        member.kill()
        member.data_dir.rename(member.folder / "old")
        member.flags += ["--initial-cluster-token", token]
        member.start()
        for stream in streams:
            with pytest.raises(grpc.RpcError) as ended:
                stream.receive()
            assert ended.value.code() == grpc.StatusCode.UNAVAILABLE and "replaced or restored" in ended.value.details()
        assert b"replaced or restored" in text.receive()
