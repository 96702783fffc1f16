"""A disk that hangs: the member cannot go on, and says so instead of keeping everybody waiting."""

import json
import pathlib
import tempfile
import threading

import grpc
import pytest

from harness import web
from harness.client import put_request
from harness.daemon import poll, quorate
from harness.faults import Faults, library
from harness.timing import DEADLINE
from harness.trio import Trio


@pytest.fixture
def hanging(daemons, tmp_path):
    """A member, and what stops its syncs."""
    member = daemons(quorate(), "member")
    disk = Faults(member, library(tmp_path))
    member.start()
    yield member, disk
    disk.end()


def health(member):
    return web.request(member.client_port, "/health")


def test_a_hung_disk_is_told_and_healed(hanging, proxies):
    member, disk = hanging
    proxy = proxies([member.client_url], mode="http").start()
    member.client.put(b"a", b"1")
    poll(lambda: health(member).status == 200, "ready")
    disk.begin("hang")
    outcome = []
    writer = threading.Thread(target=lambda: outcome.append(member.client.outcome("KV/Put", put_request(b"a", b"2"))))
    writer.start()
    reply = poll(lambda: (r := health(member)).status == 503 and r, "health turns false")
    assert json.loads(reply.text)["reason"].startswith("STALLED: waiting for the disk for ")
    assert web.request(member.client_port, "/health?serializable=true").status == 200
    assert "[-]linearizable_read failed: STALLED" in web.request(member.client_port, "/readyz").text
    assert web.request(member.client_port, "/livez").status == 200
    assert member.client.range(b"a", serializable=True)["kvs"][0]["value"] == b"1"
    poll(lambda: "STALLED" in web.request(proxy.port, "/health").text, "the proxy reports it too")
    # No other member could serve these.
    late = member.client.start("KV/Put", put_request(b"b", b"1"))
    assert member.client.get(b"a") == b"1"
    disk.end()
    assert late.code() == grpc.StatusCode.OK or late.details() == "etcdserver: request timed out"
    poll(lambda: health(member).status == 200, "health turns true")
    writer.join(DEADLINE)
    assert not writer.is_alive()
    # The write that was on its way may have been told to have timed out; it is in the log all the same.
    assert member.client.get(b"a") == b"2"
    member.client.put(b"b", b"1")


@pytest.mark.variation
def test_a_stalled_follower_refuses_only_while_the_others_serve(daemons, tmp_path):
    follower, other, leader = Trio(daemons, quorate()).members
    follower.stop()
    disk = Faults(follower, library(tmp_path))
    follower.start()
    disk.begin("hang", ".wal")
    leader.client.put(b"a", b"1")
    poll(lambda: "STALLED" in str(follower.client.outcome("Maintenance/Status", b"")), "the follower stalls")
    assert follower.client.outcome("KV/Put", put_request(b"b", b"1")).text == "etcdserver: no leader"
    other.kill()
    poll(lambda: follower.client.start("KV/Put", put_request(b"b", b"1"), 1).code() == grpc.StatusCode.DEADLINE_EXCEEDED, "a put waits")


@pytest.fixture
def quick(daemons, tmp_path):
    """A member whose log is in memory where there is room, and what stops its syncs."""
    memory = pathlib.Path("/dev/shm")
    with tempfile.TemporaryDirectory(prefix="quorate-", dir=memory if memory.is_dir() else tmp_path) as log:
        member = daemons(quorate(), "quick", flags=["--wal-dir", log])
        disk = Faults(member, library(tmp_path))
        member.start()
        yield member, disk
        disk.end()
        member.stop()


def test_nobody_waits_for_the_disk_but_who_writes(quick):
    """A lone put is written by the thread that received it. Its event loop serves on meanwhile, the writer's own connection too."""
    member, disk = quick
    poll(lambda: health(member).status == 200, "ready")
    early = member.client
    early.get(b"a")
    with member.connect() as writer:
        waiting = hung_write(writer, disk)
        # As many as there are loops at most, so that each would get some.
        for _ in range(8):
            assert web.request(member.client_port, "/health?serializable=true").status == 200
        reply = poll(lambda: (r := health(member)).status == 503 and r, "health turns false")
        assert json.loads(reply.text)["reason"].startswith("STALLED: waiting for the disk for ")
        for _ in range(8):
            assert web.request(member.client_port, "/health").status == 503
            with member.connect() as late:
                assert late.range(b"a", serializable=True)["kvs"][0]["value"] == b"299"
        for client in (early, writer):
            assert client.range(b"a", serializable=True)["kvs"][0]["value"] == b"299"
        disk.end()
        assert waiting.result(DEADLINE) is not None
        poll(lambda: health(member).status == 200, "health turns true")
        assert early.get(b"a") == b"last"


def hung_write(writer, disk):
    """A put whose sync hangs on the thread that received it; on a busy machine the member's thread takes over some such writes."""
    for _ in range(20):
        for number in range(300):
            writer.put(b"a", b"%d" % number)
        disk.begin("hang", ".wal")
        waiting = writer.start("KV/Put", put_request(b"a", b"last"))
        thread = poll(lambda: disk.content("hung"), "a sync hangs")
        if thread.startswith("clients"):
            return waiting
        disk.end()
        assert waiting.result(DEADLINE) is not None
    pytest.fail("the member thread has taken over such writes: this test would show nothing")
