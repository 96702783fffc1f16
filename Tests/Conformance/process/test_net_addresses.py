"""Names and addresses: where members and proxies listen, and which of a name's addresses they reach."""

import itertools
import shlex
import socket
import subprocess
import threading

import pytest

from harness.cluster import Cluster
from harness.daemon import free_ports, poll, quorate
from harness.timing import DEADLINE


@pytest.fixture
def hosts(tmp_path):
    """Gives a program an /etc/hosts of its own: hosts(lines) is what to put before its command line."""

    def prefix(*lines):
        path = tmp_path / "hosts"
        path.write_text("".join(f"{line}\n" for line in lines))
        words = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', str(path)]
        if subprocess.run([*words, "true"], capture_output=True).returncode != 0:
            pytest.skip("this user may not give a program its own /etc/hosts")
        return words

    return prefix


def has_ipv6():
    try:
        with socket.socket(socket.AF_INET6) as found:
            found.bind(("::1", 0))
            return True
    except OSError:
        return False


def connects(host, port):
    try:
        socket.create_connection((host, port), timeout=DEADLINE).close()
        return True
    except OSError:
        return False


def test_localhost_means_ipv4_whatever_the_hosts_file_says(daemons, hosts):
    member = daemons(quorate(), "ours")
    (metrics,) = free_ports(1)
    words = [word.replace("//127.0.0.1", "//localhost") for word in member.arguments()]
    prefix = hosts("127.0.0.1 localhost", "::1 localhost ip6-localhost ip6-loopback")
    member.spawn([*prefix, *words, "--listen-metrics-urls", f"http://localhost:{metrics}"]).wait_ready()
    assert all(connects("127.0.0.1", port) for port in (member.client_port, member.peer_port, metrics))


@pytest.mark.parametrize("host", ["0.0.0.0", "[::]"])
def test_a_wildcard_answers_over_both_kinds_of_addresses(daemons, host):
    if not has_ipv6():
        pytest.skip("no IPv6 here")
    member = daemons(quorate(), "ours")
    (metrics,) = free_ports(1)
    words = member.arguments()
    for flag in ("--listen-client-urls", "--listen-peer-urls"):
        place = words.index(flag) + 1
        words[place] = words[place].replace("127.0.0.1", host)
    member.spawn([*words, "--listen-metrics-urls", f"http://{host}:{metrics}"]).wait_ready()
    for port, address in itertools.product((member.client_port, member.peer_port, metrics), ("127.0.0.1", "::1")):
        assert connects(address, port), (port, address)


def test_a_taken_address_is_named(daemons):
    member = daemons(quorate(), "ours")
    with socket.create_server(("127.0.0.1", 0)) as taken:
        member.client_port = taken.getsockname()[1]
        member.spawn()
        member.wait_exit()
    assert f"listen tcp 127.0.0.1:{member.client_port}: bind: address already in use" in member.log_text()


TWO_ADDRESSES = ["127.0.0.1 localhost", "127.0.0.1 node.test", "::1 node.test"]


def test_members_reach_each_other_at_the_address_that_answers(daemons, hosts, reference):
    """They listen on IPv4 alone, and the name's first address is IPv6's."""
    cluster = Cluster(daemons, [quorate(), quorate()], reference)
    prefix = hosts(*TWO_ADDRESSES)
    for each in cluster.members:
        words = each.arguments()
        for flag in ("--initial-advertise-peer-urls", "--initial-cluster"):
            place = words.index(flag) + 1
            words[place] = words[place].replace("127.0.0.1", "node.test")
        each.spawn([*prefix, *words])
    for each in cluster.members:
        each.wait_ready()


@pytest.mark.parametrize("mode", ["tcp", "http"])
def test_proxies_reach_a_member_at_the_address_that_answers(daemons, proxies, hosts, tmp_path, monkeypatch, mode):
    member = daemons(quorate(), "ours").start()
    wrapper = tmp_path / "quorate"
    words = [*hosts(*TWO_ADDRESSES), quorate().command[0]]
    wrapper.write_text(f'#!/bin/sh\nexec {shlex.join(map(str, words))} "$@"\n')
    wrapper.chmod(0o755)
    monkeypatch.setenv("QUORATE_BINARY", str(wrapper))
    # Waits until the member answers through it.
    proxies([f"http://node.test:{member.client_port}"], mode=mode).start()


class Forwarder:
    """A TCP proxy in front of one port that does what some do while nobody listens there: hangs up, or keeps the connection and says nothing."""

    def __init__(self, port, keeps):
        self.port, self.keeps, self.kept, self.refused = port, keeps, [], 0
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.own_port = self.listener.getsockname()[1]
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self):
        while True:
            try:
                client, _ = self.listener.accept()
            except OSError:
                return
            try:
                member = socket.create_connection(("127.0.0.1", self.port), timeout=DEADLINE)
                member.settimeout(None)
            except OSError:
                self.refused += 1
                self.kept.append(client) if self.keeps else client.close()
                continue
            for pair in ((client, member), (member, client)):
                threading.Thread(target=self._carry, args=pair, daemon=True).start()

    @staticmethod
    def _carry(source, target):
        try:
            while piece := source.recv(1 << 16):
                target.sendall(piece)
        except OSError:
            pass
        for each in (source, target):
            try:
                each.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass

    def close(self):
        self.listener.close()


@pytest.mark.variation
@pytest.mark.parametrize("keeps", [False, True], ids=["hangs up", "says nothing"])
def test_members_behind_tcp_proxies_find_each_other_though_the_first_dials_failed(daemons, reference, keeps):
    cluster = Cluster(daemons, [quorate(), quorate(), quorate()], reference)
    forwarders = [Forwarder(each.peer_port, keeps) for each in cluster.members]
    for each, forwarder in zip(cluster.members, forwarders):
        each.relay_port = forwarder.own_port
    for each in cluster.members:
        each.initial_cluster = ",".join(f"{other.name}={other.peer_url}" for other in cluster.members)
    first, second, third = cluster.members
    first.spawn()
    # More refusals than there is a reason for in any start.
    poll(lambda: forwarders[1].refused >= 4 and forwarders[2].refused >= 4, "others were dialled in vain", 0.1)
    second.spawn()
    for each in (first, second):
        each.wait_ready()
    third.spawn().wait_ready()
    cluster.settle()
    for forwarder in forwarders:
        forwarder.close()
