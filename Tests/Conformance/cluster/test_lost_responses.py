"""A request that a follower forwards to its leader is not resent when the connection closes before the response."""

import contextlib
import socket
import threading

import grpc
import pytest

from harness.cluster import Cluster
from harness.daemon import poll, quorate
from harness.protobuf import message


class LossyNetwork:
    """Relays at the peer ports that drop the first successful response of `target` to a request that contains `marker`."""

    def __init__(self):
        self.target = None
        self.marker = b""
        self.passes_streams = True
        #: Requests with the marker that were passed on after the first lost response.
        self.resent = 0
        self.lost = 0
        self._sockets = []

    def relay(self, member):
        listener = socket.create_server(("127.0.0.1", 0))
        self._sockets.append(listener)
        threading.Thread(target=self._accept, args=(listener, member), daemon=True).start()
        return listener.getsockname()[1]

    def learn(self, ids):
        """These relays treat all senders alike."""

    def stop(self):
        self._close(self._sockets)

    def _accept(self, listener, member):
        with contextlib.suppress(OSError):
            while True:
                near = listener.accept()[0]
                try:
                    far = socket.create_connection(("127.0.0.1", member.peer_port))
                except OSError:
                    near.close()
                    continue
                self._sockets += [near, far]
                marked = threading.Event()
                threading.Thread(target=self._requests, args=(near, far, marked, member), daemon=True).start()
                threading.Thread(target=self._responses, args=(far, near, marked), daemon=True).start()

    def _requests(self, near, far, marked, member):
        with contextlib.suppress(OSError):
            while data := near.recv(65536):
                if data.startswith(b"GET /raft/stream/") and not self.passes_streams:
                    break
                if member is self.target and self.marker in data:
                    self.resent += self.lost > 0
                    marked.set()
                far.sendall(data)
        self._close([near, far])

    def _responses(self, far, near, marked):
        with contextlib.suppress(OSError):
            while data := far.recv(65536):
                if marked.is_set() and data.startswith(b"HTTP/1.1 2") and not self.lost:
                    self.lost += 1
                    break
                marked.clear()
                near.sendall(data)
        self._close([near, far])

    @staticmethod
    def _close(sockets):
        for each in list(sockets):
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)
            each.close()


@pytest.fixture
def network():
    made = LossyNetwork()
    yield made
    made.stop()


def test_a_forwarded_put_is_applied_once(daemons, reference, network):
    network.passes_streams = False
    cluster = Cluster(daemons, [quorate()] * 3, reference, network=network).start()
    leader = cluster.leader()
    follower = next(each for each in cluster.members if each is not leader)
    network.marker, network.target = b"forwarded-value", leader
    follower.client.put(b"key", b"forwarded-value")
    poll(lambda: network.lost, "a response is lost")
    # This put follows a resent one into the log.
    follower.client.put(b"other", b"value")
    assert leader.client.range(b"key")["kvs"][0]["version"] == 1
    assert network.resent == 0


def test_a_forwarded_promotion_reports_an_unknown_outcome(daemons, reference, network):
    cluster = Cluster(daemons, [quorate()] * 2, reference, network=network).start()
    leader = cluster.leader()
    follower = next(each for each in cluster.members if each is not leader)
    learner = cluster.add(quorate(), learner=True)
    poll(lambda: cluster.is_serving(learner), "the learner serves", 0.1)
    request = message((1, cluster.id(learner)))
    network.marker, network.target = b"POST /members/promote/", leader

    def error_after_loss():
        # Rejected until the learner has caught up.
        with pytest.raises(grpc.RpcError) as raised:
            follower.client.call("Cluster/MemberPromote", request)
        return network.lost and [raised.value]

    [error] = poll(error_after_loss, "a promotion succeeds and its response is lost", 0.1)
    assert error.code() == grpc.StatusCode.UNAVAILABLE and "connection lost" in error.details()
    assert network.resent == 0
    assert not any(line.endswith("true") for line in cluster.ctl("member", "list", member=leader).splitlines())
