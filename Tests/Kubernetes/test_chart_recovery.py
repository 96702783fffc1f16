"""The chart through losses, restores, pruning, and upgrades of its certificates and from its last release."""

import base64
import functools
import json
import re
import subprocess
import time
from pathlib import Path

from nodes import wait
from release import BACKUP, CHART, QUIET_SECONDS, Release, is_ready

from harness import releases
from harness.pki import openssl

RELEASED = "ade6441"
OWN_BACKUPS = {"from": "file:///restore/backup", "volume": {"persistentVolumeClaim": {"claimName": "quorate-backup"}}}
BACKUPS = {"enabled": True, "config": {"log-interval": "1s"}}
AUTH = {"enabled": True, "users": [{"name": "app", "passwordSecret": "app-password", "readwrite": ["/app/"]}]}


def put_and_back_up(release: Release, text: str) -> int:
    revision = json.loads(release.etcdctl(0, "put", "/app/key", text, "-w", "json"))["header"]["revision"]
    release.cluster.await_output(f"changes up to revision {revision} ", *BACKUP, "status")
    return revision


def value(release: Release) -> str:
    return release.etcdctl(0, "get", "/app/key", "--print-value-only").strip()


def expect_waiting(release: Release, reason: str, ordinal: int = 0) -> None:
    release.await_log(ordinal, reason)
    time.sleep(QUIET_SECONDS)
    assert not any(map(is_ready, release.pods().values()))


def test_all_volumes_lost(release: Release) -> None:
    cluster = release.cluster
    quota = {"hard": {"requests.cpu": "2", "requests.memory": "4Gi"}}
    cluster.apply({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "quota"}, "spec": quota})
    release.create_secret("app-password", {"password": b"secret"})
    release.install(auth=AUTH, backup=BACKUPS)
    revision = put_and_back_up(release, "precious")
    account = f"--as=system:serviceaccount:{release.namespace}:quorate-member"
    for words in (["get", "configmap", "quorate"], ["create", "configmap", "other"]):
        assert "forbidden" in release.node.run("kubectl", account, *words, check=False).stderr

    put_and_back_up(release, "mistake")
    dry_run, restore_keys = (
        re.sub(r"--at \S+", f"--revision {revision}", line) for line in release.documented("Restore some keys")
    )
    assert "~ /app/key" in release.follow(dry_run)
    assert "0 added, 0 changed, 0 deleted" in release.follow(restore_keys, dry_run)

    back_up, verify, lose = release.documented("Restore a running cluster")
    restore, *check = release.documented("Install from a backup")
    release.follow(back_up, verify)
    release.delete_pods(lose)
    expect_waiting(release, "has existed, according to the ConfigMap quorate-record", ordinal=2)
    (release.node.home / "restore.yaml").write_text(json.dumps({"restore": OWN_BACKUPS}))
    assert "starts at revision" in release.follow(restore, *check)
    release.await_size(3)
    as_application = functools.partial(release.client, f"https://{release.host('quorate')}:2379", "quorate-app-tls")
    assert "precious" in as_application("--user=app:secret get /app/key").stdout
    assert "permission denied" in as_application("get /app/key").stderr

    # The backups alone know that there was a cluster, and that the restore is used up.
    put_and_back_up(release, "newer")
    release.upgrade(size=0)
    release.await_size(0)
    release.delete_pods(lose)
    cluster.kubectl("delete", "configmap", "quorate-record")
    release.helm("upgrade", {"size": 3}, "--reuse-values", "--no-hooks")
    expect_waiting(release, "according to the backups; restore.from was set before this loss")
    release.upgrade(restore={"id": 2})
    assert value(release) == "newer"
    assert "would start without the data" in release.upgrade(nameOverride="etcd", check=False).stderr


def test_users_exist_before_any_hook_runs(release: Release) -> None:
    release.create_secret("app-password", {"password": b"secret"})
    values = {"size": 1, "auth": AUTH, "tls": {"mode": "plaintext"}, "proxy": {"enabled": True, "replicas": 1}}
    values |= {"backup": BACKUPS, "global": {"storageClass": "shared"}}
    release.helm("install", values, "--no-hooks", "--wait", "--wait-for-jobs")
    proxy = f"http://{release.host('quorate-proxy')}:2379"
    assert release.client(proxy, "quorate-app-tls", "--user=app:secret put /app/key x").stdout == "OK\n"
    # A claim in a bucket names this host too, which must be the same for the next pod.
    put_and_back_up(release, "y")
    sources = [json.loads(path.read_text())["source"] for path in release.cluster.network.shared.glob("*/backup/*/full-*.json")]
    assert {each["host"] for each in sources if release.namespace in each["endpoints"]} == {"quorate-backup/"}
    # Existing claims keep their class.
    release.helm("upgrade", {"global": {"storageClass": "other"}}, "--reuse-values")


def test_upgrades_that_would_hide_data_or_lock_clients_out(release: Release) -> None:
    cluster = release.cluster
    release.install(size=1)
    assert "first create the Secret app-password" in release.upgrade(auth=AUTH, check=False).stderr
    failing = {"auth": {"enabled": True}, "image": {"tag": "missing"}}
    assert release.helm("upgrade", failing, "--reuse-values", "--timeout=5s", check=False).returncode != 0
    assert not cluster.get("jobs")["items"], "the hook could enable authentication after a rollback"

    release.upgrade(fullnameOverride="moved", bootstrap={"empty": 1})
    cluster.await_output("data-moved-0", "get", "pvc")
    release.node.run("helm", "rollback", "quorate", "1")
    assert "left from an earlier attempt" in release.upgrade(fullnameOverride="moved", bootstrap={"empty": 2}, check=False).stderr


def test_a_restore_that_never_ran(release: Release) -> None:
    missing = {"from": "/restore/etcd.db", "volume": {"secret": {"secretName": "missing"}}}
    release.helm("install", {"size": 0, "restore": missing, "backup": BACKUPS}, "--wait")
    release.helm("upgrade", {"size": 1, "auth": {"enabled": True}}, "--no-hooks")
    expect_waiting(release, "a restore was requested and may have failed")

    (start_empty,) = release.documented("An installation bootstraps once")
    release.node.shell(start_empty + " --no-hooks")
    assert "Status: true" in release.etcdctl(0, "auth", "status")

    release.cluster.kubectl("delete", "rolebinding/quorate-record")
    release.restart_members()
    release.await_size(1)
    release.lose_volumes(0)
    expect_waiting(release, "may show an earlier cluster: HTTP 403")
    release.helm("upgrade", {}, "--reuse-values", "--no-hooks")
    expect_waiting(release, "set bootstrap.empty to a new value")

    release.node.run("helm", "uninstall", "quorate", "--wait")
    release.follow(*release.documented("Uninstall"))
    release.install(size=1)


def test_a_rendering_is_applied_with_pruning(release: Release) -> None:
    cluster = release.cluster

    def render(values: dict, *flags: str) -> str:
        return release.helm("template", values, f"--namespace={release.namespace}", *flags).stdout

    # Created and not applied, so they are not pruned.
    cluster.kubectl("create", "-f", "-", stdin=render({}, "--show-only=templates/certificates.yaml"))
    values = {"backup": BACKUPS, "tls": {f"{leaf}Secret": f"quorate-{leaf}-tls" for leaf in ("peer", "server", "client")}}

    def sync(**more: object) -> str:
        return cluster.kubectl(
            "apply", "--prune", "-l", "app.kubernetes.io/instance=quorate", "-f", "-", stdin=render(values | more)
        )

    def identities() -> dict[str, tuple]:
        items = cluster.get("statefulsets,deployments,jobs,pvc,configmaps")["items"]
        return {item["metadata"]["uid"]: (item["metadata"]["name"], item["metadata"].get("generation")) for item in items}

    sync()
    put_and_back_up(release, "precious")
    release.lose_volumes(0, 1, 2)
    assert "pruned" not in sync()
    expect_waiting(release, "according to the ConfigMap")
    sync(restore=OWN_BACKUPS)
    members = release.await_size(3)
    assert value(release) == "precious"

    put_and_back_up(release, "newer")
    before = identities()
    sync(restore=OWN_BACKUPS)
    assert identities() == before
    sync(restore=OWN_BACKUPS | {"id": "again"})
    cluster.await_output("nothing was restored", "logs", "-l", "app.kubernetes.io/component=restore")
    assert "pruned" in sync()
    assert (release.await_size(3), value(release)) == (members, "newer")


def test_the_released_chart_upgrades(release: Release) -> None:
    cluster = release.cluster
    archive = ["git", "archive", "--prefix=quorate/", f"--output={release.node.home}/released.tgz", f"{RELEASED}:{CHART}"]
    subprocess.run(archive, cwd=releases.ROOT, check=True)
    values = {"image": {"tag": release.image.tag}, "backup": BACKUPS, "proxy": {"enabled": True, "replicas": 1}}
    # That chart ignored the value, and Kubernetes fills in the same class.
    values["global"] = {"storageClass": "shared"}
    release.node.run("helm", "install", "quorate", "released.tgz", "--values=-", "--wait", stdin=json.dumps(values))
    writes = release.write()
    members, issued = release.check(3, writes), release.certificates()

    for command in (["upgrade", "quorate", CHART, "--reuse-values"], ["rollback", "quorate"], ["upgrade", "quorate", CHART]):
        release.node.run("helm", *command)
        cluster.kubectl("rollout", "status", "statefulset/quorate")
        assert release.check(3, writes) == members
        assert issued.items() <= release.certificates().items()

    assert "would start without the data" in release.upgrade(nameOverride="etcd", check=False).stderr
    assert "cannot change it" in release.upgrade(service={"headlessSuffix": "headless"}, check=False).stderr
    release.lose_volumes(0, 1, 2)
    expect_waiting(release, "according to the ConfigMap")


def test_certificates_are_renewed_and_stay_replaced(release: Release, tmp_path: Path) -> None:
    cluster = release.cluster
    release.install(size=0, backup=BACKUPS)

    def expire(name: str) -> None:
        files = release.secret(name)
        (tmp_path / "key").write_bytes(files["tls.key"])
        expired = openssl("x509", "-signkey", tmp_path / "key", "-days", "0", text=files["tls.crt"].decode())
        patch = {"data": {"tls.crt": base64.b64encode(expired.encode()).decode()}}
        cluster.kubectl("patch", "secret", name, "--patch", json.dumps(patch))
        issued = int(time.time())
        wait(lambda: time.time() > issued + 1, "the certificate expires")

    for name, others in [("quorate-server-tls", []), ("quorate-peer-ca", ["quorate-peer-tls"])]:
        expire(name)
        before = release.certificates()
        release.helm("upgrade", {}, "--reuse-values", "--force-conflicts")
        after = release.certificates()
        assert {each for each in after if after[each] != before[each]} == {name, *others}
    assert after["quorate-peer-ca"]["tls.key"] == before["quorate-peer-ca"]["tls.key"]

    cluster.kubectl("delete", "secrets", *after)
    release.upgrade()
    replaced = release.certificates()
    assert "no-rollback-to-a-replaced" in release.node.run("helm", "rollback", "quorate", "1", check=False).stderr
    assert release.certificates() == replaced
    release.node.run("helm", "rollback", "quorate", "4")
    release.upgrade()
    assert release.certificates() == replaced
