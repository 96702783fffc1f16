import contextlib
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import images
import pytest
from images import Image
from kubeadm import Kubernetes
from nodes import Network
from release import CHART, Release

from harness import releases


@pytest.fixture(scope="session")
def image(tmp_path_factory: pytest.TempPathFactory) -> Image:
    if archive := os.environ.get("QUORATE_IMAGE"):
        return Image.read(Path(archive))
    binary = Path(os.environ["QUORATE_BINARY"])
    version = images.output(binary, "version").partition("Quorate Version: ")[2].split()[0]
    commands = ["quorate", "etcd", "etcdctl", "etcdutl"]
    return images.build(tmp_path_factory.mktemp("image"), f"localhost/quorate:{version}", binary, commands)


def create_volumes(cluster: Kubernetes, count: int) -> None:
    """Every node can mount them, like network storage. They belong to root and are never reused, like new disks."""
    default = {"name": "shared", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
    objects = [{"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": default, "provisioner": "test/none"}]
    objects[0]["volumeBindingMode"] = "WaitForFirstConsumer"
    anywhere = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}]}
    for name in (f"volume{number}" for number in range(count)):
        (cluster.network.shared / name / "lost+found").mkdir(mode=0o700, parents=True)
        spec = {
            "storageClassName": "shared",
            "capacity": {"storage": "20Gi"},
            "accessModes": ["ReadWriteOnce"],
            "local": {"path": f"/shared/{name}"},
            "nodeAffinity": {"required": anywhere},
        }
        objects.append({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec})
    cluster.apply(*objects)


@pytest.fixture(scope="module")
def cluster(image: Image, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Kubernetes]:
    with contextlib.closing(Network(tmp_path_factory.mktemp("chart"))) as network:
        made = Kubernetes(network)
        for _ in range(3):
            made.add_node().load(image)
        made.first.run("ctr", "-n", "k8s.io", "images", "tag", image.name, f"localhost/etcd:{image.tag}")
        # On a busy machine they would lose their leases and restart.
        alone = {"extraArgs": [{"name": "leader-elect", "value": "false"}]}
        etcd = {"local": {"imageRepository": "localhost", "imageTag": image.tag}}
        made.init("current", {"etcd": etcd, "controllerManager": alone, "scheduler": alone})
        for node in network.nodes[1:]:
            made.join(node)
        made.start_services()
        create_volumes(made, 90)
        shutil.copytree(releases.ROOT / CHART, made.first.home / CHART)
        yield made


@pytest.fixture
def release(cluster: Kubernetes, image: Image, request: pytest.FixtureRequest) -> Iterator[Release]:
    with contextlib.closing(Release(cluster, image, request.node.name.replace("_", "-")[:30].strip("-"))) as made:
        yield made
