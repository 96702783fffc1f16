"""Calls whose token, or whose permission, begins or ends while they are under way."""

import queue
import signal
import socket
import subprocess

import grpc
import pytest
from api.test_concurrency import LEADER, campaign
from test_users import ALICE, ROOT, prepare

from harness import http2
from harness.client import decode, range_request
from harness.cluster import Cluster
from harness.daemon import clean_environment, poll, quorate
from harness.protobuf import message
from harness.timing import DEADLINE


@pytest.fixture
def signed(tmp_path):
    """Flags for tokens that end with any change of users or roles."""
    (tmp_path / "secret").write_text("s" * 32)
    return ["--auth-token", f"jwt,sign-method=HS256,priv-key={tmp_path / 'secret'},ttl=1h"]


def test_a_message_may_come_after_the_member_has_caught_up_with_its_token(daemons):
    member = daemons(quorate(), "m").start()
    prepare(member.client)
    with socket.create_connection(("127.0.0.1", member.client_port), timeout=DEADLINE) as connection:
        connection.sendall(http2.preface_then(*(http2.grpc_head(stream, "KV/Range", token="abcdefghijklmnop.99999") for stream in (1, 3, 5))))
        ended = (stream for kind, flags, stream, _ in http2.frames(connection) if kind == 1 and flags & 1)
        # With the first answer the member has caught up for all.
        for stream in (5, 3):
            connection.sendall(http2.grpc_data(stream, range_request(b"a"), flags=1))
            assert next(ended) == stream
        connection.sendall(http2.frame(0, 1, 1))
        assert next(ended) == 1


def test_an_observer_outlasts_its_token_and_not_its_permission(daemons, signed):
    client = daemons(quorate(), "m", flags=signed).start().client
    lease = client.grant(600)
    prepare(client)

    def as_root(work):
        with client.as_user(*ROOT) as root:
            work(root)

    def proclaim(value):
        as_root(lambda root: campaign(root, b"a", lease, value).result())

    proclaim(b"one")
    observe = client._channel.unary_stream("/v3electionpb.Election/Observe")
    news = (decode(each, LEADER)["kv"]["value"] for each in observe(message((1, b"a")), timeout=DEADLINE, metadata=[("token", client.log_in(*ALICE))]))
    assert next(news) == b"one"
    as_root(lambda root: root.call("Auth/RoleAdd", message((1, "other"))))
    proclaim(b"two")
    assert next(news) == b"two"
    as_root(lambda root: root.call("Auth/RoleDelete", message((1, "writer"))))
    with pytest.raises(grpc.RpcError, match="permission denied"):
        next(news)


def test_a_watch_through_the_proxy_outlasts_its_token_and_its_member(daemons, proxies, reference, tmp_path):
    member = daemons(quorate(), "m").start()
    proxy = proxies([member.client_url], mode="http").start()
    prepare(member.client)
    command = [reference.etcdctl, "--endpoints", proxy.endpoint, "--user", ":".join(ALICE), "watch", "a", "--rev", "1"]
    seen = tmp_path / "seen"

    def hears_of(value):
        with member.client.as_user(*ALICE) as alice:
            alice.put(b"a", value)
        poll(lambda: value in seen.read_bytes() or watch.poll() is not None, "the watch hears of it")
        return value in seen.read_bytes()

    with seen.open("wb") as output, subprocess.Popen(command, stdout=output, env=clean_environment()) as watch:
        try:
            assert hears_of(b"one")
            with member.client.as_user(*ROOT) as root:
                root.call("Auth/UserChangePassword", message((1, ALICE[0]), (2, ALICE[1])))
            member.kill()
            member.spawn()
            poll(lambda: isinstance(member.client.outcome("Auth/Authenticate", message((1, ALICE[0]), (2, ALICE[1]))), bytes), "it serves")
            assert hears_of(b"two")
        finally:
            watch.kill()


def test_root_is_asked_for_when_the_message_comes(daemons):
    client = daemons(quorate(), "m").start().client
    messages = queue.SimpleQueue()
    snapshot = client._channel.stream_stream("/etcdserverpb.Maintenance/Snapshot")(iter(messages.get, None), timeout=DEADLINE)
    prepare(client)
    messages.put(b"")
    messages.put(None)
    with pytest.raises(grpc.RpcError, match="user name is empty"):
        next(snapshot)


@pytest.mark.parametrize("method", ["Auth/UserList", "Auth/RoleList"])
def test_a_member_that_was_behind_lists_nothing_for_who_is_root_no_more(daemons, reference, method):
    cluster = Cluster(daemons, [quorate()] * 3, reference).start()
    leader = cluster.leader()
    behind = cluster[cluster.members.index(leader) - 1]
    prepare(leader.client)
    role = message((1, "alice"), (2, "root"))
    with leader.client.as_user(*ROOT) as root:
        root.call("Auth/UserGrantRole", role)
        with behind.client.as_user(*ALICE) as alice:
            alice.call(method, b"")
            behind.process.send_signal(signal.SIGSTOP)
            root.call("Auth/UserRevokeRole", role)
            call = alice.start(method, b"")
            root.put(b"k", b"meanwhile the call arrives")
            behind.process.send_signal(signal.SIGCONT)
            assert call.exception().details() == "etcdserver: permission denied"
