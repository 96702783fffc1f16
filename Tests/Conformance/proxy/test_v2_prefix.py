"""`--v2-prefix` with several proxies, failures, users and limits, and the import of a v2 store."""

import concurrent.futures
import contextlib
import http.client
import json
import pathlib
import re
import shutil
import signal

import pytest

from harness import releases, web
from harness.daemon import etcd, poll, quorate
from harness.deployment import binary_under_test, run
from harness.pki import Authority
from harness.timing import AS_SHIPPED, DEADLINE
from harness.trio import Trio, enable_root
from harness.v2 import Keys, ctl, stored, without_times


@pytest.fixture
def member(daemons):
    return daemons(quorate(), "member", flags=["--bcrypt-cost", "4"]).start()


@pytest.fixture
def start(proxies):
    made = []

    def make(endpoints, *flags):
        made.append(proxies(endpoints, "--v2-prefix", "/v2", *flags, mode="http", folder=f"proxy{len(made)}"))
        made[-1].start_without_waiting()
        return made[-1].wait_for_all(len(endpoints))

    return make


@pytest.fixture
def keys(member, start):
    return Keys(start([member.endpoint]).port)


def test_the_stored_format(member, keys):
    keys.put("/app/plain", value="1")
    keys.put("/app/gone", value="2")
    keys.send("DELETE", "/app/gone", prevValue="2")
    keys.put("/app/swapped", value="3")
    keys.put("/app/swapped", value="4", prevValue="3")
    keys.send("POST", "/app", value="5")
    keys.put("/job", dir=True, ttl=600)
    found = stored(member)
    job = json.loads(found.pop("/v2/job//"))
    assert job == {"action": "set", "ttl": 600, "expiration": job["expiration"]}
    assert found == {
        "/v2/app/": "", "/v2/app//deleted": "compareAndDelete", "/v2/app//order": "00000000000000000007", "/v2/app/plain": "1",
        "/v2/app/00000000000000000007": "5", "/v2/app/00000000000000000007//": '{"action":"create"}', "/v2/app/swapped": "4",
        "/v2/app/swapped//": '{"action":"compareAndSwap","createdIndex":5}', "/v2/job/": "ttl",
    }  # fmt: skip


def test_keys_of_v3_clients(member, keys):
    keys.put("/a", value="1", ttl=600)
    with contextlib.closing(keys.wait("/", recursive=True, stream=True)) as wait:
        for key in (b"/v2/x//y", b"/v2/x/../y", b"/v2" + b"/deep" * 5000, b"/v2x", b"/v2/a", b"/v2/b/c/d"):
            member.client.put(key, b"2")
        assert keys.contents() == {"/a": "2", "/b": None, "/b/c": None, "/b/c/d": "2"}
        assert "ttl" not in keys.get("/a").body["node"] and keys.get("/b/c").body["node"]["dir"]
        member.client.delete(b"/v2/b/c/d")
        events = [wait.next() for _ in range(3)]
    assert [(each["action"], each["node"]["key"]) for each in events] == [("set", "/a"), ("set", "/b/c/d"), ("delete", "/b/c/d")]


def test_nothing_accumulates(member, keys):
    for _ in range(20):
        keys.put("/leader", value="a", ttl=9000)
        assert keys.send("PUT", "/leader", value="b", ttl=9000, prevExist=False).code == 105
    poll(lambda: len(member.client.leases()) == 1, "replaced leases are revoked")
    keys.put("/jobs/old/state", value="1")
    keys.put("/jobs/old", ttl=1, prevExist=True)
    poll(lambda: "/v2/jobs/old//" not in stored(member), "the directory expires")
    keys.put("/jobs/new", dir=True, ttl=9000)
    poll(lambda: not stored(member, "/v2/jobs/old/"), "its keys are deleted")


def test_concurrent_writers_of_two_proxies(member, start):
    both = [Keys(start([member.endpoint]).port) for _ in range(2)]
    both[0].put("/counter", value=0)

    def work(number):
        keys, names = both[number % 2], []
        for _ in range(10):
            names.append(keys.send("POST", "/queue", value=number).body["node"])
            keys.put("/hot", value=number)
            node = keys.get("/counter").body["node"]
            names[-1]["counted"] = (
                keys.send("PUT", "/counter", value=int(node["value"]) + 1, prevIndex=node["modifiedIndex"]).status == 200
            )
        return names

    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        nodes = [node for names in pool.map(work, range(16)) for node in names]
    assert [node["key"] for node in sorted(nodes, key=lambda node: node["createdIndex"])] == list(both[1].contents("/queue"))
    assert both[1].get("/counter").body["node"]["value"] == str(sum(node["counted"] for node in nodes))


def test_a_wait_survives_each_member(daemons, start):
    trio = Trio(daemons, quorate(), timing=AS_SHIPPED)
    keys = Keys(start(trio.urls).port)
    with contextlib.closing(keys.wait("/a", recursive=True, stream=True)) as wait:
        for number, member in enumerate(trio.members):
            member.kill()
            poll(
                lambda key=f"/a/{number}": keys.send("PUT", key, value="1", prevExist=False).status in (201, 412),
                "a write succeeds",
            )
            assert wait.next()["node"]["key"] == f"/a/{number}"
            member.start()
        for member in trio.members[:2]:
            member.kill()
        # As with etcd, only reads without `quorum` work without a leader.
        poll(lambda: keys.get("/a/0").status == 200, "a read succeeds")
        assert keys.get("/a/0", quorum=True).code == 300
        trio.members[0].start()
        poll(lambda: keys.send("PUT", "/a/last", value="1", prevExist=False).status in (201, 412), "a write succeeds")
        assert wait.next()["node"]["key"] == "/a/last"


def test_compacted_history(member, keys):
    lock = keys.put("/lock", value="1").index
    first = keys.put("/a", value="1").index
    for _ in range(3):
        last = keys.put("/a", value="2").index
    member.client.compact(last)
    cleared = keys.get("/a", wait=True, waitIndex=first)
    assert (cleared.status, cleared.code, cleared.index) == (400, 401, last)
    assert cleared.body["cause"] == f"the requested history has been cleared [{last + 1}/{first}]"
    # python-etcd waits for a lock from its holder's index, however old that is.
    with (
        contextlib.closing(keys.wait("/lock", waitIndex=lock + 1)) as held,
        contextlib.closing(keys.wait("/a", waitIndex=last + 1)) as new,
    ):
        keys.send("DELETE", "/lock")
        keys.put("/a", value="3")
        assert (held.next()["action"], new.next()["prevNode"]["value"]) == ("delete", "2")


def test_a_wait_ends_when_the_revision_goes_back(member, keys):
    for _ in range(5):
        keys.put("/a", value="1")
    with contextlib.closing(keys.wait("/a")) as wait:
        member.kill()
        shutil.rmtree(member.data_dir)
        member.start()
        with pytest.raises((http.client.IncompleteRead, ConnectionError)):
            wait.response.read()


def test_waits_end_with_their_client_or_proxy(member, start):
    proxy = start([member.endpoint])
    waits = [Keys(proxy.port).wait("/a/b/c") for _ in range(300)]
    for wait in waits[1:]:
        wait.close()
    poll(lambda: sum(proxy.in_flight().values()) == 1, "the watches end")
    proxy.process.send_signal(signal.SIGTERM)
    with pytest.raises((http.client.IncompleteRead, ConnectionError)):
        waits[0].response.read()
    assert proxy.process.wait(DEADLINE) == 0


@pytest.mark.variation(but="quorate")
@pytest.mark.parametrize("software", ["quorate", "etcd"])
def test_users_and_roles(daemons, reference, start, tmp_path, software):
    member = daemons(quorate() if software == "quorate" else etcd(reference), "member", flags=["--bcrypt-cost", "4"]).start()
    (tmp_path / "password").write_text("pw")
    port = start([member.endpoint], "--user", "root", "--password-file", tmp_path / "password").port
    app, root = Keys(port, "app:se:cret"), Keys(port, "root:pw")
    app.put("/other", value="1")
    for words in ("user add app --new-user-password se:cret", "role add app", "user grant-role app app"):
        assert ctl(member, *words.split()).returncode == 0
    ctl(member, "role", "grant-permission", "app", "--prefix", "readwrite", "/v2/service/app/")
    enable_root(member.client)
    for keys in (Keys(port), Keys(port, "app:wrong"), Keys(port, "nobody:"), app):
        for answer in (
            keys.get("/other"),
            keys.get("/"),
            keys.get("/other", wait=True),
            keys.send("PUT", "/service/x", value="1", ttl=60),
        ):
            assert (answer.status, answer.code) == (401, 110)
    with contextlib.closing(app.wait("/service/app", recursive=True, stream=True)) as wait:
        app.put("/service/app/members/a", value="1", ttl=600)
        assert wait.next()["action"] == "set"
        assert app.contents("/service/app") == {"/service/app/members": None, "/service/app/members/a": "1"}
        assert root.get("/service").body["node"]["createdIndex"] == 1
        assert root.contents("/service")["/service/app/members/a"] == "1"
        # The member forgets its tokens.
        member.stop()
        member.spawn()
        poll(lambda: app.get("/service/app").status == 200, "the member is back")
        assert app.send("DELETE", "/service/app/members/a", prevValue="1").status == 200
        assert wait.next()["action"] == "compareAndDelete"
    assert ctl(member, "--user", "root:pw", "user", "passwd", "app", "--interactive=false", stdin="new\n").returncode == 0
    assert (app.get("/service/app").code, Keys(port, "app:new").get("/service/app").status) == (110, 200)


def test_the_proxys_certificate_is_no_login(daemons, start, tmp_path):
    authority = Authority(tmp_path / "pki")
    server, root = authority.issue("server"), authority.issue("root")
    serving = [
        "--client-cert-auth",
        f"--trusted-ca-file={authority.certificate}",
        f"--cert-file={server.certificate}",
        f"--key-file={server.key}",
    ]
    member = daemons(quorate(), "member", flags=[*serving, "--bcrypt-cost", "4"])
    member.client_scheme = "https"
    showing = ["--cacert", authority.certificate, "--cert", root.certificate, "--key", root.key]
    proxy = start([member.spawn().client_url], *showing, "--allow-shared-identity")
    Keys(proxy.port).put("/a", value="1")
    assert Keys(proxy.port, "root:wrong").get("/a").status == 200
    for words in ("user add root:pw", "auth enable", "get /v2/a"):
        assert run(binary_under_test(), "ctl", "--endpoints", proxy.url, *words.split()).returncode == 0
    assert [Keys(proxy.port, user).get("/a").status for user in (None, "root:wrong", "root:pw")] == [401, 401, 200]


def test_readonly_and_namespace(member, start):
    Keys(start([member.endpoint], "--namespace", "/team").port).put("/a", value="1")
    assert stored(member, "/") == {"/team/v2/a": "1"}
    reader = Keys(start([member.endpoint], "--namespace", "/team", "--readonly").port)
    assert [reader.send(method, "/a").status for method in ("PUT", "POST", "DELETE", "GET")] == [501, 501, 501, 200]
    assert Keys(start([member.endpoint]).port).contents() == {}


def test_limits(member, start):
    keys = Keys(start([member.endpoint], "--client-memory-bytes", 64 << 20).port)
    deepest = "/d" * 32
    keys.put(deepest, value="1", ttl=600)
    with contextlib.closing(keys.wait(deepest)) as wait:
        assert keys.send("DELETE", deepest).status == 200 and wait.next()["action"] == "delete"
    for answer, cause in [
        (keys.send("PUT", deepest + "/d"), "more than 32 levels"), (keys.send("POST", deepest), "more than 32 levels"),
        (keys.get("/" + "k" * 5000), "longer than 4096"), (keys.send("PUT", "/a", ttl=10**10), "above 9000000000"),
        (keys.send("PUT", "/a", value="v" * 1_700_000), "too large"),
        (keys.send("PUT", "/a", value="v" * 3_000_000), "larger than max"),
        (keys.send("PUT", "/_etcd/registry/token/_config/size", value=3), "--initial-cluster"),
    ]:  # fmt: skip
        assert answer.status == 400 and cause in answer.body["cause"], answer
    for number in range(40):
        keys.put(f"/top/large/{number}", value="v" * 1_000_000)
    for number in range(300):
        keys.put(f"/top/small/{number % 100}/{number}", value="1")
    assert "memory limit" in keys.get("/top", recursive=True).body["cause"]
    assert [node["key"] for node in keys.get("/top").body["node"]["nodes"]] == ["/top/large", "/top/small"]
    assert (len(keys.get("/top/small").body["node"]["nodes"]), len(keys.contents("/top/small"))) == (100, 400)


@pytest.mark.variation
@pytest.mark.exclusive
def test_many_waits_for_a_large_value_stay_within_the_budget(member, start):
    proxy = start([member.endpoint], "--client-memory-bytes", 32 << 20)
    keys = Keys(proxy.port)
    keys.put("/large", value="a" * 1_000_000)
    waits = [keys.wait("/large") for _ in range(200)]
    keys.put("/large", value="b" * 1_000_000)
    with concurrent.futures.ThreadPoolExecutor(len(waits)) as pool:
        assert set(pool.map(lambda wait: wait.next()["node"]["value"][0], waits)) == {"b"}
    status = pathlib.Path(f"/proc/{proxy.process.pid}/status").read_text()
    assert int(re.search(r"VmHWM:\s*(\d+)", status)[1]) < 150 << 10


def test_locks_can_be_released_without_space(daemons, start):
    member = daemons(quorate(), "member", flags=["--quota-backend-bytes", "3000000"]).start()
    keys = Keys(start([member.endpoint]).port)
    keys.put("/lock", value="a", ttl=9000)
    poll(lambda: keys.send("PUT", "/large", value="v" * 300_000).code == 300, "the quota is reached")
    poll(lambda: "NOSPACE" in ctl(member, "alarm", "list").stdout, "the alarm is raised")
    assert keys.send("DELETE", "/lock", prevValue="a").body["action"] == "compareAndDelete"
    assert keys.get("/lock").code == 100


def test_a_read_without_quorum_does_not_wait_for_an_election(daemons, start):
    trio = Trio(daemons, quorate())
    keys = Keys(start(trio.urls).port)
    keys.put("/a", value="1")
    for member in trio.members[:2]:
        member.kill()
    assert keys.get("/a").body["node"]["value"] == "1"


def test_scripts_find_the_index_header(keys):
    assert b"\r\nX-Etcd-Index: 1\r\n" in web.raw(keys.port, b"GET /v2/keys/ HTTP/1.0\r\n\r\n", half_close=False)
    done = run("curl", "-si", "--http2-prior-knowledge", f"http://127.0.0.1:{keys.port}/v2/keys/")
    assert "x-etcd-index: 1" in done.stdout, done


def test_clients_are_led_to_the_proxy(member, start):
    assert "--v2-prefix" in web.request(member.client_port, "/v2/keys/a").text
    own = start([member.endpoint])
    assert web.request(own.port, "/v2/machines", host="localhost").text == f"http://localhost:{own.port}"
    advertised = Keys(start([member.endpoint], "--advertise-client-url", "192.0.2.1:23790").port)
    (listed,) = advertised.raw("GET", "/v2/members").body["members"]
    assert listed["clientURLs"] == ["http://192.0.2.1:23790"]
    assert advertised.raw("GET", "/v2/stats/self").body["leaderInfo"]["leader"] == listed["id"]
    assert int(advertised.get("/").headers["x-etcd-cluster-id"], 16) == member.client.status()["header"]["cluster_id"]


def test_import(daemons, member, keys):
    release = releases.exact("3.4.23") or pytest.skip("no etcd 3.4.23")
    old = Keys(daemons(etcd(release), "old", flags=["--enable-v2"]).start().client_port)
    old.put("/job", dir=True, ttl=5000)
    old.put("/empty", dir=True)
    for key, fields in {"/job/a": {"ttl": 9000}, "/job/sub/b": {}, "/_locks/c": {}, "/queue/00000000000000900000": {}}.items():
        old.put(key, value='ü "\n', **fields)
    listing, hidden = (old.get(key, recursive=True).body for key in ("/", "/_locks"))

    for text, error in [
        (json.dumps(listing)[:-9], "cannot read the v2 store"), (json.dumps(old.get("/none").body), "Key not found"),
        (json.dumps(listing).replace('"ttl": ', '"ttl": 0.5, "was": '), '/job: "ttl"'),
    ]:  # fmt: skip
        done = ctl(member, "import", "--v2-prefix", "/v2", stdin=text)
        assert done.returncode == 3 and error in done.stderr, done
    assert "needs --v2-prefix" in ctl(member, "import", stdin=json.dumps(listing)).stderr
    assert "/job/sub/b\n" in ctl(member, "import", "--v2-prefix", "/v2", "--dry-run", stdin=json.dumps(listing, indent=2)).stdout
    assert stored(member, "/") == {}

    for _ in range(2):
        done = ctl(member, "import", "--v2-prefix", "/v2/", stdin=f"{json.dumps(listing)}\n{json.dumps(hidden)}\n")
        assert done.stdout == "imported 4 keys and 5 directories, 2 of them with a TTL\n", done
        for key, expected in (("/", listing), ("/_locks", hidden)):
            assert without_times(keys.get(key, recursive=True).body, indexes=False) == without_times(expected, indexes=False)
    assert keys.send("POST", "/queue", value="new").body["node"]["key"] == "/queue/00000000000000900001"


def test_import_of_many_keys_and_of_unusual_ones(member, keys):
    def listing(*nodes):
        return json.dumps({"action": "get", "node": {"dir": True, "nodes": nodes}})

    many = [{"key": f"/{d}", "dir": True, "nodes": [{"key": f"/{d}/{k}", "value": "1"} for k in range(9)]} for d in range(200)]
    assert ctl(member, "import", "--v2-prefix", "/v2", stdin=listing(*many)).returncode == 0
    assert len(keys.contents()) == 2000 and member.client.revision() < 50
    assert "/7: Not a file" in ctl(member, "import", "--v2-prefix", "/v2", stdin=listing({"key": "/7", "value": "1"})).stderr
    assert "no v2 key begins with /x" in ctl(member, "import", "/x", "--v2-prefix", "/v2", stdin=listing(*many)).stderr
    unusual = listing({"key": "/big", "value": "v" * 2_000_000}, {"key": "/binary", "value": "\ufffd"})
    warnings = ctl(member, "import", "--v2-prefix", "/v2", "--dry-run", stdin=unusual).stderr
    assert "--max-request-bytes" in warnings and "/binary contains U+FFFD" in warnings
    expired = {"key": "/old", "dir": True, "expiration": "2020-01-01T00:00:00Z", "nodes": [{"key": "/old/lock", "value": "1"}]}
    done = ctl(member, "import", "--v2-prefix", "/v2", "--dry-run", stdin=listing(expired, {"key": "/k\ufffd", "dir": True}))
    assert "/old" not in done.stdout and "the name /k%EF%BF%BD contains U+FFFD" in done.stderr, done
