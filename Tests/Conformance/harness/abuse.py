"""Clients that flood a server or stop reading."""

import collections
import contextlib
import socket
import time

from .client import operation, put_request
from .http2 import grpc_data, grpc_head, preface_then
from .protobuf import embedded, message

SECONDS = 2


def fill(client, prefix, count, size):
    for first in range(0, count, 125):
        client.txn(
            success=[operation(put=put_request(b"%s%06d" % (prefix, each), bytes(size))) for each in range(first, first + 125)]
        )


def flood(member, method, request, together, clients=1):
    """Keeps so many calls in flight on each connection, then leaves with them unanswered. Returns the counts of their codes."""
    codes = collections.Counter()
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(member.connect()) for _ in range(clients)]
        calls = collections.deque((client, client.start(method, request)) for _ in range(together) for client in connections)
        end = time.monotonic() + SECONDS
        while time.monotonic() < end:
            client, call = calls.popleft()
            codes[call.code().name] += 1
            calls.append((client, client.start(method, request)))
    return codes


@contextlib.contextmanager
def unread(member, *parts, connections=1):
    """Connections that send these frames and never read. The member may stop reading them, or close them."""
    with contextlib.ExitStack() as stack:
        for _ in range(connections):
            connection = stack.enter_context(socket.create_connection(("127.0.0.1", member.client_port), timeout=SECONDS))
            with contextlib.suppress(TimeoutError, ConnectionError):
                connection.sendall(preface_then(*parts))
        yield


def calls(method, request, count, flags=1):
    return [grpc_head(stream, method) + grpc_data(stream, request, flags) for stream in range(1, 2 * count, 2)]


def watch(key, end=b"", prev_kv=False):
    return embedded(1, message((1, key), (2, end), (6, prev_kv)))
