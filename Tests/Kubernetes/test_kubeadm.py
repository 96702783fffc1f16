"""kubeadm's stacked etcd on Quorate's image, with the commands of docs/kubernetes.md as they are written."""

import contextlib
import datetime
import functools
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from images import Image
from kubeadm import IGNORED_CHECKS, Kubernetes, version_of
from nodes import Network, Node, wait
from writes import Writes

from harness import releases
from harness.runbook import PAGES, blocks

PAGE = "kubernetes.md"
PKI = "/etc/kubernetes/pki/etcd"
TLS_FILES = [f"{PKI}/ca.crt", f"{PKI}/healthcheck-client.crt", f"{PKI}/healthcheck-client.key"]
REPLACE = "Replace a failed control-plane host"
EXEC = ["-n", "kube-system", "exec"]


class ControlPlane(Kubernetes):
    """The manual has three nodes. Two are enough for procedures that need no quorum without one of them."""

    def __init__(self, network: Network, image: Image) -> None:
        super().__init__(network)
        self.image = image
        self.nodes = network.nodes

    def add_node(self) -> Node:
        node = super().add_node()
        shutil.copy(self.image.archive, node.home / f"quorate_{self.image.tag}_amd64.oci.tar")
        node.shell(self.commands("Stacked etcd", node)[0])
        return node

    def commands(self, section: str, node: Node) -> list[str]:
        """The blocks of a section of the manual, with that node in the place of node1."""

        def adapt(text: str) -> str:
            own, flag, members = text.replace("VERSION", self.image.tag).partition("--initial-cluster ")
            own = own.replace("node1", node.name).replace("10.0.8.1", node.address)
            return own.replace("--members 3", f"--members {len(self.nodes)}") + flag + members.partition(",node3")[0]

        return [adapt(block.text) for block in blocks(PAGE) if block.section == section]

    def follow(self, node: Node, block: str) -> str:
        """Runs a block in a shell that has the manual's `quorate` function. Returns and prints both output streams."""
        output = node.shell(f"exec 2>&1\n{self.commands('Run commands', node)[-1]}\n{block}")
        print(f"{node.name}:\n{block}\n{output}")
        return output

    def join_new_host(self) -> None:
        node = self.add_node()
        self.install_control_plane(node, "current")
        command = self.follow(self.first, self.commands(REPLACE, self.first)[1]).splitlines()[-1]
        node.shell(f"{command} --ignore-preflight-errors {','.join(IGNORED_CHECKS)}")

    def documented_settings(self) -> dict:
        (text,) = (each for each in re.findall(r"```yaml\n(.*?)```", (PAGES / PAGE).read_text(), re.S) if "imageTag" in each)
        return yaml.safe_load(text.replace("VERSION", self.image.tag))

    def create(self, release: str, settings: dict) -> Writes:
        self.init(release, settings)
        writes = Writes(self.first, TLS_FILES, "localhost", [node.address for node in self.nodes])
        for node in self.nodes[1:]:
            self.install_control_plane(node, release)
            self.join(node, control_plane=True)
        return writes

    def set_etcd_image(self, tag: str) -> None:
        stored = self.get("-n", "kube-system", "configmap", "kubeadm-config")
        settings = yaml.safe_load(stored["data"]["ClusterConfiguration"])
        settings["etcd"]["local"] |= {"imageRepository": "localhost", "imageTag": tag}
        self.apply(stored | {"data": {"ClusterConfiguration": yaml.safe_dump(settings)}})

    def upgrade(self) -> None:
        for node, command in zip(self.nodes, (["apply", version_of("current"), "--yes"], ["node"]), strict=True):
            self.install_control_plane(node, "current")
            node.run("kubeadm", "upgrade", *command, "--skip-phases=addon", "--ignore-preflight-errors", ",".join(IGNORED_CHECKS))

    def etcdctl(self, node: Node, *words: str) -> str:
        flags = [f"--{name}={path}" for name, path in zip(("cacert", "cert", "key"), TLS_FILES, strict=True)]
        return self.await_output("", *EXEC, f"etcd-{node.name}", "--", "etcdctl", "--command-timeout=30s", *flags, *words)

    def await_member(self, node: Node, tag: str) -> None:
        field = "-o=jsonpath={.spec.containers[0].image} {.status.containerStatuses[0].ready}"
        self.await_output(f"localhost/etcd:{tag} true", "-n", "kube-system", "get", "pod", f"etcd-{node.name}", field)
        self.await_output("healthy   member http://127.0.0.1:2381", *EXEC, f"etcd-{node.name}", "--", "quorate", "status")

    def check(self, writes: Writes, tag: str) -> None:
        writes.await_progress()
        for node in self.nodes:
            self.await_member(node, tag)
            writes.check(functools.partial(self.etcdctl, node))


@pytest.fixture
def cluster(image: Image, tmp_path: Path) -> Iterator[ControlPlane]:
    with contextlib.closing(Network(tmp_path)) as network:
        made = ControlPlane(network, image)
        for _ in range(2):
            made.add_node()
        yield made


def test_init_join_and_upgrade(cluster: ControlPlane) -> None:
    writes = cluster.create("previous", cluster.documented_settings())
    cluster.check(writes, cluster.image.tag)
    assert "2 of 2 voters healthy" in cluster.first.shell(cluster.commands("Stacked etcd", cluster.first)[1])

    # The upgrade of Kubernetes also installs a later release of Quorate.
    later = "9.0.0"
    for node in cluster.nodes:
        node.run("ctr", "-n", "k8s.io", "images", "tag", cluster.image.name, f"localhost/etcd:{later}")
    cluster.set_etcd_image(later)
    cluster.upgrade()
    cluster.await_output(f"Server Version: {version_of('current')}", "version")
    cluster.check(writes, later)


def test_migration_backup_and_restore(cluster: ControlPlane) -> None:
    etcd = releases.newest("3.5")
    for node in cluster.nodes:
        cluster.load(node, "registry.k8s.io/etcd:3.5.30-0", Path(etcd.etcd).resolve())
    writes = cluster.create("current", {"etcd": {"local": {"imageTag": "3.5.30-0"}}})
    for node in cluster.nodes:
        node.shell(*cluster.commands("Migrate or upgrade", node))
        cluster.await_member(node, cluster.image.tag)
    cluster.check(writes, cluster.image.tag)

    for node in cluster.nodes:
        shutil.copy(releases.ROOT / "packaging/container/backup-static-pod.yaml", node.home)
        node.shell(cluster.commands("Back up", node)[0])
    backup = [*EXEC, "quorate-backup-node1", "--", "quorate"]
    cluster.await_output("newest full backup", *backup, "status")
    assert " revision " in cluster.first.shell(cluster.commands("Back up", cluster.first)[1])

    cluster.kubectl("create", "configmap", "before")
    writes.await_progress()
    writes.stop()
    moment = datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    dry_run = ["backup", "restore", "--at", moment, "--prefix", writes.prefix, "--into-cluster", "--dry-run"]
    cluster.await_output("", *backup, *dry_run)
    cluster.kubectl("delete", "configmap", "before")
    cluster.kubectl("create", "configmap", "after")

    snapshot, stop, _, start, check = cluster.commands("Restore", cluster.first)
    assert "--bump-revision 1000000000" in cluster.follow(cluster.first, re.sub(r"--at \S+", f"--at {moment}", snapshot))
    shutil.copy(cluster.first.disk / "lib/quorate/restore.db", cluster.nodes[1].disk / "lib/quorate")
    for node in cluster.nodes:
        node.shell(stop)
    for node in cluster.nodes:
        cluster.follow(node, cluster.commands("Restore", node)[2])
    for node in cluster.nodes:
        node.shell(start)
    cluster.follow(cluster.first, check)

    assert "configmap/after" not in cluster.await_output("configmap/before", "get", "configmaps", "-o", "name")
    for node in cluster.nodes:
        cluster.await_member(node, cluster.image.tag)
        writes.check(functools.partial(cluster.etcdctl, node))
    # The controllers, the scheduler and the kubelets work with the restored data.
    cluster.kubectl("create", "deployment", "restored", "--image=localhost/pause:1")
    cluster.await_output("1/1", "get", "deployment", "restored")
    wait(lambda: re.search(r"up to revision 1\d{9} ", cluster.await_output("", *backup, "status")), "backups resume")


def overwrite(file: Path, offset: int, count: int) -> None:
    with file.open("r+b") as opened:
        opened.seek(offset)
        opened.write(b"\xff" * count)


def test_repair_replacement_and_quorum_loss(cluster: ControlPlane) -> None:
    first, second, third = *cluster.nodes, cluster.add_node()
    writes = cluster.create("current", cluster.documented_settings())
    cluster.check(writes, cluster.image.tag)
    with_kubectl, with_containerd, _ = cluster.commands("Run commands", first)
    assert cluster.follow(first, with_kubectl).count(", started, ") == 3

    # The first node's manifest lists no other member, so it must learn the cluster from the repair's record.
    for node, source, file, offset, count, expected in [
        (third, first, "snap/db", 0, 16384, "now has the data of"),
        (first, second, "wal/0000000000000000-0000000000000000.wal", 4096, 64, "was added as a learner"),
    ]:
        stop, repair, start = cluster.commands("Repair a member", source)
        cluster.follow(node, stop)
        overwrite(node.disk / "lib/etcd/member" / file, offset, count)
        assert expected in cluster.follow(node, repair)
        assert "All members have the same data" in cluster.follow(node, start)
        cluster.check(writes, cluster.image.tag)

    remove, _, check = cluster.commands(REPLACE, first)
    cluster.network.lose_last_node()
    writes.await_progress()
    cluster.follow(first, remove)
    cluster.join_new_host()
    cluster.follow(first, check)
    cluster.check(writes, cluster.image.tag)

    # Only writes that node1 has stored can survive.
    writes.stop()
    writes.check(functools.partial(cluster.etcdctl, first))
    for _ in range(2):
        cluster.network.lose_last_node()
    wait(lambda: "no leader" in cluster.follow(first, f"{with_containerd} || true"), "node1 reports the loss")
    stop, force, start, delete_nodes = cluster.commands("Recover from quorum loss", first)
    for block in (stop, force, start):
        cluster.follow(first, block)
    cluster.await_output("node2", "get", "nodes")
    cluster.follow(first, delete_nodes)
    first.run("systemctl", "restart", "kubelet")
    cluster.join_new_host()

    # A restart must not remove the new member.
    stop, _, start = cluster.commands("Repair a member", first)
    cluster.follow(first, stop)
    assert "All members have the same data" in cluster.follow(first, start)
    for node in cluster.nodes:
        cluster.await_member(node, cluster.image.tag)
        writes.check(functools.partial(cluster.etcdctl, node))
