"""The keys of a host after `leave NAME` and `join --replace`."""

import json
import shutil
import ssl

import grpc
import pytest

from harness import web
from harness.daemon import poll
from harness.hosts import run
from harness.pki import Pair
from harness.timing import DEADLINE


def status(pair, host, port, path="/version"):
    """0 if the connection is refused."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(pair.certificate, pair.key)
    try:
        return web.request(port, path, context=context, host=host.address).status
    except OSError:
        return 0


def access(pki, host):
    """With the three certificates of a member."""
    ports = {"admin": host.client_port, "server": host.client_port, "peer": host.peer_port}
    return [status(Pair(pki / f"{use}.pem", pki / "member.key"), host, port) for use, port in ports.items()]


def proxy_access(owner, host):
    return status(Pair(owner.folder / "proxy/pki/cert.pem", owner.folder / "proxy/pki/key.pem"), host, host.client_port)


def known_keys(host, name):
    return len(json.loads((host.pki / "cluster.json").read_text())["hostKeys"]["held"].get(name, []))


def await_keys(host, name, count):
    poll(lambda: known_keys(host, name) == count, host.log_text)


def add_stopped_proxy(owner, token, host):
    """It connects until the member has noted its key."""
    owner("join", token, "--name", owner.name)
    poll(lambda: proxy_access(owner, host) == 200 and known_keys(host, owner.name) == 2, host.log_text, 0.2)


def test_a_removed_host_is_refused_until_it_joins_again(hosts, tmp_path):
    first, second, gone = hosts.three()
    token = first.invite("proxy")
    add_stopped_proxy(gone, token, first)
    await_keys(second, gone.name, 2)
    gone.kill()
    old = shutil.copytree(gone.pki, tmp_path / "old")
    assert access(old, second) == [200] * 3
    assert "revoked the keys of node3" in first("leave", gone.name).stdout
    for host in (first, second):
        assert [*access(old, host), proxy_access(gone, host)] == [0, 0, 410, 0]
    assert gone.spawn().wait(DEADLINE) == 76
    gone("leave")
    gone.join(second.invite())
    gone.start()
    first.await_members(first, second, gone)
    gone("join", token, "--name", gone.name)
    second.kill()
    second.start()
    for host in (first, second, gone):
        assert [*access(gone.pki, host), proxy_access(gone, host)] == [200] * 4
        assert access(old, host) == [0, 0, 410]


def test_a_replacement_closes_the_old_hosts_connections_but_not_its_running_proxy(hosts):
    first, second, gone = hosts.three()
    proxy, successor = hosts.new(), hosts.new()
    proxy.name = successor.name = gone.name
    proxy.join(first.invite("proxy"))
    proxy.start("proxy")
    await_keys(first, gone.name, 2)
    gone.kill()
    gone.address, gone.client_port = second.address, second.client_port
    with gone.connect() as client, client.watch(b"k") as responses:
        assert next(responses)["created"]
        assert "a key of node3 stays valid" in successor.join(first.invite(), "--replace", gone.name).stderr
        with pytest.raises(grpc.RpcError, match="UNAVAILABLE"):
            next(responses)
    first.await_members(first, second, successor.start())
    for host in (first, second, successor):
        assert (access(gone.pki, host), access(successor.pki, host)) == ([0, 0, 410], [200] * 3)
    run("ctl", "--endpoints", proxy.endpoint, f"--command-timeout={DEADLINE}s", "put", "k", "v")


def test_a_replacement_on_the_same_host_keeps_its_stopped_proxy(hosts, tmp_path):
    first = hosts.first()
    host = hosts.joined(first)
    add_stopped_proxy(host, first.invite("proxy"), first)
    host.kill()
    shutil.rmtree(host.folder / "member")
    old = shutil.copytree(host.pki, tmp_path / "old")
    host.join(first.invite(), "--replace", host.name)
    assert [*access(old, first), proxy_access(host, first)] == [0, 0, 410, 200]


def test_member_remove_revokes_nothing_and_leave_completes_it(hosts):
    first, unstarted = hosts.first(), hosts.new()
    learner = hosts.joined(first)
    await_keys(first, learner.name, 1)
    removed = first.member_id(learner.name)
    first.ctl("member", "remove", removed)
    unstarted.join(first.invite())
    assert access(learner.pki, first) == access(unstarted.pki, first) == [200] * 3
    for _ in range(2):
        assert f"revoked the keys of {removed}" in first("leave", removed).stdout
    assert f'former member "{removed}"' in first("cert", "list").stdout
    first("leave", first.member_id(""))
    assert access(learner.pki, first) == access(unstarted.pki, first) == [0, 0, 410]

    first.backup("create")
    first.kill()
    first("leave", "--force")
    first.init("--from", first.folder / "backup", "--successor", "--yes")
    assert access(learner.pki, first.start()) == [0, 0, 410]
    assert access(first.pki, first) == [200] * 3
