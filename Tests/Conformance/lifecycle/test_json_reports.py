"""`-w json` of Quorate's own commands: typed fields, and `changed` only if something has changed."""

import datetime
import json
import subprocess

import pytest

from harness.daemon import clean_environment, poll, quorate
from harness.hosts import Hosts, run
from harness.reports import report
from harness.timing import DEADLINE


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    with Hosts(tmp_path_factory.mktemp("hosts")) as hosts:
        yield hosts.first()


def changes(runner, *words):
    """Of a dry run and a real run, and then of both again."""
    return [report(runner, *words, *flags)["changed"] for flags in (["--dry-run"], []) * 2]


def put(host, key, value):
    return json.loads(host.ctl("put", key, value, "-w", "json").stdout)["header"]


def test_failures_are_objects_too(host, tmp_path):
    assert "unknown flag" in report(host, "leave", "--nonsense", code=2)["error"]
    assert "no readable member.yaml" in report(run, "status", "--dir", tmp_path, code=2)["error"]
    assert "no backups" in report(run, "backup", "list", "--from", tmp_path, code=1)["error"]
    failed = report(host.init, code=1)
    assert failed["error"] and failed["changed"] is False
    assert "expected text or json" in host("cert", "list", "-w", "table", code=2).stderr
    assert host("status", "-w", "simple", env={"ETCDCTL_WRITE_OUT": "json"}).stdout.startswith("healthy")


def test_reports(host):
    header = put(host, "k", "v")
    status = report(host, "status")
    (member,) = status["daemons"]
    assert status["healthy"] is True and "changed" not in status
    assert member.items() >= {"role": "member", "state": "healthy", "is_leader": True, "revision": header["revision"]}.items()
    assert report(host.ctl, "wait", "--healthy")["ready"] is True
    version = report(run, "version")
    lines = run("version").stdout.splitlines()
    assert f"etcd Version: {version['etcd_version']}" in lines and f"Quorate Version: {version['version']}" in lines
    moved = report(host, "move", "--address", host.address)
    assert (moved["changed"], int(moved["member_id"], 16)) == (False, header["member_id"])
    assert report(host, "recover", "--cancel")["changed"] is False


def test_certificates(host, tmp_path):
    issued = report(host, "cert", "issue", "--client", "app", "--out", tmp_path)
    assert issued["changed"] and sorted(issued["files"]) == sorted(map(str, tmp_path.iterdir()))
    assert datetime.datetime.fromisoformat(issued["expires"]) > datetime.datetime.now(datetime.UTC)
    with host.connect(tmp_path) as client:
        client.get(b"k")
        assert report(host, "cert", "list")["connected"] == [{"kind": "client", "name": "app", "connected_to": ["node1"]}]
    assert changes(host, "cert", "revoke", "app", "--yes") == [True, True, False, False]
    assert report(host, "cert", "list")["revoked"] == ["app"]
    for flags in ([], ["--finish"]):
        assert changes(host, "cert", "rotate-ca", "--yes", *flags) == [True, True, False, False]


def test_keys(host):
    revision = put(host, "/keys/a", "1")["revision"]
    with host.connect() as client:
        client.put(b"/keys/a", b"\xff")
    differences = report(host.ctl, "diff", f"/keys/@{revision}", "/keys/", "--values", code=1)["differences"]
    assert differences == [{"change": "modified", "key": "/keys/a", "old": "1", "new64": "/w=="}]
    assert changes(host.ctl, "revert", "/keys/", "--rev", revision) == [True, True, False, False]
    assert report(host.ctl, "tree", "/keys/")["paths"] == ["/keys/a"]
    *ctl, _ = host.ctl("version").args

    def load(*words, code):
        line = '{"key": "/keys/b", "value": "2"}'
        return subprocess.run(
            [*ctl, *words], input=line, capture_output=True, text=True, timeout=DEADLINE, env=clean_environment(), check=code == 0
        )

    assert changes(load, "import") == [True, True, False, False]


def test_backups(host, tmp_path):
    old = report(host.backup, "create")["backup"]
    header = put(host, "/saved/a", "1")
    made = report(host.backup, "create")
    new = made["backup"]
    assert made["changed"] and (new["revision"], int(new["cluster_id"], 16)) == (header["revision"], header["cluster_id"])
    assert [each["id"] for each in report(host.backup, "list")["backups"]] == [old["id"], new["id"]]
    listing = ("backup", "list", "--from", host.folder / "backup")
    assert run(*listing, env={"ETCDCTL_WRITE_OUT": "table"}).stdout.startswith(old["id"])
    assert run(*listing, env={"ETCDCTL_WRITE_OUT": "json"}).stdout.startswith(old["id"])
    assert report(host.backup, "verify")["contents_verified"] is True
    assert changes(host.backup, "prune", "--keep-hourly=0", "--keep-daily=0", "--keep-weekly=0") == [True, True, False, False]
    for flag in ("output", "data-dir"):
        restored = report(host.backup, "restore", f"--{flag}", tmp_path / flag)
        assert restored["changed"] and restored["backup"] == new
    host.ctl("del", "/saved/a")
    assert changes(host.backup, "restore", "--into-cluster", "--prefix", "/saved/") == [True, True, False, False]
    plan = report(host, "restore", "latest", "--dry-run")
    assert plan.items() >= {"changed": True, "dry_run": True, "members": ["node1"], "revision": new["revision"]}.items()


def test_hosts_come_and_go(hosts):
    first, second, worker = hosts.new(), hosts.new(), hosts.new()
    assert report(first.init)["changed"]
    assert report(first.start(), "restart").items() >= {"changed": True, "restarted": ["node1"]}.items()
    for host, role in (second, "member"), (worker, "proxy"):
        assert report(host.join, report(first, "invite", role)["token"])["changed"]
        host.start(role)
    first.await_members(first, learners=("node2",))
    poll(lambda: report(run, "proxy", "status", "--data-dir", worker.folder / "proxy", code=None).get("serving"), worker.log_text)
    assert [report(worker, "leave", "--proxy")["changed"] for _ in range(2)] == [True, False]
    assert [report(second, "leave")["changed"] for _ in range(2)] == [True, False]
    added = json.loads(
        first.ctl("member", "add", "x", "--learner", "--peer-urls", f"https://{second.endpoint}", "-w", "json").stdout
    )
    assert [report(first, "leave", f"{added['member']['ID']:x}")["changed"] for _ in range(2)] == [True, False]


def test_repair_and_recover(daemons, tmp_path):
    member = daemons(quorate(), "m").start()
    compared = report(run, "repair", "--yes", "--endpoints", member.endpoint)
    assert (compared["consistent"], compared["changed"], compared["members"][0]["differs"]) == (True, False, False)
    member.stop()
    (tmp_path / "left").write_text(json.dumps(report(run, "recover", "--data-dir", member.data_dir)))
    assert report(run, "recover", "--compare", tmp_path / "left")["newest"] == member.name


@pytest.mark.slow
def test_a_long_list_is_cut_and_says_so(hosts):
    host = hosts.first()
    with host.connect() as client:
        for number in range(70):
            client.put(b"/a/%d" % number, b"x" * 1_000_000)
    found = report(host.ctl, "diff", "/a/", "/b/", "--values", code=1)
    assert found["truncated"] and len(found["differences"]) == 67
