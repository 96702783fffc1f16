"""`ctl clients`, `ctl top`, `ctl slow` and `proxy clients`."""

import contextlib
import itertools
import json
import queue

import pytest
from activity_support import enable_users, repeating, report_when, wait_for_log

from harness import faults, web
from harness.client import Client, operation, put_request, range_request, unchanged
from harness.cluster import Cluster
from harness.control import Operator
from harness.daemon import etcd, poll, quorate
from harness.deployment import binary_under_test
from harness.pki import ClusterTLS
from harness.protobuf import message
from harness.streams import encoded

ROOT = "--user=root:password-of-root"
SAMPLE = "--interval=300ms"
#: A member may serve a read before this line, and does not list calls that began before it as slow.
READY = "ready to serve client requests"


@pytest.fixture
def member(daemons):
    return daemons(quorate(), "member", flags=["--bcrypt-cost=4"]).start()


@pytest.fixture
def ctl(member, tmp_path):
    with Operator(tmp_path, member.endpoint) as operator:
        yield operator


def first(rows):
    return rows[0] if rows else {}


def test_one_command_each_finds_the_reader_the_filler_and_the_deleter(daemons, reference, tmp_path):
    trio = Cluster(daemons, [quorate()] * 3, reference, ["--bcrypt-cost=4"])
    for each in trio.members:
        each.flags = [*each.flags, f"--audit-log={each.folder}/audit.log"]
    trio.start()
    names = [f"user{number}" for number in range(20)]
    for index in range(100):
        trio[0].client.put(b"/user4/large/%d" % index, b"v" * 10_000)
    trio[0].client.put(b"/user17/precious", b"v")
    enable_users(trio[0].client, *names)
    with contextlib.ExitStack() as stack:
        clients = [
            stack.enter_context(trio[index % 3].client.as_user(name, f"password-of-{name}")) for index, name in enumerate(names)
        ]
        ctl = stack.enter_context(Operator(tmp_path, trio[0].endpoint))
        serial = itertools.count()
        stack.enter_context(
            repeating(
                lambda: clients[4].call("KV/Range", range_request(b"/user4/large/", b"/user4/large0")),
                lambda: clients[11].put(b"/user11/fill/%d" % next(serial), b"v" * 5_000),
                lambda: [client.get(f"/{name}/small".encode()) for name, client in zip(names, clients, strict=True)],
            )
        )
        clients[17].delete(b"/user17/precious")

        for order, user, prefix in (("reads", "user4", "/user4/large/"), ("writes", "user11", "/user11/fill/")):
            top = report_when(
                ctl,
                lambda top, wanted=(user, prefix): tuple(map(first(top["clients"]).get, ("user", "prefix"))) == wanted,
                "top",
                ROOT,
                SAMPLE,
                "--count=1",
                f"--sort={order}",
            )
            assert top["prefixes"][0]["prefix"] == top["clients"][0]["prefix"] == prefix
            assert top["prefixes"][0]["client"] == top["clients"][0]["address"]
        listed = json.loads(ctl("clients", ROOT, SAMPLE, "-w", "json").stdout)["clients"]
        assert {(name, trio[index % 3].name) for index, name in enumerate(names)} <= {
            (row["user"], row["member"]) for row in listed
        }

    def deletions():
        lines = [line for each in trio.members for line in (each.folder / "audit.log").read_text().splitlines()]
        return [json.loads(line) for line in lines if '"op":"delete","key":"/user17/precious"' in line]

    assert [line["user"] for line in poll(deletions, "the deletion is audited")] == ["user17"]


def test_a_client_is_listed_with_its_watchers_and_leases(member, ctl):
    renewals = queue.Queue()
    member.client.grant(600, id=0xABC)
    with member.connect() as client, client.watch(b"/a/", b"/a0") as prefix, client.watch(b"\x1b[2J") as key:
        next(prefix), next(key)
        renewals.put(message((1, 0xABC)))
        stream = client.stream("Lease/LeaseKeepAlive", iter(renewals.get, None))
        next(stream)
        rows = json.loads(ctl("clients", SAMPLE, "-w", "json").stdout)["clients"]
        text = ctl("clients", SAMPLE).stdout
        renewals.put(None)
    (row,) = [row for row in rows if row["watchers"]]
    assert (row["watchers"], row["watched"], row["leases"], row["throttled"]) == (2, ["/a/*", "\\x1b[2J"], ["abc"], None)
    assert "2: /a/* \\x1b[2J" in text and "\x1b" not in text
    # The other one is the harness's: the command leaves itself out.
    assert len([row for row in rows if not row["closed_connections"]]) == 2


def test_a_script_that_connects_for_each_request_is_one_row(member, ctl):
    body = json.dumps({"key": encoded(b"/registry/pods/default/web")})
    with repeating(lambda: web.request(member.client_port, "/v3/kv/range", "POST", body)):
        top = report_when(ctl, lambda top: first(top["clients"]).get("closed_connections", 0) > 3, "top", SAMPLE, "--count=1")
    assert top["clients"][0]["address"] == top["prefixes"][0]["client"] == "127.0.0.1:*"
    assert top["prefixes"][0]["prefix"] == "/registry/pods/default/" and top["prefixes"][0]["reads_per_second"] > 0


def test_top_escapes_and_groups_changes_as_its_table_does(member, ctl):
    keys = (b"/\x1b[2J\xff\n/key", b"/registry/pods/default/web", b"job17", b"/plain/a/b")
    prefixes = ("/\\x1b[2J\\xff\\n/", "/registry/pods/default/", "job", "/plain/a/")

    def sample():
        text = ctl.raw("top", SAMPLE, "--count=1").stdout
        assert b"\x1b" not in text
        return all(f" changes under {prefix}\n".encode() in text and f"\n{prefix}* ".encode() in text for prefix in prefixes)

    with repeating(lambda: [member.client.put(key, b"") for key in keys]):
        poll(sample, "each prefix among the changes and in the table")


def test_a_client_that_reaches_its_memory_limit_is_shown_as_throttled(daemons, tmp_path):
    member = daemons(quorate(), "member", flags=["--client-memory-bytes", str(16 << 20)]).start()

    def flood():
        calls = [member.client.start("KV/Put", put_request(b"k", b"v" * 1_000_000)) for _ in range(16)]
        for call in calls:
            call.exception()

    with Operator(tmp_path, member.endpoint) as ctl, repeating(flood):
        report_when(ctl, lambda report: first(report["clients"]).get("throttled"), "clients", SAMPLE)


def test_a_client_is_named_by_its_certificate(daemons, reference, tmp_path):
    tls = ClusterTLS(tmp_path / "pki")
    (member,) = Cluster(daemons, [quorate()], reference, tls=tls).start().members
    member.client.put(b"k", b"v")
    with Operator(tmp_path, member.client_url) as ctl:
        rows = json.loads(ctl("clients", *tls.words, SAMPLE, "-w", "json").stdout)["clients"]
    assert rows and all(row["certificate"] for row in rows)


def test_only_root_is_told_and_others_keep_top(member, ctl):
    member.client.call("Auth/RoleAdd", message((1, "reader")))
    member.client.call("Auth/RoleGrantPermission", message((1, "reader"), (2, message((2, b"\0"), (3, b"\0")))))
    enable_users(member.client, "alice")
    ctl("user", "grant-role", "alice", "reader", ROOT)
    alice = "--user=alice:password-of-alice"
    for command in ("clients", "slow"):
        assert "needs the root role" in ctl(command, alice, code=1).stderr
    assert member.client.outcome("quorate.Diagnostics/Activity", b"").code == "INVALID_ARGUMENT"
    top = ctl("top", alice, SAMPLE, "--count=2")
    assert top.stdout.count("leader") == 2 and "CLIENT" not in top.stdout and top.stdout.count("needs the root role") == 2
    assert "BUSIEST CLIENT" in ctl("top", ROOT, SAMPLE, "--count=1").stdout


def test_top_shows_why_a_member_refuses_its_status(member, ctl):
    enable_users(member.client)
    lines = ctl("top", SAMPLE, "--count=1").stdout.splitlines()
    assert "user name is empty" in next(line for line in lines if member.endpoint in line)


def test_members_that_cannot_answer_are_named_and_no_quorum_is_needed(daemons, reference, tmp_path):
    trio = Cluster(daemons, [quorate(), etcd(reference), quorate()], reference).start()
    with Operator(tmp_path, trio[0].endpoint) as ctl:
        assert f"no report from {trio[1].name}: it runs etcd" in ctl("clients", SAMPLE).stderr
        assert f"no report from {trio[1].name}: it runs etcd" in ctl("top", SAMPLE, "--count=1").stdout
        trio[1].kill()
        trio[2].kill()
        report = json.loads(ctl("clients", SAMPLE, "-w", "json").stdout)
    assert {each["member"] for each in report["unanswered"]} == {trio[1].name, trio[2].name}
    assert {row["member"] for row in report["clients"]} == {trio[0].name}


def test_a_proxy_lists_its_clients_on_its_socket_only(member, proxies, tmp_path):
    proxy = proxies([member.client_url], "--data-dir", tmp_path / "state", mode="http").start()
    with (
        Client(proxy.endpoint) as client,
        repeating(lambda: client.put(b"/via/proxy", b"v")),
        Operator(tmp_path, program=[binary_under_test(), "proxy"]) as admin,
        Operator(tmp_path, proxy.endpoint) as ctl,
    ):
        own = report_when(admin, lambda own: first(own["clients"]).get("requests_per_second"), "clients", "--data-dir=state")
        seen = report_when(ctl, lambda seen: first(seen["clients"]).get("prefix") == "/via/", "clients", SAMPLE)
        assert "after a login with a password" in " ".join(admin("clients", "--help").stdout.split())
    assert own["clients"][0]["address"] != seen["clients"][0]["address"]
    for port in (proxy.pages, proxy.port):
        assert web.request(port, "/proxy/clients/1/1").status == 404


def test_a_namespace_refuses(member, proxies, tmp_path):
    proxy = proxies([member.client_url], "--namespace", "/tenant/", mode="http").start()
    with Operator(tmp_path, proxy.endpoint) as ctl:
        for command in ("clients", "slow"):
            assert "not allowed within a namespace" in ctl(command, code=1).stderr
        top = ctl("top", SAMPLE, "--count=1").stdout
    assert "CLIENT" not in top and "not allowed within a namespace" in top


def test_a_slow_transaction_is_listed_and_logged_with_its_keys_and_its_sync(daemons, tmp_path):
    member = daemons(quorate(), "member")
    disk = faults.Faults(member, faults.library(tmp_path))
    member.start()
    wait_for_log(member, READY)
    disk.begin("delay", "400")
    writes = [operation(put=put_request(key, b"secret" * 100)) for key in (b'/first" \\', b"/second")]
    member.client.txn([unchanged(b"/compared", 0)], writes)
    disk.end()
    with Operator(tmp_path, member.endpoint) as ctl:
        (row,) = [row for row in json.loads(ctl("slow", "-w", "json").stdout)["slow"] if row["method"] == "KV/Txn"]
        assert "syncing" in ctl("slow").stdout
    assert row["request"] == (
        r'compare:<key:"/compared"> success:<put:<key:"/first\" \\" value_size:600>> success:<put:<key:"/second" value_size:600>>'
    )
    assert row["stages"]["syncing"] >= 0.4 and sum(row["stages"].values()) == pytest.approx(row["seconds"])
    assert row["address"].startswith("127.0.0.1:") and row["request_bytes"] > 1200
    poll(lambda: "KV/Txn" in member.log_text(), member.log_tail)
    line = next(json.loads(line) for line in member.log_text().splitlines() if "KV/Txn" in line)
    assert line["request content"] == row["request"] and line["syncing"] != "0s" and "secret" not in member.log_text()


def test_a_slow_login_is_shown_as_hashing(daemons, tmp_path):
    member = daemons(quorate(), "member", flags=["--bcrypt-cost=10", "--warning-unary-request-duration=10ms"]).start()
    wait_for_log(member, READY)
    enable_users(member.client)
    member.client.outcome("Auth/Authenticate", message((1, "root"), (2, "wrong")))
    with Operator(tmp_path, member.endpoint) as ctl:
        rows = json.loads(ctl("slow", ROOT, "-w", "json").stdout)["slow"]
    rows = [row for row in rows if row["method"] in ("Auth/Authenticate", "Auth/UserAdd")]
    assert len(rows) >= 3
    for row in rows:
        assert row["stages"]["hashing"] > 0.01 and sum(row["stages"].values()) == pytest.approx(row["seconds"])


def test_a_write_that_waits_for_a_follower_is_shown_as_replicating(daemons, reference, tmp_path):
    pair = Cluster(daemons, [quorate()] * 2, reference)
    disk = faults.Faults(pair[1], faults.library(tmp_path))
    pair.start(leader=0)
    disk.begin("delay", "600")
    with Operator(tmp_path, pair[0].endpoint) as ctl, repeating(lambda: pair[0].client.put(b"k", b"v")):
        report_when(ctl, lambda report: any(row["stages"]["replicating"] > 0.3 for row in report["slow"]), "slow")
    disk.end()
