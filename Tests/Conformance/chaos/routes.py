"""An application's connection to one member or proxy, which records how each call went."""

import contextlib
import pathlib
import threading
from collections.abc import Callable, Iterable, Iterator

import grpc

from harness.client import Client
from harness.protobuf import decode, message

from .limits import REQUEST_DEADLINE, SLOW
from .record import Experience, Request, now

USER, PASSWORD = "app", "chaos"
#: Without keep-alives, a connection would outlast a partition by TCP's backoff. The timeout is etcdctl's.
OPTIONS = [
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.keepalive_timeout_ms", 6000),
    # Otherwise gRPC waits a minute for the response to a ping that TCP has acknowledged.
    ("grpc.http2.ping_timeout_ms", 6000),
    ("grpc.http2.max_pings_without_data", 0),
    # This also limits an attempt to connect.
    ("grpc.min_reconnect_backoff_ms", SLOW * 1000),
]
#: After these errors, etcd's client logs in again and repeats the call, which has had no effect.
STALE_TOKEN = ("invalid auth token", "revision of auth store is old", "requires a new auth token")


def connect(endpoint: str, certificate: pathlib.Path | None, options: Iterable[tuple[str, int]] = ()) -> Client:
    """`certificate` is a directory from `cert issue`."""
    files = [(certificate / f"{name}.pem").read_bytes() for name in ("ca", "key", "cert")] if certificate else []
    credentials = grpc.ssl_channel_credentials(*files) if files else None
    return Client(endpoint, REQUEST_DEADLINE, credentials, [*options, *OPTIONS])


def describe(error: grpc.RpcError) -> str:
    return f"{error.code().name}: {(error.details() or '')[:160]}"


def kind_of(method: str, request: bytes) -> str:
    # These succeed in a full database.
    if method in ("KV/DeleteRange", "v3lockpb.Lock/Unlock"):
        return "delete"
    if method != "KV/Range":
        return "write"
    return "stale" if decode(request, {7: "serializable"}) else "read"


class Route:
    def __init__(self, name: str, experience: Experience, open_client: Callable[[], Client], logs_in: bool) -> None:
        self.name = name
        self.experience = experience
        self.is_closed = threading.Event()
        self._open_client = open_client
        self._logs_in = logs_in
        self._token = ""
        self._client = open_client()
        self._former_clients: list[Client] = []
        self._streams: set[grpc.Future] = set()

    def reconnect(self) -> None:
        """With the host's present address and the present certificate. Calls that are under way finish."""
        self._former_clients.append(self._client)
        self._client = self._open_client()
        self._cancel_streams()

    def close(self) -> None:
        self.experience.ended = min(self.experience.ended, now())
        self.is_closed.set()
        self._cancel_streams()

    def disconnect(self) -> None:
        """Call this only when no thread uses the route any more."""
        for client in [*self._former_clients, self._client]:
            client.close()

    def _cancel_streams(self) -> None:
        for stream in list(self._streams):
            stream.cancel()

    def note(self, kind: str, began: float, error: str = "") -> None:
        if not self.is_closed.is_set():
            self.experience.requests.append(Request(kind, began, now(), error))

    def _authenticated(self) -> Client:
        client = self._client
        if self._logs_in:
            if not self._token:
                reply = client.call("Auth/Authenticate", message((1, USER), (2, PASSWORD)))
                self._token = decode(reply, {2: "token"})["token"].decode()
            client.metadata = [("token", self._token)]
        return client

    def forget_token_after(self, text: str) -> bool:
        """Returns whether the error was about the token."""
        if is_stale := any(each in text for each in STALE_TOKEN):
            self._token = ""
        return is_stale

    def call(self, method: str, request: bytes, kind: str = "", timeout: float = REQUEST_DEADLINE) -> bytes:
        began, kind = now(), kind or kind_of(method, request)
        while True:
            try:
                with self._cancellable(
                    self._authenticated().start(method, request, max(0.01, began + timeout - now())), kind
                ) as call:
                    reply = call.result()
            except grpc.RpcError as error:
                # A proxy cannot retry a response that it has begun to forward, and leaves that to etcd's client.
                is_repeatable = kind == "list" and error.code() == grpc.StatusCode.UNAVAILABLE
                if (self.forget_token_after(describe(error)) or is_repeatable) and now() < began + timeout:
                    self.is_closed.wait(0.05)
                    continue
                self.note(kind, began, describe(error))
                raise
            self.note(kind, began)
            return reply

    @contextlib.contextmanager
    def _cancellable(self, call: grpc.Future, kind: str) -> Iterator[grpc.Future]:
        if kind in ("lock", "stream"):
            self._streams.add(call)
            if self.is_closed.is_set():
                call.cancel()
        try:
            yield call
        finally:
            self._streams.discard(call)
            call.cancel()

    def stream(self, method: str, requests: Iterator[bytes], requires_leader: bool = False) -> Iterator[bytes]:
        """The responses, until the stream fails or the route is closed."""
        try:
            client = self._authenticated()
            metadata = [*client.metadata, *([("hasleader", "true")] if requires_leader else [])]
            with self._cancellable(client.stream(method, requests, None, metadata), "stream") as call:
                yield from call
            self.note("stream", now(), f"{method} ended")
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.CANCELLED and not self.forget_token_after(describe(error)):
                self.note("stream", now(), f"{method}: {describe(error)}")
