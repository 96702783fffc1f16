"""Restoring some keys into a running cluster, and what a restore says about its choices."""

import json
import os
import re
import subprocess

import pytest

from harness.backup import Backup, quiet_second
from harness.client import ALL_KEYS
from harness.daemon import etcd, poll, quorate


@pytest.fixture
def member(daemons):
    return daemons(quorate(), "m", flags=["--bcrypt-cost=4"]).start()


@pytest.fixture
def backup(member, tmp_path):
    return Backup(member, tmp_path)


def contents(member):
    return {pair["key"]: pair["value"] for pair in member.client.range(*ALL_KEYS).get("kvs", [])}


def test_selections(member, backup):
    old = dict.fromkeys([b"a,b/1", b"a,b/2", b"c/1", b"shop", b"\xff", b"other"], b"old")
    new = dict.fromkeys([b"a,b/2", b"a,b/3", b"shop-new"], b"new")
    for key, value in old.items():
        member.client.put(key, value)
    backup("create")
    member.client.delete(*ALL_KEYS)
    for key, value in new.items():
        member.client.put(key, value)
    restore = ["restore", "--into-cluster", "--prefix=c/", "--prefix=a,b/", "--exact-key=c/1", "--exact-key=shop"]
    restore += ["--exact-key", os.fsdecode(b"\xff")]
    del old[b"other"]
    assert "4 added, 0 changed, 0 deleted\n2 kept" in backup(*restore, "--only-missing") and contents(member) == old | new
    done = backup.attempt(*restore, "--prefix=typo")
    assert done.returncode == 0 and re.findall("no key matches (.*) as of", done.stderr) == ['--prefix "typo"']
    assert contents(member) == old | {b"shop-new": b"new"}
    assert 'no key matches --exact-key "sho"' in backup("restore", "--into-cluster", "--exact-key=sho", code=1)
    assert "followed by the flag --dry-run" in backup(*restore, "--prefix", "--dry-run", code=128)
    assert "must not be empty" in backup(*restore, "--prefix=", code=128)
    for flag in ("--exact-key=a", "--only-missing", "--kubernetes-namespace=a"):
        assert "requires --into-cluster" in backup("restore", "--output=x", flag, code=128)


@pytest.mark.parametrize(
    "command, flags",
    [
        ("backup restore", "at revision cluster-id to identity output kubernetes-namespace"),
        ("init", "from-backup at revision cluster-id"),
        ("ctl diff", "prefix"),
        ("ctl export", "rev"),
        ("ctl revert", "rev"),
        ("ctl compaction", "keep older-than"),
        ("repair", "from member"),
    ],
)
def test_a_second_value_is_not_dropped(command, flags):
    for flag in flags.split():
        # The unknown flag keeps the command from running if the second value is accepted.
        words = [quorate().command[0], *command.split(), f"--{flag}=1", f"--{flag}=2", "--unknown"]
        assert f"--{flag} may be given only once" in subprocess.run(words, capture_output=True, text=True).stderr


def test_the_source_is_named_with_from(backup, tmp_path):
    backup.ctl("put", "k", "v")
    backup("create")
    (store,) = {path.parents[1] for path in tmp_path.rglob("full-*.json")}

    def run(*words, code=0):
        done = subprocess.run([quorate().command[0], *map(str, words)], capture_output=True, text=True, cwd=store.parent)
        assert done.returncode == code, done
        return done.stdout + done.stderr

    for source in (f"file://{store}", store, store.name):
        assert "revision 2" in run("backup", "list", "--from", source)
    assert "is intact" in run("backup", "verify", "--from", store)
    run("backup", "restore", "--from", store.name, "--output", "out.db")
    assert "not a directory of backups" in run("backup", "restore", "--from", "out.db", "--output", "x", code=128)
    assert "missing: expected an existing directory" in run("backup", "list", "--from", "missing", code=128)
    assert "followed by the flag --from" in run("backup", "restore", "--prefix", "--from", store, code=128)
    assert "--from must not be empty" in run("backup", "verify", "--from=", code=128)
    for command in ("list", "verify", "restore --output=x"):
        assert "there are no backups in" in run("backup", *command.split(), "--from", store.parent, code=1)
    for command in ("list", "create", "prune"):
        assert "unexpected argument" in run("backup", command, f"--to={store}", "elsewhere", code=128)
    assert "unknown flag: --from" in run("backup", "create", "--from", store, code=128)


def test_the_chosen_cluster_and_the_others_are_named(daemons, backup, tmp_path):
    backup.ctl("put", "k", "v")
    backup("create")
    Backup(daemons(quorate(), "second").start(), tmp_path)("create")
    own, other = (
        re.search(r"cluster (\w+)", line)[1]
        for line in sorted(backup("list").splitlines(), key=lambda line: "revision 1 " in line)
    )
    for words in (
        ["--into-cluster", "--prefix=k"],
        ["--output=x", "--cluster-id", own],
        ["--data-dir=d", "--dry-run", "--cluster-id", own],
    ):
        assert re.search(f"of cluster {own}\nOther clusters .*: {other}\n", backup("restore", *words))
    foreign = re.search(rf"^(\S+) .* cluster {other}", backup("list"), re.M)[1]
    assert f"add --cluster-id {other}" in backup("restore", foreign, "--into-cluster", "--prefix=k", code=1)


def test_authentication_is_enabled_just_before_a_stop(daemons, reference, tmp_path):
    member = daemons(etcd(reference), "m", flags=["--bcrypt-cost=4"]).start()
    backup, app = Backup(member, tmp_path), "--user=app:secret"
    for command in ("user add root:secret", "user grant-role root root", "user add app:secret", "role add app"):
        backup.ctl(*command.split())
    backup.ctl("role", "grant-permission", "app", "readwrite", "k")
    backup.ctl("user", "grant-role", "app", "app")
    with backup.serving("--user=root:secret", "--log-interval=1h"):
        backup.wait("up to")
        backup.ctl("auth", "enable")
        backup.ctl(app, "put", "k", "v")
    done = backup.attempt("restore", "--output=x")
    assert "holds revision 2 " in done.stdout and "DISABLED" in done.stderr
    # etcd refuses some calls to a user without the root role.
    backup.ctl(app, "del", "k")
    assert "1 added" in backup("restore", "--into-cluster", "--exact-key=k", app)


def test_changes_of_authentication(member, backup, capfd):
    def warning(*words):
        done = backup.attempt("restore", *words, "--output=x", "--dry-run")
        return done.stderr if done.returncode == 0 else None

    backup.ctl("user", "add", "root:secret")
    backup.ctl("user", "grant-role", "root", "root")
    with backup.serving("--user=root:secret"):
        backup.wait("up to")
        first = backup("list").split()[0]
        assert warning() == ""
        backup.ctl("auth", "enable")
        backup.ctl("--user=root:secret", "put", "k", "v")
        poll(lambda: len(backup.files("full-*.json")) == 2, "a full backup with authentication")
        enabled = quiet_second()
        poll(lambda: "will be DISABLED" in (warning(first, "--at", enabled) or ""), "a warning for the first backup")
        assert warning() == warning(first) == ""
        backup.ctl("--user=root:secret", "user", "add", "app:secret")
        poll(lambda: "users, roles" in warning(), "a warning for the new user")
    assert "backup failed" not in capfd.readouterr().err
    assert "DISABLED" not in warning() and len(backup.files("full-*.json")) == 2


def test_a_namespace_among_others(member, backup):
    """With objects in JSON. clients/test_kubernetes_restore.py has a real control plane."""

    def put(path, kind, spec=None, **metadata):
        member.client.put(
            path.encode(), json.dumps({"kind": kind, "metadata": {"uid": path} | metadata, "spec": spec or {}}).encode()
        )

    definition = "/a/b/apiextensions.k8s.io/customresourcedefinitions/widgets.a.io"
    for path in ("/a/b/namespaces/shop", "/registry/namespaces/shop"):
        put(path, "Namespace")
    put(definition, "CustomResourceDefinition")
    put("/a/b/a.io/widgets/shop/w", "Widget")
    put("/a/b/services/specs/shop/web", "Service", {"clusterIP": "10.0.0.7"})
    put("/a/b/persistentvolumeclaims/shop/data", "PersistentVolumeClaim", {"volumeName": "disk"})
    # More than one transaction holds.
    for number in range(130):
        member.client.put(b"/a/b/secrets/shop/s%d" % number, b"k8s:enc:aescbc:v1:key:\xff")
    backup("create", "--name=good")
    good = contents(member)
    member.client.delete(*ALL_KEYS)
    backup("create")
    put("/a/b/namespaces/shop", "Namespace", deletionTimestamp="2026-01-01T00:00:00Z")
    put("/a/b/services/specs/other/db", "Service", {"clusterIP": "10.0.0.7"})
    backup("create", "--name=terminating")

    words = ["--into-cluster", "--kubernetes-namespace=shop"]
    assert "there is no namespace shop" in backup("restore", "--revision", member.client.revision() - 2, *words, code=1)
    assert "was already terminating" in backup("restore", "terminating", *words, code=1)
    assert 'under "/a/b" or "/registry": set --etcd-prefix' in backup("restore", "good", *words, code=1)
    restore = ["restore", "good", *words, "--etcd-prefix=a/b/"]
    assert "is terminating" in backup(*restore, code=1) and len(contents(member)) == 2
    member.client.delete(b"/a/b/namespaces/shop")
    done = backup.attempt(*restore)
    assert done.returncode == 1 and "2 objects cannot be restored" in done.stderr and "132 added" in done.stdout
    for reason in ("now belongs to Service other/db", f'--exact-key "{definition}"', "PersistentVolume disk, which no longer"):
        assert reason in done.stdout
    member.client.delete(b"/a/b/services/specs/other/db")
    backup("restore", "good", "--into-cluster", "--exact-key", definition)
    assert "\n2 added" in backup(*restore)
    assert contents(member) == {key: value for key, value in good.items() if key.startswith(b"/a/b/")}
