"""What clients get in the first moments after a start, and the logs that a member refuses to start from."""

import socket

import pytest

from harness.client import Outcome, put_request, range_request
from harness.cluster import Cluster, write
from harness.daemon import poll, quorate
from harness.protobuf import message
from harness.timing import AS_SHIPPED, QUICK

CORRUPT = 65
# Nothing reaches the page file, so that a start has to replay everything.
NO_COMMITS = ["--backend-batch-interval", "1h", "--backend-batch-limit", "1000000"]


def await_port(member):
    def is_open():
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", member.client_port)) == 0

    poll(is_open, "the port is open", 0.001)


def first_outcome(member, method, request):
    """For a request sent as soon as the port is open. On a busy machine the data directory may still be opening."""
    await_port(member)

    def attempt():
        found = member.client.outcome(method, request)
        return None if isinstance(found, Outcome) and "member is starting" in found.text else [found]

    return poll(attempt, "the directory is open")[0]


def test_the_first_request_after_the_first_start_waits(daemons):
    for number in range(3):
        member = daemons(quorate(), f"m{number}", timing=AS_SHIPPED).spawn()
        assert isinstance(first_outcome(member, "KV/Put", put_request(b"a", b"1")), bytes)


@pytest.mark.variation(but="1")
@pytest.mark.parametrize("count", [1, 3])
def test_no_call_is_answered_from_before_authentication_was_enabled(daemons, reference, count):
    cluster = Cluster(daemons, [quorate()] * count, reference, timing=QUICK).start()
    for each in cluster.members:
        each.stop()
        each.flags = NO_COMMITS
    cluster.start()
    write(cluster[0], 1000)
    for words in (["user", "add", "root:secret"], ["user", "grant-role", "root", "root"], ["auth", "enable"]):
        cluster.ctl(*words, member=cluster[0])
    calls = [
        ("KV/Range", range_request(b"k1", serializable=True)),
        ("Maintenance/HashKV", b""),
        ("Auth/UserGet", message((1, "root"))),
    ]
    for method, request in calls:
        for each in cluster.members:
            each.kill()
        for each in cluster.members:
            each.spawn()
        found = first_outcome(cluster[0], method, request)
        assert isinstance(found, Outcome) and ("user name is empty" in found.text or "catching up" in found.text), (method, found)


def newest_segment(member):
    return max((member.data_dir / "member" / "wal").glob("*.wal"))


@pytest.mark.parametrize("proof", ["later records", "page file", "snapshot"])
def test_a_member_whose_log_has_lost_entries_neither_votes_nor_serves(daemons, reference, proof):
    cluster = Cluster(daemons, [quorate()] * 3, reference, ["--snapshot-count", "50"]).start()
    member, page_file = cluster[2], cluster[2].data_dir / "member" / "snap" / "db"
    member.stop()
    old_pages = page_file.read_bytes()
    member.start()
    cluster[0].client.put(b"marked", b"HERE" * 512)
    write(cluster[0], 200)
    cluster.settle()
    member.stop()
    with open(newest_segment(member), "r+b") as segment:
        segment.seek((segment.read(1 << 20).index(b"HERE") // 512 + 1) * 512)
        segment.write(bytes(512 if proof == "later records" else 1 << 20))
        if proof == "page file":
            # With its trailer, the member would go on from the page file, and abstain.
            segment.truncate()
    if proof != "page file":
        page_file.write_bytes(old_pages)
    before = newest_segment(member).read_bytes()
    expected = {
        "later records": "valid records follow",
        "page file": "has applied entries up to",
        "snapshot": "has a snapshot at index",
    }
    for _ in range(2):
        seen = len(member.log_text())
        assert member.spawn().wait_exit() == CORRUPT
        assert expected[proof] in member.log_text(seen) and "quorate repair" in member.log_text(seen)
    assert newest_segment(member).read_bytes() == before
