"""The secrets of `init --peers` and `join --peers`."""

import base64
import contextlib
import hashlib
import hmac
import json
import socket
import ssl
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.daemon import poll
from harness.hosts import run
from harness.peers import Peers, files
from harness.reports import report
from harness.timing import DEADLINE


@pytest.fixture
def peers(hosts):
    """One member, and a listed host that has not joined."""
    peers = Peers(hosts, 1)
    peers.everywhere()
    peers.members.append(hosts.new())
    peers.members[0]("invite", "member", "--peers", peers.text)
    return peers


def admitted(peers):
    member = peers.init(peers.members[-1], "--dry-run", code=None)
    worker = peers.join(peers.hosts.new(), "--dry-run", code=None)
    return [role for role, result in (("member", member), ("worker", worker)) if result.get("action") == "join"]


def test_a_worker_waits_for_the_cluster_and_its_clone_gets_another_key(hosts):
    peers, worker = Peers(hosts, 1), hosts.new()
    with ThreadPoolExecutor(1) as pool:
        joining = pool.submit(peers.join, worker)
        peers.everywhere()
        assert joining.result()["changed"]
    before = files(worker)
    assert not peers.join(worker)["changed"] and files(worker) == before
    clone = hosts.clone(worker)
    clone.name = "clone"
    assert peers.join(clone)["changed"]
    assert (clone.folder / "proxy/pki/key.pem").read_bytes() not in before.values()
    run("ctl", "--endpoints", clone.start("proxy").endpoint, "put", "k", "v")

    first = peers.members[0]
    first("cert", "revoke", worker.name, "--yes")
    assert "revoked" in peers.join(worker, code=1)["error"]
    assert "disabled by a revocation" in peers.join(clone)["warnings"][0]
    first.kill()
    assert not peers.join(clone)["changed"]


def test_revocations_and_rotations_disable_secrets_for_good(peers):
    first = peers.members[0]

    def repeat(code):
        first("invite", "member", "--secret-file", peers.secret, code=code)
        assert not peers.init(first)["changed"]
        return admitted(peers)

    def replace(seed):
        peers.secret, peers.workers_secret = peers.new_secrets(seed)
        assert admitted(peers) == [] and repeat(0) == ["member", "worker"]

    assert "disable the workers' secret" in first("cert", "revoke", "a-worker", "--yes").stdout
    listed = report(first, "cert", "list")
    assert listed["member_secret_enabled"] and not listed["proxy_secret_enabled"]
    assert repeat(0) == ["member"]
    first("cert", "revoke", first.name, "--yes")
    assert repeat(1) == []
    replace(1)
    assert "disable the members' secret" in first("cert", "rotate-ca", "--yes").stdout
    assert repeat(1) == []
    replace(2)
    first("cert", "rotate-ca", "--finish", "--yes")
    first("invite", "member", "--disable-secret")
    assert repeat(1) == ["worker"]
    first("invite", "proxy", "--disable-secret")
    first.kill()
    first.start()
    assert admitted(peers) == []
    peers.secret, peers.workers_secret = peers.new_secrets(0)
    assert repeat(1) == []


def test_a_member_that_was_down_learns_of_a_new_secret(hosts):
    peers = Peers(hosts, 2)
    peers.everywhere()
    first, second = peers.members
    second.kill()
    secret, workers_secret = peers.new_secrets(1)
    assert "does not respond" in first("invite", "member", "--secret-file", secret).stderr
    peers.members, worker = [second.start()], hosts.new()
    poll(lambda: "was replaced" in peers.join(worker, "--dry-run", code=None).get("error", ""), second.log_text)
    peers.workers_secret = workers_secret
    assert peers.join(worker)["changed"]


def test_a_restore_takes_the_disabled_secrets_from_the_backups(peers):
    first = peers.members[0]
    first.backup("create")
    record = first.pki / "cluster.json"
    outdated = record.read_bytes()
    first("invite", "member", "--disable-secret")
    first.kill()
    record.write_bytes(outdated)
    first.start()("restore", "latest", "--yes")
    assert admitted(peers) == ["worker"]


def test_each_role_needs_its_own_secret(hosts):
    peers = Peers(hosts, 1)
    peers.secret, peers.workers_secret = peers.workers_secret, peers.secret
    assert "admits only proxies" in peers.init(peers.members[0], code=1)["error"]
    assert "invite proxy --secret-file" in peers.join(hosts.new(), code=1)["error"]


def test_a_relay_that_terminates_tls_cannot_use_the_proof(peers):
    first, relay = peers.members
    server, client = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.create_default_context(cafile=first.pki / "client-ca.pem")
    for context in server, client:
        context.load_cert_chain(first.pki / "server.pem", first.pki / "member.key")
        context.set_alpn_protocols(["quorate-enrol/1"])
    peers.members = [relay]
    with ThreadPoolExecutor(1) as pool, contextlib.ExitStack() as stack:
        listener = stack.enter_context(socket.create_server((relay.address, relay.client_port)))
        listener.settimeout(DEADLINE)
        pool.submit(peers.join, peers.hosts.new(), "--dry-run")
        inbound = stack.enter_context(server.wrap_socket(listener.accept()[0], server_side=True))
        request = b""
        while not request.endswith(b"}") and (more := inbound.recv(4096)):
            request += more
        connection = socket.create_connection((first.address, first.client_port), DEADLINE)
        outbound = stack.enter_context(client.wrap_socket(connection, server_hostname=first.address))
        outbound.sendall(request)
        assert b"quorate-proof: " in request
        assert b"not for this TLS session" in b"".join(iter(lambda: outbound.recv(4096), b""))


def test_the_keys_are_derived_as_documented(peers):
    def seed(purpose):
        return hmac.digest(peers.secret.read_bytes().strip(), b"quorate secret 1 " + purpose, "sha256")

    def public(purpose):
        key = bytes.fromhex("302e020100300506032b657004220420") + seed(purpose)
        return subprocess.check_output(["openssl", "pkey", "-inform", "der", "-pubout", "-outform", "der"], input=key)[-32:]

    keys = seed(b"proxy") + public(b"cluster")
    digits = base64.b64encode(keys + hashlib.sha256(keys).digest()[:4]).decode().rstrip("=")
    assert peers.workers_secret.read_text() == f"quorate-proxy1.{digits}\n"
    policy = json.loads((peers.members[0].pki / "cluster.json").read_text())["policy"]
    assert base64.b64decode(policy["memberKey"] + "=") == public(b"member")
    assert seed(b"cluster") not in base64.b64decode(policy["sealedKey"] + "==")
