"""Requests in the forms in which clients, health checks and libraries send them: compressed, with much metadata, with offers of HTTP/2."""

import re
import subprocess

import grpc
import pytest

from harness import web
from harness.client import put_request, range_request
from harness.daemon import quorate
from harness.timing import DEADLINE

FORMS = {
    "of HTTP/1.0": b"GET /health HTTP/1.0\r\n\r\n",
    "with a query": b"GET /health?x=y HTTP/1.0\r\nUser-Agent: ELB-HealthChecker/2.0\r\nConnection: close\r\n\r\n",
    "as for a proxy": b"GET http://127.0.0.1:2379/health HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n",
    "without a host": b"GET /health HTTP/1.1\r\n\r\n",
    "with two hosts": b"GET /health HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n",
    "for the head": b"HEAD /health HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n",
    "an old one that waits to go on": b"GET /health HTTP/1.0\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n{}",
    "with bare line feeds": b"GET /health HTTP/1.1\nHost: x\nConnection: close\n\n",
    "with an unknown expectation": b"GET /health HTTP/1.1\r\nHost: x\r\nExpect: more\r\nConnection: close\r\n\r\n",
    "of options": b"OPTIONS / HTTP/1.0\r\n\r\n",
}
# As Java's HttpClient sends it unless it is told otherwise.
OFFER = b"Connection: Upgrade, HTTP2-Settings\r\nHTTP2-Settings: AAEAAEAAAAIAAAABAAMAAABkAAQBAAAAAAUAAEAA\r\nUpgrade: h2c\r\n"


@pytest.fixture
def ours(daemons):
    return daemons(quorate(), "member").start()


@pytest.mark.parametrize("form", FORMS)
def test_forms_of_requests(module_both, form):
    both = module_both
    replies = both.each(lambda daemon: web.raw(daemon.client_port, FORMS[form], half_close=False))
    parts = [re.split(rb"\r\n\r\n", reply, maxsplit=1) for reply in (replies.ours, replies.reference)]
    heads, bodies = zip(*parts, strict=True)
    assert [re.findall(rb"^HTTP/1.\d \d+", head)[0] for head in heads[:1]] == re.findall(rb"^HTTP/1.\d \d+", heads[1])
    names = both.sides.ours.names | both.sides.reference.names
    texts = [body.decode() for body in bodies]
    for literal, label in names.items():
        texts = [text.replace(literal, label) for text in texts]
    # etcd does not always tell what is wrong.
    assert texts[0] == texts[1] or (texts[1] == "400 Bad Request" and texts[0].startswith(texts[1]))
    dated = [b"\r\ndate: " in reply.lower() for reply in (replies.ours, replies.reference)]
    assert dated[0] or not dated[1]


def test_a_client_that_sends_no_more_gets_its_answer(ours):
    for _ in range(20):
        assert b'"health":"true"' in web.raw(ours.client_port, b"GET /health HTTP/1.1\r\nHost: x\r\n\r\n")
        assert b"etcd_server_has_leader 1" in web.raw(ours.client_port, b"GET /metrics HTTP/1.0\r\n\r\n")


def test_offers_of_http2_are_declined(ours):
    """The connection answers whatever follows: with a body, without, in one piece."""
    request = b"GET /health HTTP/1.1\r\nHost: x\r\n" + OFFER + b"Content-Length: 2\r\n\r\n{}"
    request += b"GET /version HTTP/1.1\r\nHost: x\r\n" + OFFER + b"\r\n"
    last = b"GET /health HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"
    received = web.raw(ours.client_port, request * 3 + last, half_close=False)
    assert received.count(b"HTTP/1.1 200 OK\r\n") == 7
    assert received.count(b'"etcdserver"') == 3 and b"101" not in received.split(b"\r\n")[0]


@pytest.mark.parametrize("version", ["--http1.0", "--http1.1", "--http2", "--http2-prior-knowledge"])
def test_curl(ours, version):
    """Some releases of curl give up a connection of prior knowledge at their second request, so that one is alone."""
    urls = [f"http://127.0.0.1:{ours.client_port}/version"] * (1 if "prior" in version else 3)
    command = ["curl", "-sS", "--noproxy", "*", "--max-time", "10", version, *urls]
    result = subprocess.run(command, capture_output=True, text=True, check=True)
    assert result.stdout.count('"etcdserver"') == len(urls)


def test_much_metadata_costs_its_call_alone(ours):
    with ours.client.watch(b"k") as responses:
        assert next(responses)["created"]
        with pytest.raises(grpc.RpcError) as error:
            call = ours.client._channel.unary_unary("/etcdserverpb.KV/Range")
            call(range_request(b"k"), timeout=DEADLINE, metadata=[("x-long", "v" * 200_000)])
        assert error.value.code() == grpc.StatusCode.RESOURCE_EXHAUSTED
        ours.client.put(b"k", b"v")
        assert next(responses)["events"][0]["kv"]["value"] == b"v"


class TestCompression:
    @pytest.fixture
    def channel(self, ours):
        options = [("grpc.enable_http_proxy", 0)]
        with grpc.insecure_channel(f"127.0.0.1:{ours.client_port}", options, grpc.Compression.Gzip) as channel:
            yield channel

    def test_calls(self, ours, channel):
        value = b"0123456789" * 100_000
        channel.unary_unary("/etcdserverpb.KV/Put")(put_request(b"long", value), timeout=DEADLINE)
        reply = channel.unary_unary("/etcdserverpb.KV/Range")(range_request(b"long"), timeout=DEADLINE)
        assert value in reply
        assert value in ours.client.call("KV/Range", range_request(b"long"))

    def test_the_limit_holds_for_what_comes_out(self, channel):
        with pytest.raises(grpc.RpcError) as error:
            channel.unary_unary("/etcdserverpb.KV/Put")(put_request(b"bomb", bytes(100 << 20)), timeout=DEADLINE)
        assert error.value.code() == grpc.StatusCode.RESOURCE_EXHAUSTED
        assert "after decompression larger than max" in error.value.details()

    def test_other_encodings(self, both):
        def refusal(daemon):
            with grpc.insecure_channel(f"127.0.0.1:{daemon.client_port}", [("grpc.enable_http_proxy", 0)]) as channel:
                with pytest.raises(grpc.RpcError) as error:
                    call = channel.unary_unary("/etcdserverpb.KV/Range")
                    call(range_request(b"a" * 1000), timeout=DEADLINE, compression=grpc.Compression.Deflate)
                return error.value.code(), error.value.details()

        replies = both.each(refusal)
        assert replies.ours == replies.reference
