"""The Helm chart without a cluster: lint, refusals, and its pods as processes on loopback addresses."""

import base64
import json
import re
import shutil
import subprocess

import pytest
import yaml

from harness import releases
from harness.daemon import clean_environment, free_ports, poll, quorate
from harness.hosts import run
from harness.pki import openssl
from harness.timing import DEADLINE

CHART = releases.ROOT / "packaging/helm/quorate"
HELM = shutil.which("helm", path=releases.ROOT / ".build/helm/bin") or shutil.which("helm")
EVERYTHING = {
    "config": {"quota-backend-bytes": 8589934592, "peer-transport-security": {"allowed-cn": ["quorate-peer"]}},
    "auth": {"enabled": True, "users": [{"name": "app", "passwordSecret": "app", "read": ["/shared/"], "readwrite": ["/app/"]}]},
    "proxy": {"enabled": True},
    "backup": {"enabled": True},
    "monitoring": {"podMonitor": True, "prometheusRule": True},
}

pytestmark = pytest.mark.skipif(not HELM, reason="helm is not installed: run Tests/Conformance/fetch-helm")


def helm(*words, values):
    command = [HELM, *words, CHART, "--kube-version", "1.34.0", "--values", "-"]
    return subprocess.run(command, input=json.dumps(values), capture_output=True, text=True, timeout=DEADLINE, check=False)


def render(values):
    done = helm("template", "quorate", values=values)
    assert done.returncode == 0, done.stderr
    return {(each["kind"], each["metadata"]["name"]): each for each in yaml.safe_load_all(done.stdout) if each}


@pytest.mark.parametrize("values", [{}, EVERYTHING, {"size": 0, "restore": {"from": "/restore/etcd.db"}}])
def test_lint(values):
    done = helm("lint", "--strict", values=values)
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_chart_has_the_version_of_the_program():
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert f"Quorate Version: {chart['appVersion']}\n" in run("version").stdout and chart["version"] == chart["appVersion"]


def test_a_new_size_restarts_no_pod_and_new_settings_do():
    three, five, changed = (
        render(each)["StatefulSet", "quorate"]["spec"] for each in [{}, {"size": 5}, {"config": {"zone": "a"}}]
    )
    assert (three["replicas"], five["replicas"]) == (3, 5)
    assert three["template"] == five["template"] != changed["template"]


def test_existing_secrets_replace_all_generated_ones():
    objects = render({"tls": {"peerSecret": "p", "serverSecret": "s", "clientSecret": "c"}})
    volumes = objects["StatefulSet", "quorate"]["spec"]["template"]["spec"]["volumes"]
    assert [each["secret"]["secretName"] for each in volumes if "secret" in each] == ["p", "s", "c"]
    assert all(kind != "Secret" for kind, _ in objects)


def test_addresses_are_certified_as_such_and_the_ca_outlasts_a_short_certificate():
    data = render({"tls": {"days": 1, "extraNames": ["10.0.0.5", "fd00::5", "db.test"]}})["Secret", "quorate-server-tls"]["data"]
    leaf, authority = (base64.b64decode(data[name]).decode() for name in ("tls.crt", "ca.crt"))
    names = openssl("x509", "-noout", "-ext", "subjectAltName", text=leaf)
    assert all(each in names for each in ("IP Address:10.0.0.5", "IP Address:FD00:", "DNS:db.test"))
    assert "will not expire" in openssl("x509", "-noout", "-checkend", 86400 * 3000, text=authority)


def test_the_alert_rules_are_the_packaged_ones():
    rules = yaml.safe_load((releases.ROOT / "packaging/monitoring/alerts.yml").read_text())
    assert render(EVERYTHING)["PrometheusRule", "quorate"]["spec"] == rules


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"size": 10}, "size"),
        ({"replicaCount": 5}, "replicaCount"),
        ({"size": 5, "replicas": 3}, "replicas (3) is less than size (5)"),
        ({"config": {"peer-transport-security": {"client-cert-auth": False}}}, "client-cert-auth is set by the chart"),
        ({"config": {"force-new-cluster": True}}, "config.force-new-cluster does not work"),
        ({"tls": None}, "tls"),
        ({"tls": {"serverSecret": "s"}}, "name all of them or none"),
        ({"auth": {"users": [{"name": "app"}]}}, "needs auth.enabled"),
        ({"restore": {"from": "s3://bucket"}}, "needs size=0"),
    ],
)
def test_bad_values_are_named(values, message):
    done = helm("template", "quorate", values=values)
    assert done.returncode != 0 and message in done.stderr


class Node:
    """Runs rendered containers. Their paths, ports and wildcard address are replaced, and /etc/hosts stands in for DNS."""

    def __init__(self, folder):
        self.folder = folder
        self.ports = dict(zip(map(str, range(2379, 2384)), map(str, free_ports(5)), strict=True))
        self.addresses = {f"quorate-{ordinal}": f"127.0.0.{10 + ordinal}" for ordinal in range(9)} | {
            "quorate-proxy": "127.0.0.1"
        }
        lines = [f"{address} {name}.quorate-peers.default.svc.cluster.local" for name, address in self.addresses.items()]
        (folder / "hosts").write_text("\n".join([*lines, "127.0.0.10 quorate.default.svc.cluster.local", ""]))
        self.prefix = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', folder / "hosts"]
        if subprocess.run([*self.prefix, "true"], capture_output=True, check=False).returncode != 0:
            pytest.skip("no mount namespace")
        self.objects = {}
        self.processes = []

    def logs(self):
        return "\n".join(f"{path.name}:\n{path.read_text()[-3000:]}" for path in sorted(self.folder.glob("*.log")))

    def stop(self):
        for process in self.processes:
            process.kill()
            process.wait(DEADLINE)

    def local(self, text, pod):
        text = re.sub(r"/etc/quorate|/var/lib/quorate|/restore\b", lambda path: f"{self.folder / pod}{path[0]}", text)
        text = re.sub(r"(?<=:)23\d\d\b", lambda port: self.ports[port[0]], text)
        return text.replace("0.0.0.0", self.addresses.get(pod, "127.0.0.1")).replace("$(POD_NAME)", pod)

    def files(self, volume, pod):
        if "secret" in volume:
            data = self.objects["Secret", volume["secret"]["secretName"]]["data"]
            return {name: base64.b64decode(text).decode() for name, text in data.items()}
        if "configMap" not in volume:
            return {}
        data = self.objects["ConfigMap", volume["configMap"]["name"]]["data"]
        items = volume["configMap"].get("items") or [{"key": key, "path": key} for key in data]
        return {item["path"]: self.local(data[item["key"]], pod) for item in items}

    def mount(self, spec, container, pod):
        volumes = {each["name"]: each for each in spec["volumes"]}
        for mount in container["volumeMounts"]:
            target = self.folder / pod / mount["mountPath"].lstrip("/")
            # The StatefulSet names its claims itself.
            volume = volumes.get(mount["name"], {"persistentVolumeClaim": {"claimName": f"{mount['name']}-{pod}"}})
            source = self.folder / "volumes" / volume.get("persistentVolumeClaim", {}).get("claimName", f"{pod}-{mount['name']}")
            for path in [source, target.parent]:
                path.mkdir(parents=True, exist_ok=True)
            target.unlink(missing_ok=True)
            target.symlink_to(source / mount.get("subPath", ""))
            for name, text in self.files(volume, pod).items():
                (source / name).parent.mkdir(exist_ok=True)
                (source / name).write_text(text)

    def command(self, container, pod, words):
        variables = {each["name"]: self.local(each.get("value", ""), pod) for each in container.get("env", [])}
        command = [*self.prefix, quorate().command[0], *(self.local(word, pod) for word in words)]
        return {"args": command, "env": clean_environment() | variables, "stdin": subprocess.DEVNULL}

    def start(self, kind, name, pod=None):
        """Runs a Job to its end."""
        spec, pod = self.objects[kind, name]["spec"]["template"]["spec"], pod or name
        for container in spec.get("initContainers", []) + spec["containers"]:
            self.mount(spec, container, pod)
            with (self.folder / f"{pod}.log").open("a") as log:
                process = subprocess.Popen(**self.command(container, pod, container["command"][1:]), stdout=log, stderr=log)
            self.processes.append(process)
            assert kind != "Job" or process.wait(DEADLINE) == 0, self.logs()

    def execute(self, *words):
        """As kubectl exec in the first pod."""
        container = self.objects["StatefulSet", "quorate"]["spec"]["template"]["spec"]["containers"][0]
        command = self.command(container, "quorate-0", words)
        return subprocess.run(**command, capture_output=True, text=True, timeout=2 * DEADLINE, check=False)

    def expect(self, text, *words):
        poll(lambda: text in self.execute(*words).stdout, lambda: f"{self.execute(*words)}\n{self.logs()}", 0.2)

    def start_members(self):
        for ordinal in range(3):
            self.start("StatefulSet", "quorate", f"quorate-{ordinal}")
        done = self.execute("ctl", "wait", "--healthy", "--members", "3", "--timeout", f"{DEADLINE}s")
        assert done.returncode == 0, done.stderr + self.logs()


@pytest.fixture
def node(tmp_path):
    made = Node(tmp_path)
    yield made
    made.stop()


def test_the_rendered_pods_run_and_their_backup_installs_a_cluster(node):
    node.objects = render(EVERYTHING) | {("Secret", "app"): {"data": {"password": base64.b64encode(b"secret\n")}}}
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
    node.objects["Secret", "app"]["data"]["password"] = base64.b64encode(b"another")
    node.start("Job", "quorate-users")
    node.expect("OK", *proxied, "--user", "app:another", "put", "/shared/key", "x")
    assert "permission denied" in node.execute(*proxied, "--user", "app:another", "get", "/app/key").stderr
    password = "--new-password-file=/etc/quorate/size/size"
    assert "cannot have one" in node.execute("ctl", "user", "ensure", "root", password).stderr

    volumes = node.folder / "volumes"
    poll(lambda: list(volumes.glob("quorate-backup/backup/*/full-*.json")), node.logs, 0.1)
    assert not re.search(r"ignoring|has no effect|is ignored", "".join(path.read_text() for path in node.folder.glob("*.log")))
    node.stop()
    for claim in volumes.glob("data-quorate-*"):
        shutil.rmtree(claim)
    source = {"from": "file:///restore/backup", "volume": {"persistentVolumeClaim": {"claimName": "quorate-backup"}}}
    node.objects = render({"size": 0, "restore": source})
    node.start("Job", "quorate-restore-1")
    node.objects = render({})
    node.start_members()
    node.expect("kept", "ctl", "get", "/app/key")
