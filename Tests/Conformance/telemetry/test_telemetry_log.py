"""Lines of etcd's log that people search for, and tests wait for: in its words, with its fields."""

import calendar
import gzip
import json
import signal
import time

import pytest

from harness import faults, web
from harness.client import ALL_KEYS
from harness.cluster import Cluster, write
from harness.daemon import poll, quorate
from harness.protobuf import message


def lines(daemon, start=0):
    return [json.loads(line) for line in daemon.log_text(start).splitlines() if line.startswith("{")]


def wait_for(daemon, text, start=0):
    """The first line with this message."""

    def found():
        return next((line for line in lines(daemon, start) if line["msg"] == text), None)

    return poll(found, lambda: f"{text!r} is logged: {daemon.log_tail()}")


def exercise(daemon):
    client = daemon.client
    for index in range(30):
        client.put(b"k%d" % (index % 5), b"value")
    client.compact(10)
    client.call("Maintenance/Defragment", b"")
    client.snapshot(daemon.folder / "snapshot")


#: Of the lines that both write for the same events: those fields of etcd's that have to be there.
SAME_FIELDS = [
    "starting an etcd server", "starting local member", "now serving peer/client/metrics", "set initial cluster version",
    "enabled capabilities for version", "cluster version is updated", "ready to serve client requests", "added member",
    "finished scheduled compaction", "saved snapshot", "received signal; shutting down", "closing etcd server", "closed etcd server",
]  # fmt: skip
#: There is no Go, and no fast-forward of a discovery service; the hash of a compaction is on the same line.
NOT_OURS = {
    "git-sha", "go-version", "go-os", "go-arch", "max-cpu-set", "auto-compaction-interval", "discovery-url", "discovery-proxy", "signal",
    "quota-size-bytes",
}  # fmt: skip


def test_the_lines_of_a_life_are_those_of_etcd(both):
    both.each(exercise)
    sides = both.sides
    for daemon in (sides.reference.daemon, sides.ours.daemon):
        wait_for(daemon, "finished scheduled compaction")
        daemon.stop()
    theirs, ours = ({line["msg"]: line for line in reversed(lines(side.daemon))} for side in (sides.reference, sides.ours))
    for text in SAME_FIELDS:
        if text not in theirs:
            continue
        assert text in ours, text
        assert not set(theirs[text]) - set(ours[text]) - NOT_OURS, text
        assert theirs[text]["level"] == ours[text]["level"], text


def test_the_log_says_who_leads(daemons):
    member = daemons(quorate(), "ours").start()
    id = f"{member.client.status()['header']['member_id']:x}"
    wait_for(member, f"{id} became leader at term 2")
    wait_for(member, f"raft.node: {id} elected leader {id} at term 2")


def test_slow_requests_are_told_with_their_keys(daemons):
    member = daemons(quorate(), "ours", flags=["--warning-unary-request-duration", "1ns"]).start()
    start = len(member.log_text())
    # The log is rate-limited, and the harness's readiness check has just used it.
    poll(lambda: (member.client.put(b"a\x1bkey", b"secret"), "KV/Put" in member.log_text(start))[1], "the put is logged", 0.05)
    line = next(line for line in lines(member, start) if line["msg"] == "request stats" and "Put" in line["response type"])
    assert line["level"] == "warn" and line["response type"] == "/etcdserverpb.KV/Put"
    assert line["request content"] == 'key:"a\x1bkey" value_size:6' and line["request size"] == 15 and line["response size"] > 0
    assert line["remote"].startswith("127.0.0.1:") and line["time spent"] and line["start time"].startswith("20")
    assert "secret" not in member.log_text() and "\x1b" not in member.log_text()

    def is_range_logged():
        member.client.range(b"b", b"c" * 300)
        return any(line.get("request content", "").startswith('key:"b" range_end:"cccc') for line in lines(member, start))

    poll(is_range_logged, member.log_tail, 0.05)


def test_fast_requests_are_not_told(daemons):
    member = daemons(quorate(), "ours", flags=["--warning-unary-request-duration", "1m"]).start()
    member.client.put(b"a", b"1")
    assert "request stats" not in member.log_text()


def test_a_slow_disk_is_told(daemons, tmp_path):
    member = daemons(quorate(), "ours")
    broken = faults.Faults(member, faults.library(tmp_path))
    member.start()
    broken.begin("delay", "1200")
    member.client.outcome("KV/Put", message((1, b"a"), (2, b"1")))
    broken.end()
    line = wait_for(member, "slow fdatasync")
    assert line["level"] == "warn" and line["expected-duration"] == "1s" and float(line["took"].removesuffix("s")) > 1


@pytest.fixture
def cluster(daemons, reference):
    return Cluster(daemons, [quorate()] * 3, reference).start()


def test_late_heartbeats_and_removals_are_told(cluster):
    leader = cluster.leader()
    start = len(leader.log_text())
    # For longer than two heartbeats, and shorter than an election timeout.
    leader.process.send_signal(signal.SIGSTOP)
    time.sleep(0.25)
    leader.process.send_signal(signal.SIGCONT)
    line = wait_for(
        leader, "leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk", start=start)
    assert line["heartbeat-interval"] == "50ms" and line["expected-duration"] == "100ms" and line["to"]
    poll(lambda: web.metrics(leader.client_port)["etcd_server_heartbeat_send_failures_total"][2][""] >= 1, "the late heartbeat is counted")
    leader = cluster.leader()
    gone = next(each for each in cluster.members if each is not leader)
    id = f"{cluster.id(gone):x}"
    poll(lambda: cluster.tries("member", "remove", id, member=leader), "a member can be removed", 0.5)
    wait_for(gone, "the member has been permanently removed from the cluster")
    assert wait_for(leader, "removed member")["removed-remote-peer-id"] == id


def test_a_comparison_after_a_compaction_is_told(daemons, reference):
    cluster = Cluster(
        daemons, [quorate()] * 3, reference,
        flags=["--experimental-compact-hash-check-enabled", "--experimental-compact-hash-check-time", "1s"],
    ).start()  # fmt: skip
    leader = cluster.leader()
    write(leader, 20)
    leader.client.compact(leader.client.revision())
    leader.client.range(*ALL_KEYS)
    # Before the default interval of 60 s.
    poll(lambda: "finished compaction hash check" in leader.log_text(), leader.log_tail, seconds=40)
    assert wait_for(leader, "finished compaction hash check")["number-of-hashes-checked"] == 1


def test_log_files_are_rotated(daemons, tmp_path):
    file = tmp_path / "member.log"
    file.write_bytes(b"x" * (1 << 20) + b"\n")
    rotation = json.dumps({"maxsize": 1, "maxbackups": 3, "maxage": 10**18})
    flags = ["--log-outputs", str(file), "--enable-log-rotation", "--log-rotation-config-json", rotation]
    daemons(quorate(), "ours", flags=flags).start()
    poll(lambda: len(list(tmp_path.glob("member-*.log"))) == 1, "the full file is set aside")
    assert file.stat().st_size < 1 << 20


def test_rotated_files_are_compressed_and_named_by_local_time(daemons, tmp_path):
    file, left_over = tmp_path / "member.log", tmp_path / "member-2020-01-01T00-00-00.000.log"
    content = b"x" * (1 << 20) + b"\n"
    file.write_bytes(content)
    file.chmod(0o600)
    left_over.write_bytes(b"left by a crash\n")
    rotation = json.dumps({"maxsize": 1, "compress": True, "localtime": True})
    flags = ["--log-outputs", str(file), "--enable-log-rotation", "--log-rotation-config-json", rotation]
    daemons(quorate(), "ours", flags=flags, environment={"TZ": "EAST-9"}).start()
    poll(lambda: [path.suffix for path in tmp_path.glob("member-*")] == [".gz"] * 2, "both files are compressed")
    old, new = sorted(tmp_path.glob("member-*"))
    assert [gzip.decompress(path.read_bytes()) for path in (old, new)] == [b"left by a crash\n", content]
    assert new.stat().st_mode & 0o777 == 0o600
    named = calendar.timegm(time.strptime(new.name[:26], "member-%Y-%m-%dT%H-%M-%S"))
    assert abs(named - 9 * 3600 - time.time()) < 120
