"""A deleted namespace comes back while kube-apiserver and kube-controller-manager run. Pods need no kubelet to be counted."""

import base64
import contextlib
import json

import pytest

from harness.backup import Backup, quiet_second
from harness.daemon import poll, quorate
from harness.kubernetes import MARKS, ControlPlane

pytestmark = MARKS

ENCRYPTION = {
    "apiVersion": "apiserver.config.k8s.io/v1",
    "kind": "EncryptionConfiguration",
    "resources": [
        {
            "resources": ["secrets"],
            "providers": [{"aescbc": {"keys": [{"name": "k", "secret": base64.b64encode(b"k" * 32).decode()}]}}],
        }
    ],
}
SCHEMA = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
DEFINITION = {
    "group": "example.com",
    "scope": "Namespaced",
    "names": {"kind": "Widget", "plural": "widgets"},
    "versions": [{"name": "v1", "served": True, "storage": True, "schema": SCHEMA}],
}
KEPT = "deployments,statefulsets,services,secrets,widgets,persistentvolumeclaims,serviceaccounts"


def create(plane, version, kind, name, namespace="default", metadata=None, **fields):
    body = {"apiVersion": version, "kind": kind, "metadata": {"name": name} | (metadata or {})} | fields
    return json.loads(plane.run("create", "-n", namespace, "-f", "-", "-o", "json", typed=json.dumps(body)).stdout)


def workload(name, replicas):
    pod = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": "c", "image": "none"}]}}
    return {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": pod}


def fill(plane, namespace):
    plane.run("create", "namespace", namespace)
    create(plane, "apps/v1", "Deployment", "web", namespace, spec=workload("web", 2))
    claim = {
        "metadata": {"name": "data"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
    }
    database = workload("db", 3) | {"podManagementPolicy": "Parallel", "volumeClaimTemplates": [claim]}
    create(plane, "apps/v1", "StatefulSet", "db", namespace, spec=database)
    create(
        plane, "v1", "Service", "web", namespace, spec={"type": "NodePort", "selector": {"app": "web"}, "ports": [{"port": 80}]}
    )
    create(plane, "v1", "Secret", "password", namespace, stringData={"password": namespace})
    widget = create(plane, "example.com/v1", "Widget", "widget", namespace, spec={"size": 7})
    owner = {
        "apiVersion": "example.com/v1",
        "kind": "Widget",
        "name": "widget",
        "uid": widget["metadata"]["uid"],
        "controller": True,
    }
    create(plane, "v1", "Secret", "generated", namespace, {"ownerReferences": [owner]}, stringData={"password": "of the widget"})


def items(plane, namespace, resources):
    return json.loads(plane.run("get", resources, "-n", namespace, "-o", "json").stdout)["items"]


def identities(plane, namespace, resources):
    found = items(plane, namespace, resources)
    return {
        (each["kind"], each["metadata"]["name"]): (each["metadata"]["uid"], each.get("spec"), each.get("data")) for each in found
    }


def wait_for_pods(plane, namespace):
    def has_settled():
        found = items(plane, namespace, "pods,replicasets,statefulsets")
        counts = sorted((each["kind"], each["status"].get("replicas", 0)) for each in found)
        return counts == [("Pod", 0)] * 5 + [("ReplicaSet", 2), ("StatefulSet", 3)]

    poll(has_settled, f"two and three pods in {namespace}", 0.5)


@pytest.mark.timeout(600)
def test_a_deleted_namespace_is_restored_in_one_command(daemons, tmp_path):
    member = daemons(quorate(), "m").start()
    backup = Backup(member, tmp_path)
    (tmp_path / "encryption").write_text(json.dumps(ENCRYPTION))
    flags = ["--etcd-prefix=/clusters/one", f"--encryption-provider-config={tmp_path}/encryption"]
    plane = ControlPlane(f"http://{member.endpoint.removeprefix('http://')}", tmp_path / "api", *flags)
    with contextlib.closing(plane), backup.serving():
        create(plane, "apiextensions.k8s.io/v1", "CustomResourceDefinition", "widgets.example.com", spec=DEFINITION)
        plane.run("wait", "--for=condition=established", "crd/widgets.example.com")
        plane.start_controllers()
        fill(plane, "shop")
        wait_for_pods(plane, "shop")
        assert member.client.get(b"/clusters/one/secrets/shop/password").startswith(b"k8s:enc:")
        before, old_pods = identities(plane, "shop", KEPT), identities(plane, "shop", "pods")
        restore = ["restore", "--at", quiet_second(), "--kubernetes-namespace", "shop", "--into-cluster"]
        fill(plane, "shop-new")
        wait_for_pods(plane, "shop-new")
        neighbour = identities(plane, "shop-new", KEPT + ",pods")

        create(plane, "v1", "ConfigMap", "hold", "shop", {"finalizers": ["example.com/hold"]})
        plane.run("delete", "namespace", "shop", "--wait=false")
        poll(lambda: "is terminating" in backup(*restore, code=1), "a refusal")
        plane.run("patch", "configmap", "hold", "-n", "shop", "-p", '{"metadata":{"finalizers":null}}')
        plane.run("wait", "--for=delete", "namespace/shop", "--timeout=55s")

        # Another Service takes the node port.
        port = before["Service", "web"][1]["ports"][0]["nodePort"]
        create(plane, "v1", "Service", "rival", spec={"type": "NodePort", "ports": [{"port": 80, "nodePort": port}]})
        assert f"node port {port} now belongs to Service default/rival" in backup.attempt(*restore, "--dry-run").stdout
        plane.run("delete", "service", "rival")

        planned = backup(*restore, "--dry-run")
        assert "+ Deployment: web\n" in planned and "+ Secret: generated, password\n" in planned and "Pod (5)" in planned
        assert member.client.get(b"/clusters/one/namespaces/shop") is None
        print(backup(*restore))
        wait_for_pods(plane, "shop")
        poll(lambda: items(plane, "shop", "endpointslices"), "the Service's endpoints", 0.5)
        assert identities(plane, "shop", KEPT) == before
        assert not {uid for uid, *_ in old_pods.values()} & {uid for uid, *_ in identities(plane, "shop", "pods").values()}
        assert identities(plane, "shop-new", KEPT + ",pods") == neighbour
        assert "\n0 added\n" in backup(*restore)
