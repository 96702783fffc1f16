"""Watch streams that a test drives message by message: over gRPC, HTTP and WebSocket."""

import base64
import http.client
import json
import os
import queue
import socket
import ssl
from typing import Self

from .client import WATCH, Client
from .protobuf import decode, embedded, message
from .timing import DEADLINE


class WatchStream:
    """A gRPC stream. It ends with its client."""

    def __init__(self, client: Client, timeout: float = DEADLINE) -> None:
        self.requests: queue.SimpleQueue = queue.SimpleQueue()
        self.call = client.stream("Watch/Watch", iter(self.requests.get, None), timeout)
        self.call.add_callback(self.half_close)

    def create(self, key: bytes, end: bytes = b"", options: bytes = b"") -> dict:
        self.requests.put(embedded(1, message((1, key), (2, end)) + options))
        return self.receive()

    def ask_progress(self) -> dict:
        self.requests.put(embedded(3, b""))
        return self.receive()

    def half_close(self) -> None:
        self.requests.put(None)

    def receive(self) -> dict:
        return decode(next(self.call), WATCH | {7: "fragment"})

    def values(self, count: int) -> list[bytes]:
        """Of the next events, at least `count` of them."""
        found: list[bytes] = []
        while len(found) < count:
            response = self.receive()
            assert "events" in response, response
            found += [event["kv"].get("value", b"") for event in response["events"]]
        return found


class JSONWatch:
    """A POST to the gateway with one request."""

    def __init__(self, port: int) -> None:
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=DEADLINE)

    def send(self, text: str) -> None:
        self.connection.request("POST", "/v3/watch", text)
        self.response = self.connection.getresponse()

    def receive(self) -> bytes:
        return self.response.readline()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.connection.close()


class WebSocket:
    """As much of RFC 6455 as short text messages take."""

    def __init__(self, port: int, path: str = "/v3/watch", context: ssl.SSLContext | None = None) -> None:
        raw = socket.create_connection(("127.0.0.1", port), timeout=DEADLINE)
        self.socket = context.wrap_socket(raw, server_hostname="localhost") if context else raw
        key = base64.b64encode(os.urandom(16)).decode()
        self.socket.sendall(
            f"GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: Upgrade\r\nupgrade: websocket\r\n"
            f"sec-websocket-version: 13\r\nsec-websocket-key: {key}\r\n\r\n".encode()
        )
        self.input = self.socket.makefile("rb")
        self.status = int(self.input.readline().split()[1])
        while self.input.readline().strip():
            pass

    def send(self, text: str) -> None:
        data = text.encode()
        self.socket.sendall(bytes([0x81, 0x80 | len(data)]) + bytes(4) + data)

    def receive(self) -> bytes:
        first, length = self.input.read(2)
        if length == 126:
            length = int.from_bytes(self.input.read(2), "big")
        return self.input.read(length) + (b"" if first & 0x80 else self.receive())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.input.close()
        self.socket.close()


def encoded(key: bytes) -> str:
    return base64.b64encode(key).decode()


def json_events(watch: JSONWatch | WebSocket, count: int) -> list[tuple[bytes, bytes]]:
    """Key and value of the next events, at least `count` of them."""
    found: list[tuple[bytes, bytes]] = []
    while len(found) < count:
        events = json.loads(watch.receive())["result"]["events"]
        found += [(base64.b64decode(event["kv"]["key"]), base64.b64decode(event["kv"]["value"])) for event in events]
    return found
