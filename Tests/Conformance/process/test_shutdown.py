"""A client that waits or does not read keeps neither a member nor a proxy from stopping."""

import base64
import contextlib
import itertools
import json
import signal
import socket
import time

import pytest

from harness import faults
from harness.daemon import poll, quorate, retry
from harness.http2 import frame, grpc_data, grpc_head, head, preface_then
from harness.protobuf import embedded, message
from harness.timing import DEADLINE

GRPC = {"content-type": "application/grpc", "te": "trailers"}
END_STREAM = 1


def waiting_call(path: str, name: bytes, lease: int) -> bytes:
    return preface_then(head(1, "POST", path, GRPC), grpc_data(1, message((1, name), (2, lease)), END_STREAM))


def json_call(path: str, body: dict) -> bytes:
    text = json.dumps(body)
    return f"POST {path} HTTP/1.1\r\nhost: a\r\ncontent-length: {len(text)}\r\n\r\n{text}".encode()


def stubborn_clients(member) -> list[bytes]:
    """What each sends. None of them reads, so none answers the GOAWAY either."""
    client = member.client
    client.put(b"lock/1", b"", client.grant(600))
    first = client.revision()
    for _ in range(8):
        client.put(b"large", bytes(1 << 20))
    watch = embedded(1, message((1, b"large"), (3, first)))
    return [
        waiting_call("/v3lockpb.Lock/Lock", b"lock", client.grant(600)),
        waiting_call("/v3electionpb.Election/Campaign", b"lock", client.grant(600)),
        json_call("/v3/lock/lock", {"name": base64.b64encode(b"lock").decode(), "lease": client.grant(600)}),
        preface_then(grpc_head(1, "Watch/Watch"), grpc_data(1, watch)),
        json_call("/v3/watch", {"create_request": {"key": base64.b64encode(b"large").decode(), "start_revision": first}}),
        preface_then(grpc_head(1, "KV/Put"), frame(0, 0, 1, b"\0\0\0\1\0unfinished")),
        b"POST /v3/kv/put HTTP/1.1\r\nhost: a\r\ncontent-length: 100\r\n\r\n{",
        preface_then(),
        b"",
    ]


@pytest.mark.parametrize("stopped", ["member", "proxy"])
def test_no_client_prolongs_a_stop(daemons, proxies, stopped):
    folders = map(str, itertools.count())

    def seconds_to_stop() -> float:
        member = daemon = daemons(quorate(), next(folders)).start()
        if stopped == "proxy":
            daemon = proxies([member.client_url], "--drain-timeout", "1h", mode="http", folder=next(folders)).start()
        host, port = daemon.endpoint.split(":")
        with contextlib.ExitStack() as stack:
            for sent in stubborn_clients(member):
                stack.enter_context(socket.create_connection((host, int(port)))).sendall(sent)
            poll(lambda: member.client.range(b"lock/", b"lock0")["count"] == 4, "three calls wait for the lock")
            began = time.monotonic()
            daemon.process.send_signal(signal.SIGTERM)
            assert daemon.process.wait(DEADLINE) == 0
            return time.monotonic() - began

    # No flag changes a member's limit of 5 s. A busy machine can only make a stop longer.
    retry(lambda: seconds_to_stop() < 4, "a stop ends before the limit")


def test_openssl_is_not_freed_under_threads_that_are_still_ending(daemons, tmp_path):
    member = daemons(quorate(), "member", flags=["--peer-auto-tls"], peer_scheme="https")
    system = faults.Faults(member, faults.library(tmp_path))
    system.begin("openssl")
    assert member.start().stop() == 0
    assert system.content("openssl") == "usable"
