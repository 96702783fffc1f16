"""The Helm chart's pods as processes, without Kubernetes."""

import base64
import json
import re

import pytest

from harness import web
from harness.chart import EVERYTHING, Node, needs_helm, render
from harness.daemon import poll
from harness.pki import Authority
from harness.timing import DEADLINE

pytestmark = needs_helm
SOURCE = {"from": "file:///restore/backup", "volume": {"persistentVolumeClaim": {"claimName": "quorate-backup"}}}
PASSWORD = {("Secret", "app"): {"data": {"password": base64.b64encode(b"secret\n")}}}


@pytest.fixture
def node(tmp_path):
    made = Node(tmp_path)
    yield made
    made.stop()


def test_the_rendered_pods_run_and_their_backup_installs_a_cluster(node):
    node.objects = render(EVERYTHING) | PASSWORD
    node.start_members()
    node.start("Job", "quorate-users")
    node.expect("OK", "ctl", "put", "/app/key", "kept")
    node.expect("healthy", "status", "--dir", "/etc/quorate/pods/quorate-0")
    node.start("Deployment", "quorate-proxy")
    node.start("Deployment", "quorate-backup")
    proxied = ["ctl", "--endpoints", "https://127.0.0.1:2379"]
    node.expect("kept", *proxied, "--user", "app:secret", "get", "/app/key")
    assert "permission denied" in node.execute(*proxied, "--user", "app:secret", "put", "/shared/key", "x").stderr
    assert "permission denied" in node.execute(*proxied, "get", "/app/key").stderr

    # The Job of an upgrade finds the users, and takes away what is no longer listed.
    changed = render({"auth": {"enabled": True, "users": [{"name": "app", "passwordSecret": "app", "readwrite": ["/shared/"]}]}})
    node.objects["Job", "quorate-users"] = changed["Job", "quorate-users"]
    node.objects["Secret", "app"] = {"data": {"password": base64.b64encode(b"another")}}
    node.start("Job", "quorate-users")
    node.expect("OK", *proxied, "--user", "app:another", "put", "/shared/key", "x")
    assert "permission denied" in node.execute(*proxied, "--user", "app:another", "get", "/app/key").stderr
    password = "--new-password-file=/etc/quorate/size/size"
    node.expect("up to date", "ctl", "user", "ensure", "root", password)
    node.expect("up to date", "ctl", "user", "ensure", "by-certificate")
    assert "cannot have one" in node.execute("ctl", "user", "ensure", "by-certificate", password).stderr

    volumes = node.folder / "volumes"
    poll(lambda: list(volumes.glob("quorate-backup/backup/*/full-*.json")), node.logs, 0.1)
    assert not re.search(r"ignoring|has no effect|is ignored", "".join(path.read_text() for path in node.folder.glob("*.log")))
    node.stop()
    node.lose_volumes()
    node.objects = render({"size": 0, "restore": SOURCE})
    node.start("Job", "quorate-restore-1")
    node.objects = render({})
    node.start_members()
    node.expect("kept", "ctl", "get", "/app/key")


def upgrade(node, values):
    """Keeps the Secrets. Returns the name of the restore Job."""
    node.objects = render(values) | {key: each for key, each in node.objects.items() if key[0] == "Secret"}
    return next((name for kind, name in node.objects if kind == "Job" and "restore" in name), None)


def manifests(node):
    return [json.loads(path.read_text()) for path in node.folder.glob("volumes/quorate-backup/backup/*/full-*.json")]


@pytest.mark.parametrize("mode", ["mutual", "password", "plaintext"])
def test_client_access(node, mode, tmp_path):
    node.objects = render(EVERYTHING | {"size": 1, "tls": {"mode": mode}}) | PASSWORD
    node.start("StatefulSet", "quorate", "quorate-0")
    node.expect("Status: true", "ctl", "auth", "status")
    for name, data in node.objects["Secret", "quorate-app-tls"]["data"].items():
        (tmp_path / name).write_bytes(base64.b64decode(data))
    trust = [f"--cacert={tmp_path}/ca.crt"]
    flags = {"mutual": [*trust, f"--cert={tmp_path}/tls.crt", f"--key={tmp_path}/tls.key"], "password": trust}.get(mode, [])
    members, proxy = (
        f"{'https' if flags else 'http'}://{host}:2379" for host in ("quorate.default.svc.cluster.local", "127.0.0.1")
    )

    def client(endpoint, *words):
        done = node.execute("ctl", f"--endpoints={endpoint}", *words, is_root=False)
        return done.stdout + done.stderr

    # No hook has run.
    assert re.search("permission denied|user name is empty", client(members, *flags, "put", "/app/key", "x"))
    assert "authentication failed" in client(members, *flags, "--user=root:!", "get", "key")
    assert "first remove --require-auth" in node.execute("ctl", "auth", "disable").stderr

    (job,) = (name for (kind, name), each in node.objects.items() if kind == "Job" and "annotations" not in each["metadata"])
    node.start("Job", job)
    node.start("Deployment", "quorate-proxy")
    node.start("Deployment", "quorate-backup")
    poll(lambda: manifests(node), node.logs, 0.1)
    for endpoint in (members, proxy):
        poll(lambda at=endpoint: client(at, *flags, "--user=app:secret", "put", "/app/key", "x") == "OK\n", node.logs, 0.2)
        assert re.search("permission denied|user name is empty", client(endpoint, *flags, "get", "/app/key"))
    node.expect("healthy   member", "status", "--dir", "/etc/quorate/pods/quorate-0")
    node.expect("true", "ctl", "endpoint", "status", "--cluster")
    node.expect("Finished", "ctl", "defrag", "--cluster")

    forged = Authority(tmp_path / "other").issue("root", usages="clientAuth", names="")
    attempt = [members.replace("http:", "https:"), *trust, "--command-timeout=1s", "put", "key", "x"]
    assert "OK" not in client(*attempt, f"--cert={forged.certificate}", f"--key={forged.key}")


def test_a_proxy_without_client_certificates_starts_only_when_authentication_is_on(node):
    values = {"size": 1, "proxy": {"enabled": True}}
    upgrade(node, values)
    node.start_members()
    upgrade(node, values | {"auth": {"enabled": True}, "tls": {"mode": "password"}})
    (wait,) = node.objects["Deployment", "quorate-proxy"]["spec"]["template"]["spec"]["initContainers"]
    wait["command"].append("--timeout=1ms")
    with pytest.raises(AssertionError, match="timed out waiting for authentication"):
        node.start("Deployment", "quorate-proxy")
    wait["command"].pop()
    node.start("Job", "quorate-users")
    node.start("Deployment", "quorate-proxy")


def test_size_0_does_not_repeat_a_restore_that_is_left_in_the_values(node):
    job = upgrade(node, {"size": 0, "restore": SOURCE})
    request = json.loads(node.objects["ConfigMap", "quorate-size"]["data"]["bootstrap"])["restore"]
    node.objects["ConfigMap", "quorate-record"] = {"data": {"requests": f"empty-1 {request}"}}
    node.start("Job", job)
    assert "has been used before" in node.logs() and not list(node.folder.glob("volumes/data-quorate-0/*"))


def test_a_member_without_a_quorum_serves_nothing_until_authentication_is_on(node):
    upgrade(node, {"size": 2})
    node.start_members()
    node.expect("OK", "ctl", "put", "key", "private")
    # After a crash this early, a member may refuse the read because it has not stored that it has joined.
    for process in node.processes:
        process.terminate()
        process.wait(DEADLINE)
    upgrade(node, {"size": 2, "auth": {"enabled": True}})
    node.start("StatefulSet", "quorate", "quorate-0")

    def is_refused():
        done = node.execute("ctl", "get", "key", "--consistency=s", "--command-timeout=1s")
        assert "private" not in done.stdout
        return "authentication is not enabled yet" in done.stderr

    poll(is_refused, node.logs, 0.1)
    node.start("StatefulSet", "quorate", "quorate-1")
    node.expect("Status: true", "ctl", "auth", "status")


def test_a_restore_in_one_step_does_not_take_an_empty_cluster_for_the_latest(node):
    upgrade(node, {"size": 1, "backup": {"enabled": True}, "bootstrap": {"empty": "once"}})
    node.start_members()
    node.expect("OK", "ctl", "put", "key", "precious")
    node.start("Deployment", "quorate-backup")
    original = poll(lambda: manifests(node), node.logs, 0.1)[0]

    def lookup(url):
        reply = web.request(int(node.ports["2383"]), f"/installation?{url}")
        return reply.status == 200 and json.loads(reply.body)

    own = node.local("https://quorate-0.quorate-peers.default.svc.cluster.local:2380", "")
    request = json.loads(node.objects["ConfigMap", "quorate-size"]["data"]["bootstrap"])["empty"]
    assert poll(lambda: lookup(own), node.logs, 0.1) == {"cluster": original["cluster"], "requests": request}
    assert lookup(own.replace("default", "staging"))["cluster"] == ""

    # There is no record here. Clients write to the empty cluster before it is backed up.
    node.stop()
    node.lose_volumes()
    node.start_members()
    node.expect("OK", "ctl", "put", "other", "new")
    node.start("Deployment", "quorate-backup")
    poll(lambda: any(each["cluster"] != original["cluster"] for each in manifests(node)), node.logs, 0.1)
    node.stop()
    node.lose_volumes()

    node.start("Job", upgrade(node, {"size": 0, "restore": SOURCE}), code=1)
    assert "several clusters" in (node.folder / "quorate-restore-1.log").read_text()
    upgrade(node, {"size": 1})
    node.start("StatefulSet", "quorate", "quorate-0")
    node.expect("a restore was requested", "status", "--dir", "/etc/quorate/pods/quorate-0")
    node.stop()

    restore = SOURCE | {"args": ["--cluster-id", original["cluster"]]}
    job = upgrade(node, {"size": 2, "auth": {"enabled": True}, "backup": {"enabled": True}, "restore": restore})
    node.start_members(job)
    node.expect("precious", "ctl", "get", "key")
    node.expect("Status: true", "ctl", "auth", "status")
    node.start("Job", job)
    assert "nothing was restored" in node.logs() and not list(node.folder.glob("volumes/*/data.pod-restore"))

    # After the next loss, the same arguments would discard all that was written since.
    node.start("Deployment", "quorate-backup")
    successor = poll(lambda: [each for each in manifests(node) if each["revision"] > 10**9], node.logs, 0.1)[0]
    node.stop()
    node.lose_volumes()
    job = upgrade(node, {"size": 1, "restore": restore | {"id": "second"}})
    node.start("StatefulSet", "quorate", "quorate-0")
    node.start("Job", job, code=1)
    assert f"cluster {successor['cluster']} has its later changes" in node.logs()
