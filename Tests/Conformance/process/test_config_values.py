"""Values at the ends of what settings take: whoever starts with them serves."""


import pytest

from harness.daemon import etcd, quorate
from harness.side_by_side import Interactive

#: Settings that take whole numbers, and the ones that take durations, by names that every release knows.
NUMBERS = [
    "max-concurrent-streams", "snapshot-count", "max-snapshots", "max-wals", "backend-batch-limit", "quota-backend-bytes", "auth-token-ttl",
    "bcrypt-cost",
]  # fmt: skip
DURATIONS = [
    "experimental-watch-progress-notify-interval", "grpc-keepalive-interval", "grpc-keepalive-timeout", "raft-read-timeout",
    "raft-write-timeout", "backend-batch-interval", "experimental-corrupt-check-time", "experimental-warning-apply-duration",
]  # fmt: skip
HUGE = "18446744073709551615"
SIGNED = {"backend-batch-limit", "quota-backend-bytes"}

SETS = {
    "zeros": [f"--{name}=0" for name in NUMBERS] + [f"--{name}=0s" for name in DURATIONS],
    "least": [f"--{name}=1" for name in NUMBERS if name != "quota-backend-bytes"] + [f"--{name}=1ns" for name in DURATIONS],
    "negative": [f"--{name}=-1" for name in sorted(SIGNED)] + [f"--{name}=-1s" for name in DURATIONS],
    "huge": [f"--{name}={HUGE}" for name in NUMBERS if name not in SIGNED and name != "max-concurrent-streams"]
    + [f"--{name}=2562047h" for name in DURATIONS]
    + ["--quota-backend-bytes=9223372036854775807", "--max-request-bytes=9223372036854775807", "--max-txn-ops=" + HUGE],
}


@pytest.mark.parametrize("values", SETS)
def test_a_member_with_values_at_the_ends_serves(daemons, reference, values):
    member = daemons(quorate(), "member", flags=SETS[values]).start()
    for index in range(20):
        member.client.put(b"k%d" % index, b"v")
    assert member.client.get(b"k19") == b"v"
    command = [reference.etcdctl, f"--endpoints={member.client_url}", "watch", "k19", "--rev=1", "--progress-notify"]
    watch = Interactive(command, member.folder, stdin=False)
    try:
        watch.wait_for("k19\nv\n")
    finally:
        watch.end()
    assert member.client.get(b"k0") == b"v"
    member.stop()


def test_etcd_serves_with_no_streams_and_the_least_progress_interval(daemons, reference):
    """Why these are replaced, and not refused."""
    flags = ["--max-concurrent-streams=0", "--experimental-watch-progress-notify-interval=1ns"]
    if reference.number < (3, 5, 10):
        pytest.skip(f"etcd {reference.version} does not have the flag")
    member = daemons(etcd(reference), "etcd", flags=flags).start()
    member.client.put(b"a", b"1")
    assert member.client.get(b"a") == b"1"
