"""A gRPC connection in bare frames, which builds large state many times faster than Python's gRPC library."""

import itertools
import socket
from collections.abc import Iterable

from harness import http2
from harness.daemon import Daemon
from harness.timing import DEADLINE

DATA, HEADERS, RESET, SETTINGS, PING, WINDOW_UPDATE = 0, 1, 3, 4, 6, 8
END_STREAM = ACK = 1
INITIAL_WINDOW_SIZE = b"\0\4"
#: No load receives this much on one connection, so the window is never raised again.
RECEIVE_WINDOW = (1 << 30).to_bytes(4, "big")
#: A batch of this many short requests fits the initial flow-control window.
BATCH = 400


class BulkConnection:
    """Counts responses without decoding them, and sends the next batch of requests once the last one is answered."""

    def __init__(self, member: Daemon, **metadata: str) -> None:
        self.socket = socket.create_connection(("127.0.0.1", member.client_port), DEADLINE)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")
        self.metadata = metadata
        self.streams = itertools.count(1, 2)
        #: The incomplete message of each open stream.
        self.partial: dict[int, bytes] = {}
        self.unclaimed = 0
        settings = http2.frame(SETTINGS, 0, 0, INITIAL_WINDOW_SIZE + RECEIVE_WINDOW)
        self.socket.sendall(http2.PREFACE + settings + http2.frame(WINDOW_UPDATE, 0, 0, RECEIVE_WINDOW))

    def call_each(self, method: str, requests: Iterable[bytes], is_unary: bool = True) -> None:
        """Starts one call for each request. Streaming calls stay open."""
        flags = END_STREAM if is_unary else 0
        self._exchange(
            http2.grpc_head(stream, method, **self.metadata) + http2.grpc_data(stream, request, flags)
            for request, stream in zip(requests, self.streams, strict=False)
        )

    def stream(self, method: str, requests: Iterable[bytes]) -> int:
        """Sends all requests on one new stream, which stays open, and returns its ID."""
        stream = next(self.streams)
        self.socket.sendall(http2.grpc_head(stream, method, **self.metadata))
        self._exchange(http2.grpc_data(stream, request) for request in requests)
        return stream

    def send(self, stream: int, request: bytes) -> None:
        self._exchange([http2.grpc_data(stream, request)])

    def reset(self, stream: int) -> None:
        self.socket.sendall(http2.frame(RESET, 0, stream, (8).to_bytes(4, "big")))

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    def _exchange(self, requests: Iterable[bytes]) -> None:
        remaining = iter(requests)
        while batch := list(itertools.islice(remaining, BATCH)):
            self.socket.sendall(b"".join(batch))
            while self.unclaimed < len(batch):
                self._read_frame()
            self.unclaimed -= len(batch)

    def _read_frame(self) -> None:
        head = self.input.read(9)
        assert len(head) == 9, "the member closed the connection"
        kind, flags, stream = head[3], head[4], int.from_bytes(head[5:], "big")
        payload = self.input.read(int.from_bytes(head[:3], "big"))
        if kind == DATA:
            rest = self.partial.get(stream, b"") + payload
            while len(rest) >= (end := 5 + int.from_bytes(rest[1:5], "big")):
                rest = rest[end:]
                self.unclaimed += 1
            self.partial[stream] = rest
        elif kind == HEADERS and flags & END_STREAM:
            assert self.partial.pop(stream, None) is not None, f"a call failed: {payload!r}"
        elif kind in (SETTINGS, PING) and not flags & ACK:
            self.socket.sendall(http2.frame(kind, ACK, 0, payload if kind == PING else b""))
