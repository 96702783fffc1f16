"""Concurrent clients that send each write once, so that a key's version shows how often its write was applied."""

import base64
import http.client
import itertools
import json
import threading
from collections.abc import Callable
from typing import Self

import grpc

from . import web
from .client import Client
from .daemon import Daemon, poll
from .protobuf import decode, message
from .timing import DEADLINE

PREFIX, END = b"once/", b"once0"


class GatewayError(Exception):
    pass


def gateway_put_body(key: bytes, value: bytes) -> str:
    return json.dumps({"key": base64.b64encode(key).decode(), "value": base64.b64encode(value).decode()})


def put(_: Daemon, client: Client, key: bytes) -> None:
    client.put(key, b"value")


def put_through_gateway(member: Daemon, client: Client, key: bytes) -> None:
    reply = web.request(member.client_port, "/v3/kv/put", "POST", gateway_put_body(key, b"value"), timeout=client.timeout)
    if reply.status != 200:
        raise GatewayError(reply.text)


def put_under_lock(_: Daemon, client: Client, key: bytes) -> None:
    """Without a lease, the Lock call proposes a grant and then a transaction."""
    held = decode(client.call("v3lockpb.Lock/Lock", message((1, b"lock/" + key))), {2: "key"})["key"]
    client.put(key, held)
    client.call("v3lockpb.Lock/Unlock", message((1, held)))


class Writer(threading.Thread):
    def __init__(self, member: Daemon, write: Callable[[Daemon, Client, bytes], None], name: str, timeout: float) -> None:
        super().__init__(name=name, daemon=True)
        self.acknowledged: list[bytes] = []
        self.errors: list[str] = []
        self.finished = threading.Event()
        self._member, self._write, self._timeout = member, write, timeout

    def run(self) -> None:
        with self._member.connect(self._timeout) as client:
            for number in itertools.count():
                if self.finished.wait(0.005):
                    return
                key = b"%s%s/%d" % (PREFIX, self.name.encode(), number)
                try:
                    self._write(self._member, client, key)
                    self.acknowledged.append(key)
                except (grpc.RpcError, GatewayError, OSError, http.client.HTTPException) as error:
                    self.errors.append(f"{key.decode()}: {error.details() if isinstance(error, grpc.RpcError) else error}")
                    self.finished.wait(0.05)


class Writers:
    """At each member, two clients put over gRPC, one over the JSON gateway, and one under a lock."""

    def __init__(self, members: list[Daemon], timeout: float = DEADLINE) -> None:
        self._writers = [
            Writer(member, write, f"{member.name}-{number}-{write.__name__}", timeout)
            for member in members
            for number, write in enumerate([put, put, put_through_gateway, put_under_lock])
        ]

    def __enter__(self) -> Self:
        for each in self._writers:
            each.start()
        return self

    def __exit__(self, *_: object) -> None:
        for each in self._writers:
            each.finished.set()
        for each in self._writers:
            each.join(DEADLINE)

    @property
    def errors(self) -> list[str]:
        return [error for each in self._writers for error in each.errors]

    def await_progress(self) -> None:
        """Waits until each client has completed a write that it began after this call."""
        goals = [(each, len(each.acknowledged) + 2) for each in self._writers]
        poll(
            lambda: all(len(each.acknowledged) >= goal for each, goal in goals), lambda: f"all clients write: {self.errors[-5:]}"
        )

    def check(self, member: Daemon) -> None:
        """No write was applied twice, whatever its outcome, and no acknowledged write is missing."""
        versions = {kv["key"]: kv["version"] for kv in member.client.range(PREFIX, END, keys_only=True)["kvs"]}
        repeated = {key: version for key, version in versions.items() if version != 1}
        assert not repeated, f"applied more than once: {repeated}"
        missing = [key for each in self._writers for key in each.acknowledged if key not in versions]
        assert not missing, f"acknowledged, but lost: {missing}"
