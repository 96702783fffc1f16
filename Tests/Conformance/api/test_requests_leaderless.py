"""Members that know no leader, beside real etcd."""

import threading
import time

import grpc
import pytest

from harness.client import put_request
from harness.cluster import Cluster
from harness.daemon import etcd, quorate
from harness.protobuf import embedded, message
from harness.timing import DEADLINE, QUICK

#: Of a cluster in these tests, in seconds.
ELECTION = 0.5
STREAMS = {
    "Watch/Watch": embedded(1, message((1, b"a"))),
    "Lease/LeaseKeepAlive": message((1, 7)),
}


CALLS = {"KV/Put": put_request(b"a", b"1"), "KV/Compact": message((1, 1)), "Lease/LeaseTimeToLive": message((1, 7))}


def error(call):
    found = call.exception()
    return found.code().name, found.details()


class Stream:
    """A stream that stays open until the member ends it, and how and when it did."""

    def __init__(self, member, method, metadata):
        self.finished = threading.Event()
        self.first = threading.Event()
        self.error = None

        def requests():
            yield STREAMS[method]
            self.finished.wait(DEADLINE)

        call = member.client._channel.stream_stream("/etcdserverpb." + method)(requests(), metadata=metadata, timeout=DEADLINE)

        def read():
            try:
                for _ in call:
                    self.first.set()
            except grpc.RpcError as error:
                self.error = (error.code().name, error.details())
            self.ended = time.monotonic()
            self.finished.set()

        threading.Thread(target=read, daemon=True).start()
        self.call = call


@pytest.mark.variation(but="quorate")
@pytest.mark.parametrize("software", ["quorate", "etcd"])
def test_streams_that_want_a_leader_end_without_one(daemons, reference, software):
    cluster = Cluster(daemons, [quorate() if software == "quorate" else etcd(reference)] * 3, reference, timing=QUICK).start()
    member = cluster[0]
    member.client.grant(60, 7)
    wanting = {method: Stream(member, method, [("hasleader", "true")]) for method in STREAMS}
    patient = {method: Stream(member, method, []) for method in STREAMS}
    for stream in [*wanting.values(), *patient.values()]:
        assert stream.first.wait(DEADLINE)
    began = time.monotonic()
    for other in cluster.members[1:]:
        other.kill()
    for method, stream in wanting.items():
        assert stream.finished.wait(DEADLINE), f"{method} stays open"
        assert stream.error == ("UNAVAILABLE", "etcdserver: no leader"), method
        assert stream.ended - began > 2 * ELECTION, f"{method} ended at once"
    calls = {method: member.client.start(method, request, 20) for method, request in CALLS.items()}
    patient_call = member.client.start("Cluster/MemberUpdate", message((1, 1)) + embedded(2, b"http://127.0.0.1:1"), 4)
    # Those that did not ask for it wait for the leader; of renewals nothing is known then.
    assert not patient["Watch/Watch"].finished.is_set()
    for stream in patient.values():
        stream.call.cancel()
    # What no leader heard of is out of time, and not lost on the way. etcd's members answer now and then without a code.
    errors = {method: error(call) for method, call in calls.items()}
    if software == "etcd":
        errors = {method: ("DEADLINE_EXCEEDED" if code == "UNKNOWN" else code, text) for method, (code, text) in errors.items()}
    assert errors == {
        "KV/Put": ("DEADLINE_EXCEEDED", "context deadline exceeded"),
        "KV/Compact": ("DEADLINE_EXCEEDED", "context deadline exceeded"),
        "Lease/LeaseTimeToLive": ("UNAVAILABLE", "etcdserver: no leader"),
    }
    # etcd resets the stream at the deadline, which the client may see before its own timer fires.
    assert error(patient_call)[0] in ({"DEADLINE_EXCEEDED", "CANCELLED"} if software == "etcd" else {"DEADLINE_EXCEEDED"})
    again = Stream(member, "Watch/Watch", [("hasleader", "true")])
    assert again.finished.wait(DEADLINE) and again.error == ("UNAVAILABLE", "etcdserver: no leader")
