"""A leader that is stopped in good order: nobody's writes are lost on their way, and none happens twice."""

import collections
import signal
import threading

import grpc
import pytest

from harness.client import put_request
from harness.cluster import Cluster
from harness.daemon import poll, quorate
from harness.timing import DEADLINE


class Writers:
    """Put keys nobody wrote before through one member, several at a time."""

    def __init__(self, member, prefix, count):
        self.member = member
        self.results = collections.Counter()
        self.finished = threading.Event()
        self.threads = [threading.Thread(target=self._run, args=(b"%s/%d" % (prefix, n),), daemon=True) for n in range(count)]
        for thread in self.threads:
            thread.start()

    def _run(self, prefix):
        client = self.member.connect(20)
        count = 0
        while not self.finished.is_set():
            count += 1
            try:
                client.call("KV/Put", put_request(b"%s/%d" % (prefix, count), b"x"))
                self.results["OK"] += 1
            except grpc.RpcError as error:
                self.results[error.details()] += 1
        client.close()

    def go_on(self):
        before = self.results["OK"]
        poll(lambda: self.results["OK"] > before + 100, lambda: self.results)

    def stop(self):
        self.finished.set()
        for thread in self.threads:
            thread.join(DEADLINE)
        return self


def rounds(cluster, count):
    """Stops the leader and starts it again, while others write through the followers."""
    results = collections.Counter()
    for number in range(count):
        leader = cluster.leader()
        writers = [Writers(each, b"%d%s" % (number, each.name.encode()), 8) for each in cluster.members if each is not leader]
        for each in writers:
            each.go_on()
        leader.stop(signal.SIGTERM)
        for each in writers:
            each.go_on()
            results += each.stop().results
        leader.start()
    return results


@pytest.mark.variation
def test_puts_through_followers_outlive_a_leader_that_is_stopped(daemons, reference):
    cluster = Cluster(daemons, [quorate()] * 3, reference).start()
    results = rounds(cluster, 4)
    assert set(results) == {"OK"}, results
    cluster.settle()
    # Each key was put once.
    kvs = cluster[0].client.range(b"\0", b"\0")["kvs"]
    assert {kv["version"] for kv in kvs} == {1} and len(kvs) == results["OK"]
