"""The memory that watches, locks and elections may hold, and responses that are too long to be sent at once."""

import base64
import json
import urllib.request

import grpc
import pytest

from api.test_watch import NO_WATCH, PROGRESS, Stream, cancel, create
from harness.client import Client, operation, put_request, txn_request
from harness.daemon import poll, quorate
from harness.protobuf import message
from harness.timing import DEADLINE

#: A connection's share is a quarter of the budget, and its watchers get a quarter of that: 2 MiB.
BUDGET = 32 << 20
KEYS, VALUE = 3000, b"v" * 500


@pytest.fixture
def member(daemons):
    return daemons(quorate(), "m", flags=["--client-memory-bytes", str(BUDGET)]).start()


def fill(client, prefix, count, value=VALUE):
    for first in range(0, count, 100):
        puts = [operation(put=put_request(prefix + b"%05d" % number, value)) for number in range(first, first + 100)]
        client.call("KV/Txn", txn_request(success=puts))


def test_watchers_past_the_limit_are_refused_and_the_others_go_on(member):
    stream = Stream(member)
    for number in range(1, 4):
        stream.send(create(b"%d" % number * 900_000, b"", 0, watch_id=number))
    poll(lambda: NO_WATCH in stream.told, "the refusal")
    assert set(stream.told) == {1, 2, NO_WATCH}
    assert "ResourceExhausted" in str(stream.told[NO_WATCH]) and "--client-memory-bytes" in str(stream.told[NO_WATCH])
    poll(lambda: "client reached its memory limit" in member.log_tail(20), "the log line")
    stream.send(cancel(1))
    stream.send(create(b"4" * 900_000, b"", 0, watch_id=4))
    poll(lambda: 4 in stream.told, "a watcher in the memory that was released")
    member.client.put(b"2" * 900_000, b"v")
    poll(lambda: len(stream.events.get(2, [])) == 1, "the event")
    stream.close()


def test_lock_waiters_past_the_limit_are_refused(member):
    client = member.client
    name = b"n" * 100_000
    client.call("v3lockpb.Lock/Lock", message((1, name), (2, client.grant(3600))))
    waiters = [client.start("v3lockpb.Lock/Lock", message((1, name), (2, client.grant(3600)))) for _ in range(6)]
    poll(lambda: sum(waiter.done() for waiter in waiters) >= 2, "two refusals")
    assert {waiter.code() for waiter in waiters if waiter.done()} == {grpc.StatusCode.RESOURCE_EXHAUSTED}
    assert not all(waiter.done() for waiter in waiters)
    for waiter in waiters:
        waiter.cancel()
    poll(
        lambda: isinstance(client.outcome("v3lockpb.Lock/Lock", message((1, b"m" * 300_000))), bytes),
        "the memory is released",
    )


@pytest.mark.parametrize("keys_come_first", [True, False])
def test_a_lock_on_a_prefix_with_too_many_keys_is_refused(member, keys_come_first):
    client = member.client
    client.put(b"l/holder", b"")
    if not keys_come_first:
        waiter = client.start("v3lockpb.Lock/Lock", message((1, b"l"), (2, client.grant(3600))))
        poll(lambda: client.range(b"l/", b"l0")["count"] == 2, "the waiter's key")
    fill(client, b"l/" + b"k" * 10_000, 400, b"")
    if keys_come_first:
        waiter = client.start("v3lockpb.Lock/Lock", message((1, b"l"), (2, client.grant(3600))))
    assert waiter.code() == grpc.StatusCode.RESOURCE_EXHAUSTED and "keys under a lock" in waiter.details()
    poll(lambda: client.range(b"l/", b"l0", count_only=True)["count"] == 401, "the waiter's key is withdrawn")


def test_a_large_deletion_is_one_response(member):
    fill(member.client, b"k/", KEYS)
    stream = Stream(member)
    stream.send(create(b"k/", b"k0", 0, prev_kv=True, watch_id=1))
    poll(lambda: 1 in stream.told, "the creation")
    with Client(member.endpoint, options=[("grpc.http2.bdp_probe", 0)]) as slow, slow.watch(b"k/", b"k0") as responses:
        next(responses)
        member.client.delete(b"k/", b"k0")
        stream.send(PROGRESS)
        poll(lambda: NO_WATCH in stream.told, "progress")
        assert [old["value"] for _, _, old in stream.events[1]] == [VALUE] * KEYS and stream.fragments == 0
        member.client.compact(member.client.revision())
        assert len(next(responses)["events"]) == KEYS
    stream.close()


def test_a_large_deletion_is_one_line_of_json(member):
    fill(member.client, b"k/", KEYS)
    member.client.delete(b"k/", b"k0")
    keys = {name: base64.b64encode(key).decode() for name, key in (("key", b"k/"), ("range_end", b"k0"))}
    request = {"create_request": {**keys, "start_revision": member.client.revision(), "prev_kv": True}}
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(member.client_url + "/v3/watch", json.dumps(request).encode(), timeout=DEADLINE) as lines:
        assert json.loads(lines.readline())["result"]["created"]
        events = json.loads(lines.readline())["result"]["events"]
    assert [base64.b64decode(event["prev_kv"]["value"]) for event in events] == [VALUE] * KEYS
