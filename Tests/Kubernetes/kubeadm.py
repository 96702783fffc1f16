"""A Kubernetes cluster that kubeadm creates on test nodes."""

import json
import shutil
from pathlib import Path

import images
import yaml
from nodes import PROGRAMS, SECONDS, Network, Node, wait

API = "kubeadm.k8s.io/v1beta4"
TOKEN = "tested.0123456789abcdef"
CERTIFICATE_KEY = "0123456789abcdef" * 4
#: They concern this machine, images from a registry, and the CoreDNS add-on, which is not installed.
IGNORED_CHECKS = ["SystemVerification", "ImagePull", "CreateJob", "NumCPU", "CoreDNSUnsupportedPlugins", "CoreDNSMigration"]
REGISTRATION = {"imagePullPolicy": "Never", "taints": [], "ignorePreflightErrors": IGNORED_CHECKS}
#: kubeadm's own, but with a cache for the cluster's domain too, as many clusters have.
COREFILE = """.:53 {
    errors
    cache 30
    kubernetes cluster.local in-addr.arpa ip6.arpa {
        kubeconfig /etc/kubernetes/admin.conf kubernetes-admin@kubernetes
        pods insecure
        ttl 30
    }
}
"""


def version_of(release: str) -> str:
    return images.output(PROGRAMS / release / "bin/kubeadm", "version", "-o", "short").strip()


class Kubernetes:
    """node1 is the first control-plane node. Every node accepts pods."""

    def __init__(self, network: Network) -> None:
        self.network = network

    @property
    def first(self) -> Node:
        return self.network.nodes[0]

    def add_node(self) -> Node:
        node = self.network.add_node()
        self.load(node, "localhost/pause:1", Path(shutil.which("catatonit")), ["pause", "-P"])
        return node

    def load(self, node: Node, name: str, program: Path, entry_point: list[str] | None = None) -> None:
        command = name.rpartition("/")[2].partition(":")[0]
        image = images.build(self.network.folder, name, program, [command], entry_point)
        node.load(image)
        image.archive.unlink()

    def install_control_plane(self, node: Node, release: str) -> None:
        """Selects kubeadm and the kubelet of a release, "current" or "previous", and loads its images."""
        node.shell(f"mkdir -p bin; ln -sf /opt/kubernetes/{release}/bin/{{kubeadm,kubelet}} bin")
        for name in ("kube-apiserver", "kube-controller-manager", "kube-scheduler"):
            self.load(node, f"registry.k8s.io/{name}:{version_of(release)}", PROGRAMS / release / "bin" / name)

    def kubeadm(self, node: Node, command: list[str], *documents: dict) -> None:
        (node.home / "kubeadm.yaml").write_text(yaml.safe_dump_all(documents))
        node.run("kubeadm", *command, "--config=kubeadm.yaml")

    def init(self, release: str, settings: dict) -> None:
        """`settings` extends the ClusterConfiguration."""
        self.install_control_plane(self.first, release)
        start = {
            "apiVersion": API,
            "kind": "InitConfiguration",
            "bootstrapTokens": [{"token": TOKEN}],
            "certificateKey": CERTIFICATE_KEY,
            "nodeRegistration": REGISTRATION,
            "skipPhases": ["addon"],
        }
        cluster = {
            "apiVersion": API,
            "kind": "ClusterConfiguration",
            "kubernetesVersion": version_of(release),
            "controlPlaneEndpoint": f"{self.first.address}:6443",
        }
        kubelet = {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "cgroupDriver": "cgroupfs",
            "clusterDNS": [self.first.address],
            # How soon a changed ConfigMap reaches the pods; the default is a minute.
            "syncFrequency": "15s",
            # Lowering it may not be permitted.
            "oomScoreAdj": int(Path("/proc/self/oom_score_adj").read_text()),
            # The state of this machine must not evict pods or delete images.
            "failSwapOn": False,
            "localStorageCapacityIsolation": False,
            "imageGCHighThresholdPercent": 100,
            "evictionHard": {"memory.available": "0%"},
        }
        self.kubeadm(self.first, ["init", "--upload-certs"], start, cluster | settings, kubelet)

    def join(self, node: Node, control_plane: bool = False) -> None:
        discovery = {"apiServerEndpoint": f"{self.first.address}:6443", "token": TOKEN, "unsafeSkipCAVerification": True}
        settings = {"nodeRegistration": REGISTRATION, "discovery": {"bootstrapToken": discovery}}
        if control_plane:
            settings["controlPlane"] = {"certificateKey": CERTIFICATE_KEY}
        self.kubeadm(node, ["join"], {"apiVersion": API, "kind": "JoinConfiguration"} | settings)

    def start_services(self) -> None:
        """Runs CoreDNS and kube-proxy as processes of the nodes, which spares their images."""
        (self.first.home / "Corefile").write_text(COREFILE)
        self.first.start("coredns.log", "coredns")
        shutil.copy(self.first.disk / "kubernetes/admin.conf", self.network.shared)
        for node in self.network.nodes:
            # The size of the connection table has no namespace.
            flags = ["--kubeconfig=/shared/admin.conf", "--cluster-cidr=10.244.0.0/16", "--conntrack-max-per-core=0"]
            node.start("kube-proxy.log", "kube-proxy", *flags)
        self.kubectl("wait", "nodes", "--all", "--for=condition=Ready", f"--timeout={SECONDS}s")

    def kubectl(self, *words: object, stdin: str = "") -> str:
        return self.first.run("kubectl", *words, stdin=stdin).stdout

    def get(self, *words: object) -> dict:
        return json.loads(self.kubectl("get", *words, "-o", "json"))

    def apply(self, *documents: dict) -> None:
        self.kubectl("apply", "-f", "-", stdin=yaml.safe_dump_all(documents))

    def await_output(self, expected: str, *words: object) -> str:
        """Repeats a kubectl command until it succeeds and prints `expected`."""
        last = ""

        def attempt() -> bool:
            nonlocal last
            done = self.first.run("kubectl", *words, check=False)
            last = done.stdout + done.stderr
            return done.returncode == 0 and expected in done.stdout

        wait(attempt, lambda: f"{expected!r} from {words}, but: {last}")
        return last
