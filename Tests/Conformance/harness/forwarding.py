"""Observes the writes that a Quorate follower forwards to its leader."""

import contextlib
from collections.abc import Iterator

from . import web
from .daemon import Daemon, poll

#: A write of this value is larger than all that an idle follower sends meanwhile.
LARGE_VALUE: bytes = b"x" * 10_000


def resent(*members: Daemon) -> float:
    return sum(web.metric(each.client_port, "quorate_server_proposals_resent_total") for each in members)


def stream_count(member: Daemon) -> int:
    """How many peer streams it has established so far. It has four with each peer."""
    return member.log_text().count("established TCP streaming")


def await_streams(member: Daemon, count: int) -> None:
    """A write that is forwarded without a stream has no fence, and is never resent."""
    poll(lambda: stream_count(member) >= count, member.log_tail)


@contextlib.contextmanager
def forwarding(follower: Daemon, writes: int = 1) -> Iterator[None]:
    """Waits after the block until so many writes of LARGE_VALUE have left the follower."""

    def sent() -> float:
        return web.metric(follower.client_port, "etcd_network_peer_sent_bytes_total")

    before = sent()
    yield
    poll(lambda: sent() >= before + writes * len(LARGE_VALUE), "the writes are forwarded")
