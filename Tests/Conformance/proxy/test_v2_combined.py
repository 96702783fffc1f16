"""The v2 API together with restores, roles, limits and compaction."""

import concurrent.futures
import contextlib
import shutil

import pytest

from harness import releases, web
from harness.client import operation, put_request
from harness.daemon import etcd, poll, quorate
from harness.deployment import binary_under_test, run
from harness.trio import enable_root
from harness.v2 import Keys, ctl, stored

FILES = {f"/job/{name}": "1" for name in ["a", *(f"-{number}" for number in range(70))]}


@pytest.fixture
def serve(daemons, proxies, reference):
    """Starts a member and proxies, and returns them in that order."""

    def start(*flags, software="quorate", count=1):
        release = {"3.4": releases.exact("3.4.23"), "3.5": reference}.get(software)
        member = daemons(quorate() if software == "quorate" else etcd(release), "member", flags=["--bcrypt-cost", "4", *flags])
        member.start()
        return member, *(
            proxies([member.endpoint], "--v2-prefix", "/v2", mode="http", folder=f"p{n}").start() for n in range(count)
        )

    return start


def expire(member, keys, directory):
    """No request follows, so the directory's keys are still stored."""
    before = set(member.client.leases())
    keys.put(directory, ttl=9000, prevExist=True)
    (lease,) = set(member.client.leases()) - before
    assert ctl(member, "lease", "revoke", f"{lease:x}").returncode == 0


def add_user(member, name, *grants):
    for words in (f"user add {name}:pw", f"role add {name}", f"user grant-role {name} {name}"):
        assert ctl(member, *words.split()).returncode == 0
    for grant in grants:
        assert ctl(member, "role", "grant-permission", name, *grant.replace("*", " --prefix").split()).returncode == 0


@pytest.mark.parametrize("tool", ["revert", "restore", "import"])
def test_keys_of_a_directory_with_a_ttl_stay_restored(serve, tmp_path, tool):
    member, proxy = serve()
    keys, backup = Keys(proxy.port), [binary_under_test(), "backup"]
    keys.put("/job", dir=True, ttl=9000)
    revision = max(keys.put(key, value=value).index for key, value in FILES.items())
    export = ctl(member, "export", "/v2/").stdout
    assert run(*backup, "create", "--endpoints", member.endpoint, "--to", tmp_path / "backups").returncode == 0

    def restore(prefix):
        if tool == "restore":
            source = ["--endpoints", member.endpoint, "--from", tmp_path / "backups"]
            return run(*backup, "restore", "latest", *source, "--prefix", prefix, "--into-cluster", "--only-missing")
        return ctl(member, tool, prefix, *[f"--rev={revision}"] * (tool == "revert"), stdin=export)

    keys.send("DELETE", "/job", recursive=True)
    done = restore("/v2/job/")
    assert done.returncode == 0 and keys.contents() == {"/job": None} | FILES, done
    assert 'without their TTL: "/v2/job/"' in done.stderr and "expiration" not in keys.get("/job").body["node"]

    keys.send("DELETE", "/job/a")
    if tool != "import":
        keys.put("/job/later")
    expire(member, keys, "/job")
    done = restore("/v2/job/a")
    assert done.returncode == 1 and "has expired" in done.stderr and "/v2/job/a" not in stored(member), done
    assert restore("/v2/job/").returncode == 0 and keys.contents("/job") == FILES


def test_a_revert_revives_neither_a_lock_nor_an_expired_directory(serve):
    member, proxy = serve()
    keys = Keys(proxy.port)
    keys.put("/lock", dir=True, ttl=9000)
    keys.put("/old/a", value="1")
    expire(member, keys, "/old")
    member.client.put(b"/v3/", b"ttl")
    revision = member.client.revision()
    member.client.delete(b"/", b"0")
    done = ctl(member, "revert", "/", f"--rev={revision}")
    assert done.stdout.startswith("1 added") and 'are skipped: "/v2/old/"' in done.stderr, done
    assert stored(member, "/") == {"/v3/": "ttl"}


def test_a_revert_does_not_let_a_file_hide_a_directory(serve):
    member, proxy = serve()
    keys = Keys(proxy.port)
    revision = max(keys.put(key).index for key in ("/a/x", "/b", "/c/x"))
    member.client.delete(b"/", b"0")
    for key, ttl in {"/a": "", "/b/x": 9000, "/c": 9000}.items():
        last = keys.put(key, ttl=ttl).index
    for prefix in ("/v2/a/", "/v2/a/x", "/v2/b", "/v2/c"):
        done = ctl(member, "revert", prefix, f"--rev={revision}")
        assert done.returncode == 1 and f'"{prefix[:5]}" would be both' in done.stderr and member.client.revision() == last, done
    assert ctl(member, "revert", "/v2/a", f"--rev={revision}").returncode == 0 and keys.contents("/a") == {"/a/x": ""}
    done = ctl(member, "import", "--dry-run", stdin=ctl(member, "export", f"--rev={revision}").stdout)
    assert 'of the same name: "/v2/b", "/v2/c"\n' in done.stderr, done


def test_v3_keys_that_differ_by_a_slash_are_reverted(serve):
    (member,) = serve(count=0)
    member.client.put(b"/a/", b"old")
    revision = member.client.revision()
    member.client.delete(b"/a/")
    member.client.put(b"/a", b"new")
    done = ctl(member, "revert", "/a/", f"--rev={revision}")
    assert stored(member, "/") == {"/a": "new", "/a/": "old"}, done


@pytest.mark.parametrize("length", [1, 40, 1000])
def test_the_deepest_keys_can_be_deleted_over_the_write_limit(serve, length):
    member, proxy = serve("--limits={default: {written-bytes-per-second: 100}}")
    names = [f"/{'x' * length}{'/d' * 30}/{number}" for number in range(20)]
    member.client.txn([], [operation(put=put_request(f"/v2{name}".encode(), b"")) for name in names])
    assert {Keys(proxy.port).send("DELETE", name).status for name in names} == {200}


def test_a_revert_or_import_keeps_the_order_of_an_imported_queue(serve):
    member, proxy = serve()
    keys = Keys(proxy.port)
    member.client.put(b"/v2/q//order", b"00000000000000900000")
    revision = keys.send("POST", "/q").index
    export = ctl(member, "export").stdout
    first, holder = (keys.send("POST", "/q", ttl=9000).body["node"]["key"] for _ in range(2))
    keys.send("DELETE", first)
    assert ctl(member, "revert", "/v2/", f"--rev={revision}").returncode == 0
    assert ctl(member, "import", stdin=export).returncode == 0
    assert keys.send("POST", "/q").body["node"]["key"] > holder


def test_a_wait_for_an_in_order_key_gets_its_state_after_a_compaction(serve):
    member, proxy = serve()
    keys = Keys(proxy.port)
    taken = keys.send("POST", "/lock", value="a", ttl=9000)
    key = taken.body["node"]["key"]
    for method, action in (("PUT", "set"), ("DELETE", "delete")):
        index = keys.send(method, key, ttl=9000, refresh=True).index
        member.client.compact(index)
        event = keys.get(key, wait=True, waitIndex=taken.index + 1).body
        assert (event["action"], event["node"]["modifiedIndex"]) == (action, index)


@pytest.mark.variation(but="quorate")
@pytest.mark.parametrize("software", ["quorate", "3.4"])
def test_waits_learn_of_a_revert(serve, software):
    member, proxy = serve(software=software)
    keys, names = Keys(proxy.port), ["/d/a", "/d/a-b", "/d/c"]
    good = max(keys.put(name, value="1", prevExist=False).index for name in names)
    mistake = keys.send("DELETE", "/d", recursive=True).index
    with (
        contextlib.closing(keys.wait("/d", recursive=True)) as single,
        contextlib.closing(keys.wait("/d", recursive=True, stream=True)) as stream,
    ):
        assert ctl(member, "revert", "/v2/d/", f"--rev={good}").returncode == 0
        assert single.next()["node"]["modifiedIndex"] == mistake
        poll(lambda: keys.get("/d", wait=True, recursive=True, waitIndex=mistake + 1).code == 401, "error 401")
        assert keys.get("/d/c", wait=True, waitIndex=mistake + 1).body["node"]["modifiedIndex"] == mistake + 1
        index = keys.get("/d").index
        keys.put("/d/new")
        assert keys.get("/d", wait=True, recursive=True, waitIndex=index + 1).body["node"]["key"] == "/d/new"
        assert [stream.next()["node"]["key"] for _ in range(4)] == [*names, "/d/new"]


def test_a_wait_learns_of_a_restore_unless_its_file_is_unchanged(serve, tmp_path):
    member, proxy = serve()
    keys = Keys(proxy.port)
    lock = keys.put("/lock", value="1").index
    keys.put("/primary", value="db1")
    assert ctl(member, "snapshot", "save", tmp_path / "saved.db").returncode == 0
    known = keys.put("/primary", value="db2").index
    member.kill()
    shutil.rmtree(member.data_dir)
    done = run(
        binary_under_test(), "snapshot", "restore", tmp_path / "saved.db", "--bump-revision=1000", "--mark-compacted",
        f"--name={member.name}", f"--data-dir={member.data_dir}", f"--initial-cluster={member.name}={member.peer_url}",
        f"--initial-advertise-peer-urls={member.peer_url}",
    )  # fmt: skip
    assert done.returncode == 0, done
    member.start()
    poll(lambda: keys.get("/lock", quorum=True).status == 200, "the member is back")
    with contextlib.closing(keys.wait("/primary", waitIndex=known + 1)) as wait:
        assert wait.response.status == 400 and wait.next()["errorCode"] == 401
    keys.send("DELETE", "/lock")
    assert keys.get("/lock", wait=True, waitIndex=lock + 1).body["action"] == "delete"


@pytest.mark.variation(but="quorate")
@pytest.mark.parametrize("software", ["quorate", "3.4", "3.5"])
def test_each_kind_of_role_can_hold_a_lock(serve, software):
    member, proxy = serve(software=software)
    roles = {
        "/a/b/lock": ["readwrite /v2/a/b/*", "read /v2/*"],
        "/c/lock": ["readwrite /v2/c/lock"],
        "/d/lock": ["readwrite /v2/d/lock", "read /v2/*"],
        "/e/lock": ["readwrite /v2/e/lock", "readwrite /v2/e/lock/*"],
        "/f": ["readwrite /v2/f"],
        "/g": ["readwrite /v2/g*"],
    }
    for key, grants in roles.items():
        add_user(member, key[1], *grants)
    enable_root(member.client)
    for key in roles:
        keys = Keys(proxy.port, f"{key[1]}:pw")
        with contextlib.closing(keys.wait(key)) as wait:
            keys.put(key, value="1", ttl=9000, prevExist=False)
            assert wait.next()["node"]["value"] == "1", key
        assert keys.send("PUT", key, value="2", prevExist=False).code == 105, key
        renewed = keys.put(key, value="1", ttl=5000, prevValue="1")
        assert renewed.body["action"] == "compareAndSwap" and 4000 < keys.get(key).body["node"]["ttl"] <= 5000, key
        assert keys.send("DELETE", key, prevValue="1").status == 200, key
        assert "value" not in keys.get(key, wait=True, waitIndex=renewed.index + 1).body["node"], key
        assert [keys.send(method, "/other/x").code for method in ("PUT", "POST")] == [110, 110], key


@pytest.mark.parametrize("limit", ["bytes: 600", "keys: 9"])
def test_locks_work_in_a_full_prefix(serve, limit):
    member, proxy = serve(f"--limits={{prefixes: {{/v2/app/: {{{limit}}}}}}}")
    keys = Keys(proxy.port)
    created = keys.put("/app/leader", value="a", ttl=9000).index
    keys.put("/app/plain", value="a")
    # A lock as release 0.5.0 stores it, without padding.
    lease = f"--lease={member.client.grant(9000):x}"
    attributes = r'"{\"action\":\"set\",\"ttl\":300,\"expiration\":4000000000000}"'
    assert (
        "SUCCESS" in ctl(member, "txn", stdin=f"\nput {lease} /v2/app/old// {attributes}\nput {lease} /v2/app/old a\n\n\n").stdout
    )
    assert any(keys.send("PUT", f"/app/{number}").code == 300 for number in range(100))
    for key in ("/app/leader", "/app/old"):
        renewed = keys.put(key, value="a", ttl=9000, prevValue="a").index
        keys.put(key, ttl=5000, refresh=True, prevExist=True)
        assert 4000 < keys.get(key).body["node"]["ttl"] <= 5000
        keys.put(key, value="b", ttl=9000, prevValue="a")
        assert keys.get(key, wait=True, waitIndex=renewed + 1).body["node"]["value"] == "b"
    assert keys.get("/app/leader").body["node"]["createdIndex"] == created
    keys.put("/app/plain", value="b", prevValue="a")
    assert keys.send("PUT", "/app/new", value="v" * 700, ttl=9000).code == 300
    assert [keys.send("DELETE", f"/app/{name}", prevValue="b").status for name in ("plain", "leader", "old")] == [200] * 3
    poll(lambda: not member.client.leases(), "no lease is left")


@pytest.mark.variation(but="quorate")
@pytest.mark.parametrize("software", ["quorate", "3.4", "3.5"])
def test_concurrent_appends_take_about_one_entry_each(serve, software):
    member, *fronts = serve(software=software, count=6)
    with concurrent.futures.ThreadPoolExecutor(60) as pool:
        nodes = list(pool.map(lambda n: Keys(fronts[n % 6].port).send("POST", "/q", value=n).body["node"], range(180)))
    assert sorted(nodes, key=lambda node: node["createdIndex"]) == Keys(fronts[0].port).get("/q").body["node"]["nodes"]
    assert web.metrics(member.client_port)["etcd_server_proposals_committed_total"][2][""] < 2 * len(nodes)


@pytest.mark.parametrize(
    ("software", "flags", "warning"),
    [
        ("quorate", [], "automatic compaction is off"),
        ("3.4", [], "has never been compacted"),
        ("quorate", ["--nospace-auto-compact"], None),
        ("quorate", ["--auto-compaction-retention=1h"], None),
    ],
)
def test_a_cluster_without_compaction_gets_a_warning(serve, software, flags, warning):
    member, proxy = serve(*flags, software=software)
    done = ctl(member, "import", "--v2-prefix", "/v2", stdin='{"action":"get","node":{"key":"/a","value":"1"}}')
    assert done.returncode == 0, done
    if warning:
        assert warning in done.stderr
        poll(lambda: warning in proxy.log_tail(), "the proxy warns")
    else:
        assert "auto-compaction" not in done.stderr + proxy.log_tail()
