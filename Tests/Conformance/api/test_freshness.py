"""A member's event loops see its state each for itself. No client may notice that."""

import contextlib
import itertools
import socket
import ssl

import pytest

from harness import http2, wal
from harness.client import range_request
from harness.daemon import free_ports, poll, quorate
from harness.pki import Authority
from harness.protobuf import message
from harness.timing import DEADLINE


@pytest.fixture
def member(daemons, tmp_path):
    """It speaks TLS at a second port."""
    authority = Authority(tmp_path / "ca")
    pair = authority.issue("host")
    made = daemons(quorate(), "m", flags=["--cert-file", str(pair.certificate), "--key-file", str(pair.key)])
    (made.tls_port,), made.trust = free_ports(1), ssl.create_default_context(cafile=authority.certificate)
    made.trust.set_alpn_protocols(["h2"])
    made.flags += ["--listen-client-urls", f"{made.client_url},https://127.0.0.1:{made.tls_port}"]
    return made.start()


def ask_and_break(member, method, request):
    """A call, and the end of TLS in the same packet: the member closes the connection while it reads."""
    with member.trust.wrap_socket(socket.create_connection(("127.0.0.1", member.tls_port), timeout=DEADLINE), server_hostname="127.0.0.1") as connection:
        connection.sendall(http2.preface_then())
        next(each for each in http2.frames(connection) if each[:2] == (4, 1))
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
        connection.sendall(http2.grpc_head(1, method) + http2.grpc_data(1, request, flags=1))
        with contextlib.suppress(OSError):
            connection.unwrap()


def test_a_connection_that_breaks_leaves_no_old_state_to_others(member):
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(member.connect()) for _ in range(4)]
        for client in clients:
            client.put(b"k", b"first")
        for number, (writer, reader) in enumerate(itertools.permutations(clients, 2)):
            ask_and_break(member, "KV/Range", range_request(b"k"))
            writer.put(b"k", b"%d" % number)
            assert reader.range(b"k")["kvs"][0]["value"] == b"%d" % number


def test_a_connection_that_breaks_leaves_no_write_for_later(member):
    # The member may withdraw a put whose call has ended, but not the lease that it grants for a lock.
    ask_and_break(member, "v3lockpb.Lock/Lock", message((1, "name")))
    # Any request would take it along.
    poll(lambda: any(wal.LEASE_GRANT in wal.fields_of(data) for _, data in wal.entries(member.data_dir)), "the grant is in the log", 0.1)
