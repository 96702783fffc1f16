"""Equal watchers of a proxy's clients share one watch at a member, and keep every guarantee."""

import contextlib
import itertools
import signal

import pytest

from harness import web
from harness.client import Client, operation, put_request, txn_request
from harness.daemon import poll, quorate
from harness.protobuf import message
from harness.streams import WatchStream
from harness.trio import Trio, enable_root

PREFIX = (b"/p/", b"/p0")
PREVIOUS, FRAGMENTS, NO_PUTS = message((6, True)), message((8, True)), b"\x28\x00"
SMALL_WINDOW = [("grpc.http2.bdp_probe", 0)]


@pytest.fixture
def size():
    """Without failover one member is enough, and has no elections on a busy machine."""
    return 1


@pytest.fixture
def trio(daemons, size):
    return Trio(daemons, quorate(), flags=["--bcrypt-cost", "4"], size=size)


@pytest.fixture
def proxy(trio, proxies):
    return proxies(trio.urls, "--threads", "1", mode="http").start().wait_for_all(len(trio.members))


@pytest.fixture
def watch(proxy):
    """Opens a connection with one watcher of the prefix."""
    with contextlib.ExitStack() as stack:

        def make(options=b"", settings=(), metadata=()):
            stream = WatchStream(stack.enter_context(Client(proxy.endpoint, options=settings, metadata=metadata)))
            stream.created = stream.create(*PREFIX, options)
            return stream

        yield make


def put(proxy, value):
    """Once, although an election may make the client try again."""
    is_stored = message((2, 3), (3, b"/p/a"), (7, value))
    request = txn_request([is_stored], failure=[operation(put=put_request(b"/p/a", value))])
    with Client(proxy.endpoint) as client:
        poll(lambda: isinstance(client.outcome("KV/Txn", request), bytes), "the value is stored")


def wait_for_watchers(trio, count):
    poll(lambda: sum(trio.watchers()) == count, trio.watchers)


@pytest.mark.parametrize("size", [3])
def test_many_watchers_are_one_at_the_members_also_after_a_failover(trio, proxy, watch):
    streams = [watch() for _ in range(30)]
    streams[0].half_close()
    others = [watch(PREVIOUS), watch(PREVIOUS), watch(NO_PUTS)]
    wait_for_watchers(trio, 3)
    poll(lambda: (proxy.metric("shared_watches"), proxy.metric("coalesced_watchers")) == (2, 32), "the watchers are coalesced")
    put(proxy, b"first")
    assert all(each.values(1) == [b"first"] for each in streams + others[:2])
    values = []
    for member in trio.members:
        member.kill()
        values.append(b"without " + member.name.encode())
        put(proxy, values[-1])
        member.start()
        proxy.wait_for_all()
    values.append(b"last")
    put(proxy, b"last")
    assert all(each.values(4) == values for each in streams)
    assert others[0].receive()["events"][0]["prev_kv"]["value"] == b"first"
    poll(lambda: proxy.metric("watch_fallbacks_total") >= 30, "the fallbacks are counted")

    numbers = itertools.count()
    poll(lambda: put(proxy, b"%d" % next(numbers)) or sum(trio.watchers()) == 3, trio.watchers, 0.2)
    poll(lambda: isinstance(trio.members[0].client.outcome("KV/DeleteRange", message((1, b"/p/a"))), bytes), "a delete")
    assert [event["type"] for event in others[2].receive()["events"]] == [1]


def test_a_progress_request_takes_quiet_watchers_past_a_compaction(trio, watch):
    streams = [watch() for _ in range(3)]
    wait_for_watchers(trio, 1)
    client = trio.members[0].client
    for _ in range(3):
        revision = client.put(b"other", b"")["header"]["revision"]
    client.compact(revision)
    progress = streams[0].ask_progress()
    assert (progress["header"]["revision"], progress["watch_id"]) == (revision, 2**64 - 1)
    client.put(b"/p/a", b"first")
    assert all(each.values(1) == [b"first"] for each in streams)


def test_start_revisions_and_compaction_are_each_watchers_own(trio, proxy, watch):
    streams = [watch(), watch()]
    for value in (b"one", b"two", b"three"):
        put(proxy, value)
    past, future = watch(message((3, 3))), watch(message((3, 6)))
    assert past.values(2) == [b"two", b"three"]
    for value in (b"four", b"five"):
        put(proxy, value)
    assert (past.values(2), future.values(1), len(streams[0].values(5))) == ([b"four", b"five"], [b"five"], 5)
    wait_for_watchers(trio, 1)
    for _ in range(3):
        revision = trio.members[0].client.put(b"other", b"")["header"]["revision"]
    trio.members[0].client.compact(revision)
    assert watch(message((3, revision - 2))).receive()["compact_revision"] == revision


def test_quiet_watchers_from_the_past_are_coalesced(trio, watch):
    client = trio.members[0].client
    streams = [watch(message((3, client.put(b"other", b"")["header"]["revision"]))) for _ in range(5)]
    # Before the periodic progress request, which comes after 60 s.
    poll(lambda: client.put(b"other", b"") and sum(trio.watchers()) == 1, trio.watchers, 0.1, seconds=50)
    client.put(b"/p/a", b"first")
    assert all(each.values(1) == [b"first"] for each in streams)


def test_a_client_that_does_not_read_gets_a_watch_of_its_own(trio, proxy, watch):
    reader, sleeper = watch(), watch(settings=SMALL_WINDOW)
    wait_for_watchers(trio, 1)
    values = [b"%03d" % number + bytes(100_000) for number in range(40)]
    for value in values:
        trio.members[0].client.put(b"/p/a", value)
        assert reader.values(1) == [value]
    poll(lambda: proxy.metric("watch_fallbacks_total") == 1, "the fallbacks are counted")
    assert sleeper.values(40) == values
    put(proxy, b"again")
    assert sleeper.values(1) == [b"again"]
    wait_for_watchers(trio, 1)


def test_responses_too_long_to_share_arrive_whole_or_in_fragments(trio, proxy, watch):
    client = trio.members[0].client
    for number in range(18):
        client.txn(success=[operation(put=put_request(b"/p/%d" % number, bytes(1_000_000)))])
    whole, pieces = [watch(PREVIOUS) for _ in range(2)], [watch(PREVIOUS + FRAGMENTS) for _ in range(2)]
    wait_for_watchers(trio, 2)
    client.delete(*PREFIX)
    assert [len(each.receive()["events"]) for each in whole] == [18, 18]
    for each in pieces:
        first = each.receive()
        assert first["fragment"] and len(first["events"] + each.values(18 - len(first["events"]))) == 18
    put(proxy, b"after")
    assert all(each.values(1) == [b"after"] for each in whole + pieces)


def test_watchers_with_a_token_are_not_shared(trio, proxy, watch):
    client = trio.members[0].client
    enable_root(client)
    token = [("token", client.log_in("root", "pw"))]
    streams = [watch(metadata=token, settings=SMALL_WINDOW) for _ in range(2)]
    assert all(watch(metadata=other).created.get("canceled") for other in ([], [("token", "forged.1")]))
    client.metadata = token
    values = [b"%03d" % number + bytes(200_000) for number in range(30)]
    for value in values:
        client.put(b"/p/a", value)
    assert web.metric(proxy.pages, "quorate_proxy_shared_watches") == 0
    assert all(each.values(30) == values for each in streams)


def test_a_stream_that_grows_leaves_the_shared_connection_without_meeting_a_compaction(daemons, proxies):
    member = daemons(quorate(), "member").start()
    proxy = proxies([member.client_url], "--threads", "1", mode="http").start()
    with Client(proxy.endpoint) as client:
        stream = WatchStream(client)
        stream.create(b"quiet")
        for _ in range(3):
            revision = client.put(b"other", b"")["header"]["revision"]
        client.compact(revision)
        assert all(stream.create(b"key%d" % number)["created"] for number in range(200))
        poll(lambda: proxy.metric("watch_rebalances_total") == 1, "the stream moves")
        client.put(b"quiet", b"heard")
        assert stream.values(1) == [b"heard"]


def test_coalescing_can_be_turned_off(daemons, proxies):
    member = daemons(quorate(), "member").start()
    proxy = proxies([member.client_url], "--coalesce-watches=false", mode="http").start()
    with Client(proxy.endpoint) as client:
        streams = [WatchStream(client) for _ in range(3)]
        assert all(each.create(b"a")["created"] for each in streams)
        client.put(b"a", b"1")
        assert all(each.values(1) == [b"1"] for each in streams) and proxy.metric("shared_watches") == 0


def test_a_compaction_right_after_a_bulk_delete_cancels_no_shared_watcher(trio, proxy, watch):
    client = trio.members[0].client
    for number in range(50):
        client.put(b"/p/%d" % number, bytes(100_000))
    streams = [watch(PREVIOUS), watch(PREVIOUS)]
    wait_for_watchers(trio, 1)
    # The response is too long to be shared, and the proxy learns that only after the compaction.
    proxy.process.send_signal(signal.SIGSTOP)
    client.delete(*PREFIX)
    client.compact(client.put(b"other", b"")["header"]["revision"], physical=False)
    proxy.process.send_signal(signal.SIGCONT)
    assert [len(each.receive().get("events", [])) for each in streams] == [50, 50]
