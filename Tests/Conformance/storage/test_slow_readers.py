"""Clients that are still reading compacted data when a defragmentation, or other clients' writes, need its pages."""

import contextlib
import subprocess
import time

import grpc
import pytest

from harness import web
from harness.client import RANGE, Client, Outcome, decode, put_request, range_request
from harness.daemon import etcd, poll, quorate
from harness.protobuf import message
from harness.timing import DEADLINE

MIB = 1 << 20
QUOTA = f"--quota-backend-bytes={32 * MIB}"
VALUES = [bytes([number]) * 500_000 for number in range(50)]


def write(member, prefix):
    for number, value in enumerate(VALUES):
        member.client.put(b"%s/%02d" % (prefix, number), value)
    member.client.commit_page_file()


def clean_up(member):
    member.client.delete(b"junk/", b"junk0")
    member.client.compact([member.client.put(b"tick", b"") for _ in range(3)][-1]["header"]["revision"])


def slow_client(member):
    """Its window does not grow, so the server soon has to wait for it."""
    return Client(member.endpoint, options=[("grpc.http2.bdp_probe", 0)])


@contextlib.contextmanager
def unread_list(member, options=b""):
    """Writes the junk, and yields a function that reads the values."""
    write(member, b"junk")
    with slow_client(member) as client:
        call = client.stream("KV/Range", iter([range_request(b"junk/", b"junk0") + options]))
        call.initial_metadata()
        yield lambda: [each["value"] for reply in call for each in decode(reply, RANGE)["kvs"]]


def unread_sorted_list(member):
    return unread_list(member, message((5, 1), (6, 4)))


@contextlib.contextmanager
def unread_watch(member):
    with slow_client(member) as client, client.watch(b"junk/", b"junk0") as responses:
        assert next(responses)["created"]
        write(member, b"junk")

        def read():
            events = []
            while len(events) < 2 * len(VALUES) and not (response := next(responses)).get("canceled"):
                events += response["events"]
            return [each["kv"]["value"] for each in events[: -len(VALUES)]]

        yield read


def defragment(member):
    # Shorter than the time after which a client that does not read is cancelled.
    member.client.call("Maintenance/Defragment", b"", timeout=25)
    assert member.client.status()["db_size"] < MIB


def refill(member):
    write(member, b"keep")
    assert member.client.status()["db_size"] <= 1.5 * 32 * MIB


@pytest.mark.parametrize("server", ["quorate", pytest.param("etcd", marks=pytest.mark.variation)])
@pytest.mark.parametrize("reader", [unread_list, unread_sorted_list, unread_watch])
def test_a_slow_reader_survives_a_defragmentation_without_blocking_it(daemons, reference, server, reader):
    member = daemons(etcd(reference) if server == "etcd" else quorate(), "m").start()
    with reader(member) as read:
        clean_up(member)
        defragment(member)
        assert read() == VALUES


def test_the_backlog_of_a_paused_watcher_moves_into_memory_and_leaves_it_again(daemons):
    member = daemons(quorate(), "m").start()

    def held():
        return web.metric(member.client_port, "quorate_server_client_memory_bytes")

    with unread_watch(member) as read:
        # The log in memory counts too.
        before = held()
        clean_up(member)
        poll(lambda: held() > before + 15 * MIB, "the backlog is in memory", seconds=20)
        assert read() == VALUES
        poll(lambda: held() < before + MIB, "the memory is free", seconds=20)


@pytest.mark.slow
@pytest.mark.parametrize("reader", [unread_list, unread_watch])
@pytest.mark.parametrize("before, after", [(0, 36), (36, 5)])
def test_a_paused_reader_survives_a_compaction_for_as_long_as_it_is_connected(daemons, reader, before, after):
    """The pauses exceed the 30 s for which an unread stream may hold old pages."""
    member = daemons(quorate(), "m").start()
    with reader(member) as read:
        time.sleep(before)
        clean_up(member)
        time.sleep(after)
        assert read() == VALUES


def test_a_sorted_list_of_current_data_does_not_block_a_defragmentation(daemons):
    member = daemons(quorate(), "m").start()
    write(member, b"old")
    member.client.delete(b"old/", b"old0")
    with unread_sorted_list(member) as read:
        member.client.compact(member.client.revision())
        member.client.call("Maintenance/Defragment", b"", timeout=25)
        assert member.client.status()["db_size"] < 30 * MIB
        assert read() == VALUES


# Exclusive, because a write waits for space for only three seconds.
@pytest.mark.exclusive
@pytest.mark.parametrize("reader", [unread_list, unread_watch])
def test_a_slow_reader_survives_writes_that_need_its_space(daemons, reader):
    member = daemons(quorate(), "m", flags=[QUOTA]).start()
    with reader(member) as read:
        clean_up(member)
        refill(member)
        assert read() == VALUES


@pytest.mark.exclusive
@pytest.mark.parametrize("reader", [unread_list, unread_watch])
def test_a_slow_reader_that_does_not_fit_into_memory_is_cancelled_for_the_writes(daemons, reader):
    member = daemons(quorate(), "m", flags=[QUOTA, f"--client-memory-bytes={32 * MIB}"]).start()
    with reader(member) as read:
        clean_up(member)
        refill(member)
        with contextlib.suppress(grpc.RpcError):
            assert read() != VALUES


@contextlib.contextmanager
def writes_refused_by_a_snapshot(member):
    write(member, b"junk")
    with slow_client(member) as client:
        next(snapshot := client.stream("Maintenance/Snapshot", iter([b""])))
        clean_up(member)
        assert any(isinstance(member.client.outcome("KV/Put", put_request(b"keep", value)), Outcome) for value in VALUES)
        yield snapshot


def is_healthy(member, query=""):
    return web.request(member.client_port, "/health" + query).status == 200


def test_a_member_is_unhealthy_while_a_snapshot_keeps_it_from_writing(daemons):
    member = daemons(quorate(), "m", flags=[QUOTA]).start()
    with writes_refused_by_a_snapshot(member):
        poll(lambda: not is_healthy(member), member.log_tail, seconds=10)
        assert is_healthy(member, "?exclude=NOSPACE")
        assert member.client.status()["errors"] == [b"WRITES FAIL: the page file is at its size limit"]
        command = [quorate().command[0], "status", member.client_url]
        line = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE, check=False).stdout
        assert line.startswith("UNHEALTHY") and "writes are refused" in line
        campaign = message((1, b"election"), (3, VALUES[0] * 2))
        assert "space exceeded" in str(member.client.outcome("v3electionpb.Election/Campaign", campaign))[:200]
    poll(lambda: is_healthy(member), member.log_tail)
    member.client.put(b"keep", VALUES[0])


@pytest.mark.slow
def test_an_unread_snapshot_is_aborted_for_the_writes(daemons):
    member = daemons(quorate(), "m", flags=[QUOTA]).start()
    with writes_refused_by_a_snapshot(member) as snapshot:
        poll(
            lambda: isinstance(member.client.outcome("KV/Put", put_request(b"keep", VALUES[0])), bytes),
            member.log_tail,
            seconds=45,
        )
        with pytest.raises(grpc.RpcError, match="was not being read"):
            list(snapshot)
