"""A gRPC client for each worker, with gRPC's default timeouts and backoff. Each renews a lease and keeps a watch open."""

import asyncio
import contextlib
import random
import threading
import time
from collections.abc import Awaitable, Callable

import grpc

from harness.protobuf import embedded, fields, message

TTL: int = 15


class Workers:
    """They run until the process ends."""

    def __init__(self, targets: list[str], credentials: grpc.ChannelCredentials | None) -> None:
        self.lost: int = 0
        self._renewed: list[float] = [0.0] * len(targets)
        loop = asyncio.new_event_loop()
        threading.Thread(target=loop.run_forever, daemon=True).start()
        self._tasks = [asyncio.run_coroutine_threadsafe(self._work(*each, credentials), loop) for each in enumerate(targets)]

    def have_renewed_since(self, moment: float) -> bool:
        return min(self._renewed) > moment

    async def _work(self, number: int, target: str, credentials: grpc.ChannelCredentials | None) -> None:
        await asyncio.sleep(random.uniform(0, TTL / 3))
        options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0), ("grpc.lb_policy_name", "round_robin")]
        if credentials:
            channel = grpc.aio.secure_channel(target, credentials, [*options, ("grpc.ssl_target_name_override", "localhost")])
        else:
            channel = grpc.aio.insecure_channel(target, options)
        lease = 0

        async def renew() -> None:
            nonlocal lease
            if not lease:
                granted = await channel.unary_unary("/etcdserverpb.Lease/LeaseGrant")(message((1, TTL)), wait_for_ready=True)
                lease = dict(fields(granted))[2]
            stream = channel.stream_stream("/etcdserverpb.Lease/LeaseKeepAlive")(wait_for_ready=True)
            await stream.write(message((1, lease)))
            sender = None
            async for response in stream:
                if not dict(fields(response)).get(3):
                    self.lost, lease = self.lost + 1, 0
                    break
                self._renewed[number] = time.monotonic()
                sender = asyncio.create_task(write_later(stream, message((1, lease))))
            stream.cancel()
            if sender:
                sender.cancel()

        async def watch() -> None:
            stream = channel.stream_stream("/etcdserverpb.Watch/Watch")(wait_for_ready=True)
            await stream.write(embedded(1, message((1, "/workers/"), (2, "/workers0"))))
            async for _ in stream:
                pass

        await asyncio.gather(repeat(renew), repeat(watch))


async def write_later(stream: grpc.aio.StreamStreamCall, request: bytes) -> None:
    await asyncio.sleep(TTL / 3)
    with contextlib.suppress(grpc.RpcError, asyncio.InvalidStateError):
        await stream.write(request)


async def repeat(job: Callable[[], Awaitable[None]]) -> None:
    while True:
        with contextlib.suppress(grpc.RpcError, asyncio.InvalidStateError):
            await job()
        await asyncio.sleep(random.uniform(0.5, 1.5))
