"""A gRPC relay to a member, in which a test decides when each login passes."""

import concurrent.futures
import contextlib
import itertools
from collections.abc import Callable, Iterator

import grpc


class LoginRelay(contextlib.ExitStack):
    """Calls `around_login` with each login's number, from 0 on. The login is passed on inside the context that this returns."""

    def __init__(self, member: str, around_login: Callable[[int], contextlib.AbstractContextManager]) -> None:
        super().__init__()
        self._around_login = around_login
        self._numbers = itertools.count()
        self._channel = self.enter_context(grpc.insecure_channel(member))
        server = grpc.server(concurrent.futures.ThreadPoolExecutor(8), handlers=[self], options=[("grpc.so_reuseport", 0)])
        self.endpoint: str = f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
        server.start()
        self.callback(server.stop, 0)

    def service(self, call: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler:
        def relay(requests: Iterator[bytes], context: grpc.ServicerContext) -> Iterator[bytes]:
            token = [each for each in call.invocation_metadata if each.key == "token"]
            send = self._channel.stream_stream(call.method)
            try:
                if call.method.endswith("/Authenticate"):
                    with self._around_login(next(self._numbers)):
                        responses = list(send(requests))
                else:
                    responses = send(requests, metadata=token)
                yield from responses
            except grpc.RpcError as error:
                context.abort(error.code(), error.details())

        return grpc.stream_stream_rpc_method_handler(relay)
