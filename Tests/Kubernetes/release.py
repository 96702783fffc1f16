"""The chart, installed as the release `quorate` in a namespace of its own."""

import base64
import functools
import json
import shlex

import yaml
from images import Image
from kubeadm import Kubernetes
from nodes import SECONDS, Result, wait
from writes import Writes

from harness.runbook import blocks

CHART = "packaging/helm/quorate"
MEMBERS = ["-l", "app.kubernetes.io/component=member"]
BACKUP = ["exec", "deployment/quorate-backup", "--", "quorate"]
#: How long a test watches for something that must not happen. The pods query each other every second.
QUIET_SECONDS = 10
TLS_FILES = ["ca.crt", "tls.crt", "tls.key"]


def is_ready(pod: dict) -> bool:
    conditions = {condition["type"]: condition["status"] for condition in pod["status"].get("conditions", [])}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]


class Release:
    def __init__(self, cluster: Kubernetes, image: Image, namespace: str) -> None:
        self.cluster, self.image, self.namespace = cluster, image, namespace
        self.node = cluster.first
        self.writers: list[Writes] = []
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace, "labels": labels}})
        cluster.kubectl("config", "set-context", "--current", "--namespace", namespace)

    def close(self) -> None:
        for writes in self.writers:
            writes.stop()
        (self.node.disk / "log" / f"{self.namespace}.txt").write_text(self.describe())
        self.cluster.kubectl("uncordon", *(node.name for node in self.cluster.network.nodes))
        self.cluster.kubectl("delete", "namespace", self.namespace, "--wait=false")

    def describe(self) -> str:
        """For a failure's message."""
        logs = ["logs", "-l", "app.kubernetes.io/name=quorate", "--prefix", "--tail=15", "--ignore-errors"]
        return "".join(self.node.run("kubectl", *words, check=False).stdout for words in (["get", "pods", "-o", "wide"], logs))

    def helm(self, command: str, values: dict, *flags: str, check: bool = True) -> Result:
        words = ["helm", command, "quorate", CHART, "--values=-", f"--timeout={SECONDS - 20}s", *flags]
        return self.node.run(*words, stdin=yaml.safe_dump(values), check=check)

    def install(self, **values: object) -> None:
        self.helm("install", values, "--wait", "--wait-for-jobs")

    def upgrade(self, check: bool = True, **values: object) -> Result:
        return self.helm("upgrade", values, "--reset-then-reuse-values", check=check)

    def documented(self, section: str) -> list[str]:
        """The lines of commands in a section of docs/helm.md."""
        return [line for block in blocks("helm.md") if block.section == section for line in block.text.splitlines()]

    def follow(self, *lines: str) -> str:
        """Runs lines of the manual. Returns and prints both output streams."""
        script = "\n".join(lines)
        output = self.node.shell(f"exec 2>&1\n{script}")
        print(f"{script}\n{output}")
        return output

    def secret(self, name: str) -> dict[str, bytes]:
        return {key: base64.b64decode(value) for key, value in self.cluster.get("secret", name)["data"].items()}

    def certificates(self) -> dict[str, dict]:
        secrets = self.cluster.get("secrets", "--field-selector=type=kubernetes.io/tls")["items"]
        return {secret["metadata"]["name"]: secret["data"] for secret in secrets}

    def create_secret(self, name: str, files: dict[str, bytes], namespace: str | None = None) -> None:
        data = {key: base64.b64encode(value).decode() for key, value in files.items()}
        metadata = {"name": name, "namespace": namespace or self.namespace}
        self.cluster.apply({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data})

    def tls_files(self, secret: str) -> list[str]:
        """Copies a Secret to node1."""
        for name, data in self.secret(secret).items():
            (self.node.home / f"{secret}-{name}").write_bytes(data)
        return [f"/root/{secret}-{name}" for name in TLS_FILES]

    def host(self, service: str) -> str:
        return f"{service}.{self.namespace}.svc.cluster.local"

    def write(self, secret: str = "quorate-client-tls", service: str = "quorate") -> Writes:
        self.writers.append(Writes(self.node, self.tls_files(secret), self.host(service), [self.host(service)]))
        return self.writers[-1]

    def client(self, endpoint: str, secret: str, command: str) -> Result:
        """Runs etcdctl outside the release's pods."""
        flags = [f"--{flag}={path}" for flag, path in zip(("cacert", "cert", "key"), self.tls_files(secret), strict=True)]
        container = ["--rm", "--net-host", "--mount=type=bind,src=/root,dst=/root,options=rbind:ro", self.image.name, "client"]
        etcdctl = ["etcdctl", f"--endpoints={endpoint}", "--command-timeout=30s", *flags, *shlex.split(command)]
        return self.node.run("ctr", "-n", "k8s.io", "run", *container, *etcdctl, check=False)

    def etcdctl(self, ordinal: int, *words: str) -> str:
        return self.cluster.await_output("", "exec", f"quorate-{ordinal}", "--", "etcdctl", *words)

    def pods(self) -> dict[str, dict]:
        return {pod["metadata"]["name"]: pod for pod in self.cluster.get("pods", *MEMBERS)["items"]}

    def members(self) -> dict[str, int]:
        """The IDs of the voters, by name."""
        listed = json.loads(self.etcdctl(0, "member", "list", "-w", "json"))["members"]
        assert sum(member.get("isLearner", False) for member in listed) <= 1, f"members join one at a time: {listed}"
        return {member.get("name", ""): member["ID"] for member in listed if not member.get("isLearner")}

    def await_size(self, size: int) -> dict[str, int]:
        """Waits until exactly the first pods exist, are ready and are the voters."""
        names = {f"quorate-{ordinal}" for ordinal in range(size)}

        def are_ready() -> bool:
            return {name: is_ready(pod) for name, pod in self.pods().items()} == dict.fromkeys(names, True)

        if size:
            wait(lambda: self.members().keys() == names, self.describe)
        wait(are_ready, self.describe)
        return self.members() if size else {}

    def check(self, size: int, writes: Writes) -> dict[str, int]:
        """The cluster has that size and accepts writes, and every member has all that were acknowledged."""
        members = self.await_size(size)
        writes.await_progress()
        for ordinal in range(size):
            writes.check(functools.partial(self.etcdctl, ordinal))
        return members

    def delete_pods(self, command: str) -> None:
        """Runs a `kubectl delete` of member pods or their claims, and waits until the old objects are gone.

        The StatefulSet creates new ones under the same names. Before 1.36, kubectl's own wait can miss that and never end.
        """
        self.follow(f"{command} --wait=false")

        def are_gone() -> bool:
            return not any("deletionTimestamp" in item["metadata"] for item in self.cluster.get("pods,pvc", *MEMBERS)["items"])

        wait(are_gone, self.describe)

    def lose_volumes(self, *ordinals: int) -> None:
        names = " ".join(f"{kind}quorate-{ordinal}" for kind in ("pvc/data-", "pod/") for ordinal in ordinals)
        self.delete_pods(f"kubectl delete {names} --ignore-not-found")

    def restart_members(self) -> None:
        self.delete_pods(shlex.join(["kubectl", "delete", "pods", *MEMBERS]))

    def await_log(self, ordinal: int, text: str) -> str:
        return self.cluster.await_output(text, "logs", f"quorate-{ordinal}")

    def scale(self, replicas: int) -> None:
        """Stops or starts pods behind the chart's back."""
        self.cluster.kubectl("scale", "statefulset/quorate", f"--replicas={replicas}")
        wait(lambda: len(self.pods()) == replicas, self.describe)
