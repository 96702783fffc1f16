"""The `limits` section, and memory that is accounted by user."""

import json
import re
import signal
import time

import pytest

from harness import tenants, web
from harness.client import Client, Outcome, missing, operation, put_request, range_request, txn_request
from harness.daemon import etcd, poll, quorate
from harness.hosts import run
from harness.protobuf import embedded, message
from harness.streams import WatchStream, encoded


def exceeded(outcome):
    """The limit that a refusal names."""
    if not isinstance(outcome, Outcome):
        return None
    assert outcome.code == "RESOURCE_EXHAUSTED", outcome
    return re.fullmatch(r'etcdserver: limit exceeded: (\S+) of (?:user|prefix) ".*" is limited to \w+', outcome.text)[1]


@pytest.fixture
def limited(daemons):
    return lambda limits: daemons(quorate(), "member", flags=[f"--limits={limits}"]).start()


def test_a_flooding_user_behind_a_shared_proxy_fails_no_request_of_another(hosts):
    first, proxy = tenants.shared_proxy(hosts, members=3)
    shop, batch = (tenants.logged_in(proxy.endpoint, user) for user in ("shop", "batch"))
    with shop, batch, tenants.flooding(batch) as refusals:
        watch = WatchStream(shop)
        watch.create(b"/shop/key")

        def all_limits_were_reached():
            shop.put(b"/shop/key", b"v", shop.grant(60))
            assert watch.values(1) == [b"v"]
            reached = {exceeded(Outcome("RESOURCE_EXHAUSTED", text)) for text in list(refusals)}
            return reached >= {"keys", "written-bytes-per-second", "leases-per-second", "watchers"}

        poll(all_limits_were_reached, lambda: f"all limits, not only {refusals}")
        users = {row["user"]: row for row in json.loads(first.ctl("top", "--count=1", "-w", "json").stdout)["users"]}
        assert (users["batch"]["watchers"], users["shop"]["watchers"]) == (50, 1) and users["batch"]["refused_per_second"] > 0
        # Each of the two writers may have passed at another member.
        assert 20 <= keys_of_batch(first) <= 21
        batch.delete(b"/batch/1", b"/batch/9")
    assert first.ctl("alarm", "list").stdout == ""


def keys_of_batch(host):
    return json.loads(host.ctl("get", "/batch/", "--prefix", "--count-only", "-w", "json").stdout)["count"]


def test_above_a_quota_only_growth_is_refused(limited):
    member = limited("{prefixes: {/a/: {bytes: 1000}, /a/few/: {keys: 1}}}")
    client, lease = member.client, member.client.grant(600)

    def put(key, size):
        return exceeded(client.outcome("KV/Put", put_request(key, bytes(size))))

    client.put(b"/a/1", bytes(896), lease)
    assert [put(b"/a/few/1", 0), put(b"/a/few/2", 0), put(b"/a/2", 89), put(b"/a/2", 88)] == [None, "keys", "bytes", None]
    assert [put(b"/a/2", 88), put(b"/b", 5000)] == [None, None]
    create = txn_request([missing(b"/a/2")], [operation(put=put_request(b"/a/2", bytes(500)))])
    assert exceeded(client.outcome("KV/Txn", create)) is None
    assert exceeded(client.outcome("v3lockpb.Lock/Lock", message((1, b"/a/lock"), (2, lease)))) == "bytes"
    assert web.request(member.client_port, "/v3/kv/put", "POST", json.dumps({"key": encoded(b"/a/3")})).status == 429

    client.compact(client.revision())
    member.stop()
    client = member.start().client
    assert put(b"/a/3", 0) == "bytes"
    usage = run("ctl", "--endpoints", member.endpoint, "du", "/a/")
    assert re.search(r"/a/ +bytes +1.0 kB +1.0 kB +100%", usage.stderr) and usage.stdout.endswith("  /a/\n")
    assert web.metrics(member.client_port)["quorate_server_limit_used"][2]['{limit="bytes",subject="/a/"}'] == 1000
    client.call("Lease/LeaseRevoke", message((1, lease)))
    assert put(b"/a/3", 800) is None and not client.status().get("errors")


def test_concurrent_writes_at_one_member_do_not_exceed_a_quota(limited):
    client = limited("{prefixes: {/a/: {keys: 50}}}").client
    calls = [client.start("KV/Put", put_request(b"/a/%d" % number, b"v")) for number in range(400)]
    assert 0 < sum(call.exception() is None for call in calls) == client.range(b"/a/", b"/a0")["count"] <= 50


def test_above_a_rate_requests_wait_and_are_then_refused_but_deletes_work(limited):
    client = limited("{default: {requests-per-second: 5, lease-ttl: 1m}}").client
    lease, start = client.grant(60), time.monotonic()
    assert exceeded(client.outcome("Lease/LeaseGrant", message((1, 61)))) == "lease-ttl"
    for _ in range(8):
        client.get(b"k")
    assert time.monotonic() - start > 0.8
    calls = [client.start("KV/Range", range_request(b"k")) for _ in range(200)]
    for _ in range(50):
        client.delete(b"k")
        client.txn([], [operation(delete=message((1, b"k")))])
    assert next(client.stream("Lease/LeaseKeepAlive", iter([message((1, lease))]))) and client.status()
    errors = [call.exception().details() for call in calls if call.exception()]
    assert len(errors) > 100 and set(errors) == {
        'etcdserver: limit exceeded: requests-per-second of user "127.0.0.1" is limited to 5'
    }


def test_rewritten_values_and_reads_beside_a_delete_count(limited):
    client = limited("{default: {written-bytes-per-second: 100kB, requests-per-second: 5}}").client
    client.put(b"k", bytes(90_000))
    calls = [client.start("KV/Put", message((1, b"k"), (5, True))) for _ in range(4)]
    assert any("written-bytes-per-second" in call.exception().details() for call in calls if call.exception())
    delete = operation(delete=message((1, b"other")))
    for key, is_limited in ((b"other", False), (b"k", True)):
        calls = [client.start("KV/Txn", txn_request([], [operation(range=range_request(key))], [delete])) for _ in range(100)]
        assert any(call.exception() for call in calls) == is_limited


def test_watchers_count_over_all_connections_until_they_end(limited):
    member = limited("{default: {watchers: 2}}")
    with member.connect() as other:
        mine, theirs = WatchStream(member.client), WatchStream(other)
        assert b"range is empty" in mine.create(b"b", b"a")["cancel_reason"]
        assert "canceled" not in mine.create(b"a") | theirs.create(b"a")
        assert b"limit exceeded: watchers" in mine.create(b"a")["cancel_reason"]
        assert "limit exceeded: watchers" in other.stream("v3electionpb.Election/Observe", iter([message((1, b"e"))])).details()
        mine.requests.put(embedded(2, b""))
        assert mine.receive()["canceled"] and "canceled" not in mine.create(b"a")
    poll(lambda: "canceled" not in mine.create(b"a"), "the closed connection's watcher is released")


def test_limits_are_reloaded_copied_and_compared(hosts):
    first = hosts.first()
    first.configure("limits: {prefixes: {/a/: {keys: 1}}}")
    first.reload()
    second = hosts.joined(first, "--voter")
    first.await_members(first, second)
    first.ctl("put", "/a/1", "v")
    assert 'keys of prefix "/a/" is limited to 1' in second.ctl("put", "/a/2", "v", code=1).stderr
    assert "settings differ" not in first("status").stdout

    file = second.folder / "member.yaml"
    file.write_text(file.read_text().replace("keys: 1", "key: 2"))
    second.process.send_signal(signal.SIGHUP)
    poll(lambda: "expected bytes, keys" in second.log_text(), second.log_text)
    second.ctl("put", "/a/2", "v", code=1)
    file.write_text(file.read_text().replace("key: 2", "keys: 2"))
    second.reload()
    second.ctl("put", "/a/2", "v")
    assert "settings differ on other members: limits (node2)" in first("status").stdout


def test_a_lease_needs_a_user_who_exists(hosts, tmp_path):
    first, proxy = tenants.shared_proxy(hosts, "")
    first("cert", "issue", "--client", "ghost", "--out", tmp_path / "ghost")
    with tenants.logged_in(proxy.endpoint, "shop") as shop:
        lease = shop.grant(600)
        calls = [
            ("Lease/LeaseGrant", message((1, 600))),
            ("Lease/LeaseRevoke", message((1, lease))),
            ("v3lockpb.Lock/Lock", message((1, b"/shop/lock"))),
            ("v3electionpb.Election/Campaign", message((1, b"/shop/election"))),
            ("v3electionpb.Election/Proclaim", embedded(1, message((2, b"/shop/election/1")))),
        ]
        with Client(proxy.endpoint) as anonymous, first.connect(tmp_path / "ghost") as ghost:
            for client, reason in ((anonymous, "user name is empty"), (ghost, "user name not found")):
                outcomes = [client.outcome(*call) for call in calls]
                assert all(isinstance(each, Outcome) for each in outcomes) and reason in outcomes[0].text, outcomes
        assert first.ctl("lease", "list").stdout.split()[1] == "1" and shop.lease(lease)["ttl"] > 0


def test_leaked_watchers_behind_a_proxy_do_not_use_up_another_users_memory(hosts):
    _, proxy = tenants.shared_proxy(hosts, f"client-memory-bytes: {32 << 20}")
    shop, batch = (tenants.logged_in(proxy.endpoint, user) for user in ("shop", "batch"))
    with shop, batch:
        # Enough streams to reach every connection that the proxy has to the member.
        for leak in [WatchStream(batch) for _ in range(16)]:
            for number in range(2000):
                if "canceled" in leak.create(b"/batch/%d/%d" % (id(leak), number) + bytes(30_000)):
                    break
        for stream in [WatchStream(shop) for _ in range(4)]:
            assert "canceled" not in stream.create(b"/shop/%d" % id(stream) + bytes(30_000))


@pytest.mark.parametrize("runs_etcd", [False, True])
def test_du_accounts_for_history_and_leases(daemons, reference, runs_etcd):
    member = daemons(etcd(reference) if runs_etcd else quorate(), "member").start()
    member.client.grant(600)
    member.client.put(b"/live/k", bytes(1000))
    revisions = [member.client.put(b"/busy/k", bytes(9993))["header"]["revision"] for _ in range(50)]
    member.client.compact(revisions[10])

    def du(*words):
        lines = run("ctl", "--endpoints", member.endpoint, "du", "-w", "json", *words).stdout.splitlines()
        return {row["path"]: row for row in map(json.loads, lines)}

    assert du("--history")["/busy/"] == {"path": "/busy/", "bytes": 400_000, "keys": 40}
    assert du("--history", "/live/")["/live/"]["bytes"] == 1007
    member.client.commit_page_file()
    total = du()[""]
    assert total["leases"] == 1 and total["history_bytes"] > 390_000
