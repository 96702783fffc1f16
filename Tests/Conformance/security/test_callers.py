"""Whom a proxy lends its certificate, and what the members grant that certificate."""

import base64
import concurrent.futures
import contextlib
import itertools
import json
import os
import pathlib
import queue
import signal
import socket
import struct
import subprocess
import tempfile
import threading

import grpc
import pytest

from harness import web
from harness.accounts import NOBODY, as_account, needs_root, relayed_as
from harness.client import Client, put_request, range_request
from harness.daemon import etcd, free_ports, poll, quorate
from harness.hosts import run
from harness.link import Link
from harness.namespaces import private_network
from harness.pki import Authority
from harness.protobuf import embedded, message
from harness.timing import DEADLINE, DEADLINE_FLAGS

pytestmark = needs_root
MARK = [("quorate-needs-auth", "true")]


def put(port, user=0, host="127.0.0.1"):
    with as_account(user):
        return web.request(port, "/v3/kv/put", "POST", '{"key": "aw==", "value": "dg=="}', host=host)


def raw_put(key):
    body = b'{"key": "%s"}' % base64.b64encode(key)
    return b"POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body)


def enable_authentication(ctl):
    ctl("user", "add", "root:secret")
    ctl("user", "grant-role", "root", "root")
    ctl("auth", "enable")


@contextlib.contextmanager
def client_as(user, endpoint):
    with relayed_as(user, endpoint) as relay, Client(relay) as client:
        yield client


class Lender:
    """A member with TLS, and proxies that have a certificate for it."""

    def __init__(self, daemons, proxies, folder):
        self.daemons, self.proxies, self.authority = daemons, proxies, Authority(folder)
        self.numbers = itertools.count()

    def start(self, software=None):
        pair, (port,) = self.authority.issue("member"), free_ports(1)
        self.url = f"https://127.0.0.1:{port}"
        self.member = self.daemons(software or quorate(), "member")
        self.member.flags = [
            *self.member.flags, "--listen-client-urls", f"{self.member.client_url},{self.url}",
            "--advertise-client-urls", self.url, "--cert-file", str(pair.certificate), "--key-file", str(pair.key),
            "--trusted-ca-file", str(self.authority.certificate), "--client-cert-auth",
        ]  # fmt: skip
        self.member.start()
        return self

    def ctl(self, *words):
        return run("ctl", "--endpoints", self.member.client_url, *DEADLINE_FLAGS, *words)

    def flags(self, subject="/O=proxies"):
        pair = self.authority.issue(f"proxy{next(self.numbers)}", subject=subject)
        return ["--cacert", self.authority.certificate, "--cert", pair.certificate, "--key", pair.key]

    def proxy(self, *flags, subject="/O=proxies", **options):
        folder = f"proxy{next(self.numbers)}"
        proxy = self.proxies([self.url], *self.flags(subject), *flags, mode="http", folder=folder, **options)
        proxy.start_without_waiting()
        poll(lambda: "serving clients" in proxy.log_tail(), proxy.log_tail)
        return proxy


@pytest.fixture
def lender(daemons, proxies, tmp_path):
    return Lender(daemons, proxies, tmp_path / "pki")


def test_an_account_is_allowed_and_removed_without_a_restart(hosts):
    member = hosts.first()
    worker = hosts.proxy(member, "--allow-user", "4001", "--allow-user", "daemon")
    file = worker.folder / "proxy.yaml"
    file.write_text(file.read_text() + "# The operator's note.\n")
    assert [put(worker.client_port, user, worker.address).status for user in (0, 1, 4001, 4002)] == [200, 200, 200, 403]
    with client_as(NOBODY, worker.endpoint) as client, client_as(4001, worker.endpoint) as other, other.watch(b"k") as others:
        assert next(others)["created"]
        refusal = client.outcome("KV/Range", range_request(b"k"))
        assert refusal.code == "PERMISSION_DENIED"
        assert "WARNING: refused the account 4002 and the account nobody" in worker("status").stdout
        run(*refusal.text.partition("run as root: quorate ")[2].split())
        assert client.get(b"k") == b"v"
        assert "WARNING" not in worker("status").stdout
        assert json.loads(worker("proxy", "allow", "nobody", "-w", "json").stdout)["changed"] is False
        with client.watch(b"k") as responses:
            assert next(responses)["created"]
            worker("proxy", "allow", "--remove", NOBODY)
            with pytest.raises(grpc.RpcError, match="UNAVAILABLE"):
                next(responses)
        assert put(worker.client_port, NOBODY, worker.address).status == 403
        member.ctl("put", "k", "later")
        assert next(others)["events"]
    assert "# The operator's note." in file.read_text()
    for word in ("", "a:b", "4294967295", "a,,b"):
        assert "is not the name or ID of an account" in worker("proxy", "allow", word, code=None).stderr
    assert "has no account absent yet" in worker.join(member.invite("proxy"), "--allow-user", "absent,4002").stderr
    assert [put(worker.client_port, user, worker.address).status for user in (1, 4002, NOBODY)] == [200, 200, 403]


def test_a_repeated_join_reloads_a_list_that_an_interrupted_one_has_edited(hosts):
    member = hosts.first()
    worker = hosts.proxy(member)
    file = worker.folder / "proxy.yaml"
    file.write_text(file.read_text() + "allowed-users: [4001]\n")
    worker.join(member.invite("proxy"), "--allow-user", "4001")
    assert put(worker.client_port, 4001, worker.address).status == 200


def test_allow_succeeds_only_if_the_list_takes_effect(hosts, tmp_path):
    worker = hosts.proxy(hosts.first())
    file, copy = worker.folder / "proxy.yaml", tmp_path / "copy.yaml"
    copy.write_text(file.read_text())
    assert "the running proxy does not use" in run("proxy", "allow", "4001", "--config-file", copy, code=1).stderr
    copy.write_text("endpoints: 127.0.0.1:1\n")
    assert "checks no accounts" in run("proxy", "allow", "4001", "--config-file", copy, code=1).stderr
    file.write_text(file.read_text() + "allowed-users: 4001 4002\n")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda user: worker("proxy", "allow", user), range(4003, 4007)))
    assert "4009 was not in the list" in worker("proxy", "allow", "--remove", "4009", "4006").stderr
    assert [put(worker.client_port, user, worker.address).status for user in range(4001, 4007)] == [200] * 5 + [403]


def test_a_socket_that_is_gone_is_not_taken_for_roots(lender):
    proxy = lender.start().proxy("--access-log")

    def connect_from(source):
        connection = socket.socket()
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        connection.settimeout(DEADLINE)
        connection.bind(source)
        connection.connect(("127.0.0.1", proxy.port))
        return connection

    assert put(proxy.port).status == 200
    proxy.process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, proxy.process.pid, os.WSTOPPED)
    # The kernel would share a port of its own choice with other connections, and root could then not bind it.
    ports = [("127.0.0.1", port) for port in free_ports(3)]
    for key, source in zip((b"closed", b"listener", b"reused"), ports, strict=True):
        with as_account(NOBODY), connect_from(source) as connection:
            connection.sendall(raw_put(key))
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", key != b"closed", 0))
    # The closed socket is reported as root's once its FIN has been acknowledged.
    acknowledged = f":{ports[0][1]:04X} 0100007F:{proxy.port:04X} 05 "
    poll(lambda: acknowledged in pathlib.Path("/proc/net/tcp").read_text(), "the socket is in FIN_WAIT2")
    with socket.create_server(ports[1]), connect_from(ports[2]) as successor:
        proxy.process.send_signal(signal.SIGCONT)
        successor.sendall(raw_put(b"root"))
        assert successor.recv(12) == b"HTTP/1.1 200"
        poll(lambda: proxy.log_tail(99).count('"request":"POST /v3/kv/put"') == 5, proxy.log_tail)
    statuses = [json.loads(line)["status"] for line in proxy.log_tail(99).splitlines() if '"POST /v3/kv/put"' in line]
    assert sorted(status in (403, 503) for status in statuses) == [False, False, True, True, True]
    assert [each["key"] for each in lender.member.client.range(b"a", b"z")["kvs"]] == [b"k", b"root"]


def test_callers_are_known_at_every_kind_of_address(lender):
    with tempfile.TemporaryDirectory() as folder:
        path, (port,) = pathlib.Path(folder, "socket"), free_ports(1)
        lender.start().proxy("--listen-client-urls", f"http://127.0.0.1:{port},unix://{path}", "--allowed-users", "4001")
        path.parent.chmod(0o755)
        path.chmod(0o777)
        places = [
            (socket.AF_UNIX, str(path), b""),
            (socket.AF_INET, ("127.0.0.1", port), b"lo"),
            # As Java connects.
            (socket.AF_INET6, ("::ffff:127.0.0.1", port), b""),
        ]
        for (family, address, device), (user, status) in itertools.product(places, [(0, 200), (4001, 200), (NOBODY, 403)]):
            with as_account(user), socket.socket(family) as connection:
                if device:
                    connection.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, device)
                connection.connect(address)
                connection.sendall(raw_put(b"k"))
                assert connection.recv(12) == b"HTTP/1.1 %d" % status, (address, user)


def test_other_hosts_need_a_setting(hosts):
    with private_network(), open("/proc/thread-self/ns/net") as inside:
        here = f"/proc/{os.getpid()}/fd/{inside.fileno()}"
        member = hosts.first()
        worker = hosts.new()
        worker.join(member.invite("proxy"))
        file = worker.folder / "proxy.yaml"
        file.write_text(file.read_text().replace(f"urls: http://{worker.address}", "urls: http://0.0.0.0"))
        assert "serves other hosts only with" in worker.start("proxy").log_text()

        def from_another_host():
            with private_network():
                steps = f"link add far up type veth peer name near netns {here}\naddress add 10.9.0.2/24 dev far"
                subprocess.run(["ip", "-batch", "-"], input=steps, text=True, check=True)
                enter = ["nsenter", f"--net={here}", "ip", "-batch", "-"]
                subprocess.run(enter, input="address add 10.9.0.1/24 dev near\nlink set near up", text=True, check=True)
                reply = put(worker.client_port, host="10.9.0.1")
                subprocess.run(enter, input="link delete near", text=True, check=True)
                return reply

        assert "or set allow-remote-clients" in from_another_host().text
        assert put(worker.client_port).status == 200
        file.write_text(file.read_text() + "allow-remote-clients: true\n")
        worker.reload()
        assert from_another_host().status == 200

        # These clients are local, although they use neither a loopback address nor that interface.
        steps = "link add own up type veth\naddress add 10.8.0.1/24 dev own\n"
        subprocess.run(["ip", "-batch", "-"], input=steps, text=True, check=True)
        for user, status in ((0, 200), (NOBODY, 403)):
            with as_account(user), socket.socket() as connection:
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"own")
                connection.connect(("10.8.0.1", worker.client_port))
                connection.sendall(raw_put(b"k"))
                assert connection.recv(12) == b"HTTP/1.1 %d" % status


@pytest.mark.parametrize("software", ["heartbeats", "probes", "etcd"])
def test_the_members_decide_only_while_they_have_authentication(lender, reference, software):
    lender.start(etcd(reference) if software == "etcd" else None)
    options = {"probes": []} if software == "heartbeats" else {}
    proxy = lender.proxy("--v2-prefix", "/v2", **options)
    assert "may not use this proxy while authentication is disabled" in put(proxy.port, NOBODY).text
    enable_authentication(lender.ctl)
    for each in (proxy, lender.proxy(**options)):
        with client_as(NOBODY, each.endpoint) as client, Client(each.endpoint) as root:
            outcomes = {caller.outcome("KV/Put", put_request(b"k", b"v")).text for caller in (client, root)}
            assert outcomes == {"etcdserver: permission denied"}
    with client_as(NOBODY, proxy.endpoint) as anonymous, anonymous.as_user("root", "secret") as client:
        client.put(b"k", b"v")
        with client.watch(b"k") as responses:
            assert next(responses)["created"]
            lender.ctl("--user", "root:secret", "auth", "disable")
            with pytest.raises(grpc.RpcError, match="UNAVAILABLE"):
                next(responses)
    with as_account(NOBODY):
        assert web.request(proxy.port, "/v2/keys").status == 403
        assert web.request(proxy.port, "/version").text.startswith("quorate proxy: the account nobody may not")
        assert web.request(proxy.port, "/health").status == 200


def test_asking_etcd_for_authentication_logs_nothing_there(lender, reference):
    enable_authentication(lender.start(etcd(reference)).ctl)
    proxy = lender.proxy()
    with as_account(NOBODY):
        assert web.request(proxy.port, "/version").status == 200
    assert "cannot find a user" not in lender.member.log_text()


@pytest.mark.exclusive
def test_a_caller_waits_for_the_first_contact_on_a_slow_link(lender):
    enable_authentication(lender.start().ctl)
    with Link(("127.0.0.1", int(lender.url.rpartition(":")[2]))) as link:
        lender.url = "https://" + link.endpoint
        link.is_up.clear()
        proxy = lender.proxy("--probe-timeout", "100ms")
        with as_account(NOBODY), socket.create_connection(("127.0.0.1", proxy.port), DEADLINE) as connection:
            connection.sendall(b"GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n")
            poll(lambda: "down" in proxy.states().values(), proxy.log_tail)
            link.is_up.set()
            assert connection.recv(12) == b"HTTP/1.1 200"


def test_no_request_slips_through_while_authentication_is_disabled(lender):
    proxy = lender.start().proxy("--v2-prefix", "/v2", probes=[])
    lender.member.client.put(b"secret", b"value")
    enable_authentication(lender.ctl)
    done, served = threading.Event(), []

    def over_grpc():
        with client_as(NOBODY, proxy.endpoint) as client:
            while not done.is_set():
                outcomes = [
                    client.outcome("KV/Put", put_request(b"k", b"v")),
                    client.outcome("KV/Range", range_request(b"secret")),
                ]
                served.extend(each for each in outcomes if isinstance(each, bytes))

    def over_http(path, method, body):
        while not done.is_set():
            with contextlib.suppress(OSError), as_account(NOBODY):
                served.extend(reply for reply in [web.request(proxy.port, path, method, body)] if reply.status < 300)

    threads = [
        threading.Thread(target=over_grpc),
        threading.Thread(target=over_http, args=("/v3/kv/put", "POST", '{"key": "aw=="}')),
        threading.Thread(target=over_http, args=("/v2/keys/k?value=v", "PUT", None)),
    ]
    for thread in threads:
        thread.start()
    try:
        poll(lambda: sum(proxy.answered().values()) > 20, proxy.log_tail)
        lender.ctl("--user", "root:secret", "auth", "disable")
        poll(lambda: proxy.metric("requests_refused_total") > 0, proxy.log_tail)
    finally:
        done.set()
        for thread in threads:
            thread.join()
    assert (served, lender.member.client.revision()) == ([], 2)


def test_a_marked_stream_gets_no_new_watcher_once_authentication_is_disabled(lender):
    member = lender.start().member
    enable_authentication(lender.ctl)
    requests, create = queue.Queue(), embedded(1, message((1, b"k")))
    with Client(member.endpoint, metadata=MARK) as client:
        # An empty transaction needs no permission, so this shows that the member does not leave the refusal to a later check.
        assert client.outcome("KV/Txn", b"").text == "etcdserver: user name is empty"
        member.client.txn()
        responses = client.stream("Watch/Watch", iter(requests.get, None), timeout=DEADLINE)
        requests.put(create)
        assert b"user name is empty" in next(responses)
        lender.ctl("--user", "root:secret", "auth", "disable")
        requests.put(create)
        assert b"permission denied" in next(responses)
        requests.put(None)


def test_a_certificate_with_a_name_is_not_lent_even_with_authentication(lender):
    enable_authentication(lender.start().ctl)
    proxy = lender.proxy("--allow-shared-identity", "--allowed-users", "4001", subject="/CN=root")
    with client_as(4001, proxy.endpoint) as allowed, client_as(NOBODY, proxy.endpoint) as other:
        allowed.put(b"k", b"v")
        assert "add nobody to the proxy's --allowed-users" in other.outcome("KV/Range", range_request(b"k")).text


def test_proxies_that_lend_nothing_or_replace_etcds_serve_every_account(lender, proxies, request):
    lender.start()
    for mode in ("http", "tcp"):
        assert put(proxies([lender.member.client_url], mode=mode, folder=mode).start().port, NOBODY).status == 200
    assert put(lender.proxy("--allowed-users", "*").port, NOBODY).status == 200

    pair = lender.authority.issue("application")
    flags = ["--cert-file", pair.certificate, "--key-file", pair.key, "--trusted-ca-file", lender.authority.certificate]
    port, context = lender.proxy(*flags, scheme="https").port, lender.authority.context(pair)
    with as_account(NOBODY):
        assert web.request(port, "/version", context=context).status == 200

    (port,) = free_ports(1)
    words = [
        "grpc-proxy",
        "start",
        "--endpoints",
        lender.url,
        "--listen-addr",
        f"127.0.0.1:{port}",
        "--data-dir=",
        *lender.flags(),
    ]
    process = subprocess.Popen([quorate().command[0], *words])
    request.addfinalizer(lambda: (process.kill(), process.wait()))

    def attempt():
        with contextlib.suppress(ConnectionRefusedError):
            return put(port, NOBODY)

    assert poll(attempt, "the proxy listens").status == 200


def test_a_joined_proxy_administers_the_cluster_only_with_a_password(hosts):
    member = hosts.first()
    worker = hosts.proxy(member)

    def ctl(*words, code=0):
        return run("ctl", "--endpoints", worker.endpoint, *DEADLINE_FLAGS, *words, code=code)

    own = member.member_id(member.name)
    changes = [
        "member add other --learner --peer-urls https://127.0.0.1:1", f"member remove {own}", f"member promote {own}",
        f"member update {own} --peer-urls https://127.0.0.1:1", "downgrade enable 3.5", "auth enable", "user add a:b",
        "user delete a", "user grant-role a r", "user revoke-role a r", "role add r", "role delete r",
        "role grant-permission r read k", "role revoke-permission r k",
    ]  # fmt: skip
    for change in changes:
        assert "Run the command on a member's host" in ctl(*change.split(), code=1).stderr, change
    for path in ("auth/user/changepw", "auth/user/add"):
        assert web.request(worker.client_port, "/v3/" + path, "POST", '{"name": "a"}', host=worker.address).status == 403
    ctl("put", "k", "v")
    ctl("compaction", "2")
    ctl("user", "list")
    enable_authentication(member.ctl)
    ctl("--user", "root:secret", "user", "add", "a:b")
