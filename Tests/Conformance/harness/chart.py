"""Renders the Helm chart, and runs its pods as processes on loopback addresses."""

import base64
import json
import re
import shutil
import subprocess

import pytest
import yaml

from harness import releases
from harness.daemon import clean_environment, free_ports, poll, quorate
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

needs_helm = pytest.mark.skipif(not HELM, reason="helm is not installed: run Tests/Conformance/fetch-helm")


def helm(*words, values, chart=CHART):
    command = [HELM, *words, chart, "--kube-version", "1.34.0", "--values", "-"]
    return subprocess.run(command, input=json.dumps(values), capture_output=True, text=True, timeout=DEADLINE, check=False)


def render(values, *flags, release="quorate", chart=CHART):
    done = helm("template", release, *flags, values=values, chart=chart)
    assert done.returncode == 0, done.stderr
    return {(each["kind"], each["metadata"]["name"]): each for each in yaml.safe_load_all(done.stdout) if each}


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

    def lose_volumes(self):
        for process in self.processes:
            if "member" in process.args:
                process.kill()
                process.wait(DEADLINE)
        for claim in self.folder.glob("volumes/data-quorate-*"):
            shutil.rmtree(claim)

    def local(self, text, pod):
        text = re.sub(r"/etc/quorate|/var/lib/quorate|/restore(?=/)", lambda path: f"{self.folder / pod}{path[0]}", text)
        text = re.sub(r"(?<=:)23\d\d\b", lambda port: self.ports[port[0]], text)
        return text.replace("0.0.0.0", self.addresses.get(pod, "127.0.0.1")).replace("$(POD_NAME)", pod)

    def files(self, volume, pod, annotations):
        if "downwardAPI" in volume:
            items = volume["downwardAPI"]["items"]
            return {item["path"]: self.local(annotations[item["fieldRef"]["fieldPath"].split("'")[1]], pod) for item in items}
        if "secret" in volume:
            data = self.objects["Secret", volume["secret"]["secretName"]]["data"]
            return {name: base64.b64decode(text).decode() for name, text in data.items()}
        if "configMap" not in volume:
            names = [each["configMap"]["name"] for each in volume.get("projected", {}).get("sources", []) if "configMap" in each]
            return {
                key: text for name in names for key, text in self.objects.get(("ConfigMap", name), {"data": {}})["data"].items()
            }
        data = self.objects["ConfigMap", volume["configMap"]["name"]]["data"]
        items = volume["configMap"].get("items") or [{"key": key, "path": key} for key in data]
        return {item["path"]: self.local(data[item["key"]], pod) for item in items}

    def mount(self, template, container, pod):
        volumes = {each["name"]: each for each in template["spec"]["volumes"]}
        for mount in container["volumeMounts"]:
            target = self.folder / pod / mount["mountPath"].lstrip("/")
            # The StatefulSet names its claims itself.
            volume = volumes.get(mount["name"], {"persistentVolumeClaim": {"claimName": f"{mount['name']}-{pod}"}})
            source = self.folder / "volumes" / volume.get("persistentVolumeClaim", {}).get("claimName", f"{pod}-{mount['name']}")
            for path in [source, target.parent]:
                path.mkdir(parents=True, exist_ok=True)
            target.unlink(missing_ok=True)
            target.symlink_to(source / mount.get("subPath", ""))
            for name, text in self.files(volume, pod, template["metadata"].get("annotations")).items():
                (source / name).parent.mkdir(exist_ok=True)
                (source / name).write_text(text)

    def command(self, container, pod, words):
        variables = {each["name"]: self.local(each.get("value", ""), pod) for each in container.get("env", [])}
        # If the tests run in a pod, the members must not contact its Kubernetes API.
        inherited = {name: text for name, text in clean_environment().items() if not name.startswith("KUBERNETES_")}
        command = [*self.prefix, quorate().command[0], *(self.local(word, pod) for word in words)]
        return {"args": command, "env": inherited | variables, "stdin": subprocess.DEVNULL}

    def start(self, kind, name, pod=None, code=0):
        """Runs Jobs and init containers to their end."""
        template, pod = self.objects[kind, name]["spec"]["template"], pod or name
        spec = template["spec"]
        for container in spec.get("initContainers", []) + spec["containers"]:
            self.mount(template, container, pod)
            with (self.folder / f"{pod}.log").open("a") as log:
                process = subprocess.Popen(**self.command(container, pod, container["command"][1:]), stdout=log, stderr=log)
            self.processes.append(process)
            keeps_running = kind != "Job" and container in spec["containers"]
            assert keeps_running or process.wait(DEADLINE) == code, self.logs()

    def execute(self, *words, is_root=True):
        """As kubectl exec in the first pod, whose variables select root's certificate."""
        container = self.objects["StatefulSet", "quorate"]["spec"]["template"]["spec"]["containers"][0]
        command = self.command(container if is_root else {}, "quorate-0", words)
        return subprocess.run(**command, capture_output=True, text=True, timeout=2 * DEADLINE, check=False)

    def expect(self, text, *words):
        poll(lambda: text in self.execute(*words).stdout, lambda: f"{self.execute(*words)}\n{self.logs()}", 0.2)

    def start_members(self, *jobs):
        size = self.objects["StatefulSet", "quorate"]["spec"]["replicas"]
        for ordinal in range(size):
            self.start("StatefulSet", "quorate", f"quorate-{ordinal}")
        for job in jobs:
            self.start("Job", job)
        done = self.execute("ctl", "wait", "--healthy", "--members", str(size), "--timeout", f"{DEADLINE}s")
        assert done.returncode == 0, done.stderr + self.logs()
