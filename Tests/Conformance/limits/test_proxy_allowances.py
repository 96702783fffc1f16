"""Each client of a proxy has the allowances at a member that it would have on a connection of its own."""

import contextlib
from collections.abc import Callable, Iterator

from harness.abuse import fill
from harness.client import RANGE, Client, decode, range_request
from harness.daemon import Daemon, poll, quorate
from harness.protobuf import message
from harness.streams import WatchStream
from harness.trio import Proxy
from storage.test_slow_readers import MIB, VALUES, clean_up, defragment, slow_client, write


@contextlib.contextmanager
def proxied(daemons: Callable[..., Daemon], budget: int) -> Iterator[tuple[Daemon, Proxy, contextlib.ExitStack]]:
    """The proxy has one thread, so that its clients share a connection."""
    member = daemons(quorate(), "m", flags=[f"--client-memory-bytes={budget}"]).start()
    proxy = Proxy(member.folder / "proxy", [member.client_url], ["--threads", "1"])
    with contextlib.ExitStack() as stack:
        stack.callback(proxy.kill)
        yield member, proxy.start(), stack


def test_the_watchers_of_one_client_do_not_use_up_the_quota_of_another(daemons):
    # Each client's watchers may hold 2 MiB. With 50 kB, no client gets an upstream connection of its own from the proxy.
    with proxied(daemons, 32 * MIB) as (_, proxy, stack):
        streams = [WatchStream(stack.enter_context(Client(proxy.endpoint))) for _ in range(70)]
        assert not any(stream.create(b"%02d" % number * 25_000).get("canceled") for number, stream in enumerate(streams))


def test_a_client_cannot_pass_for_several(daemons):
    with proxied(daemons, 32 * MIB) as (_, proxy, stack):
        client = stack.enter_context(Client(proxy.endpoint))
        streams = []
        for label in "abcdef":
            client.metadata = [("quorate-client", label)]
            streams.append(WatchStream(client))
        # The proxy may have moved some of the streams to a second connection.
        assert any(stream.create(b"k" * 900_000).get("canceled") for stream in streams)


def test_the_lock_calls_of_one_client_do_not_use_up_the_quota_of_another(daemons):
    with proxied(daemons, 32 * MIB) as (member, proxy, stack):
        name = b"n" * 10_000
        member.client.call("v3lockpb.Lock/Lock", message((1, name), (2, member.client.grant(3600))))
        clients = [stack.enter_context(Client(proxy.endpoint)) for _ in range(12)]
        waiters = [each.start("v3lockpb.Lock/Lock", message((1, name), (2, member.client.grant(3600)))) for each in clients * 10]

        def are_settled() -> bool:
            return member.client.range(name, name + b"0", count_only=True)["count"] + sum(each.done() for each in waiters) > len(
                waiters
            )

        poll(are_settled, "each call waits or has failed")
        assert not any(each.done() for each in waiters)


def test_an_unread_list_does_not_hold_up_the_list_of_another_client(daemons):
    # Each client may have one streamed response in progress.
    with proxied(daemons, 16 * MIB) as (member, proxy, stack):
        fill(member.client, b"k/", 3000, 5000)
        request = range_request(b"k/", b"k0")
        unread = [stack.enter_context(slow_client(proxy)).stream("KV/Range", iter([request])) for _ in range(3)]
        for call in unread:
            call.initial_metadata()
        assert len(stack.enter_context(Client(proxy.endpoint)).range(b"k/", b"k0")["kvs"]) == 3000
        assert [len(decode(reply, RANGE)["kvs"]) for call in unread for reply in call] == [3000] * 3


def test_lagging_watchers_do_not_block_a_defragmentation(daemons):
    # One client's backlog may take 43 MiB, and each has one of 24 MiB.
    with proxied(daemons, 512 * MIB) as (member, proxy, stack):
        streams = [WatchStream(stack.enter_context(slow_client(proxy))) for _ in range(4)]
        for number, stream in enumerate(streams):
            assert stream.create(b"junk/", b"junk0%d" % number)["created"]
        write(member, b"junk")
        clean_up(member)
        defragment(member)
        for stream in streams:
            assert stream.values(len(VALUES))[: len(VALUES)] == VALUES
