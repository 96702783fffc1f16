"""What the Helm chart renders and refuses, alone and as a subchart."""

import base64
import json
import re
import shutil

import pytest
import yaml

from harness import releases
from harness.chart import CHART, EVERYTHING, helm, needs_helm, render
from harness.hosts import run
from harness.pki import openssl

pytestmark = needs_helm
RESTORE = {"restore": {"from": "s3://bucket"}}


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


@pytest.mark.parametrize(("config", "compacts"), [({}, True), ({"nospace-auto-compact": False}, False)])
def test_compaction_near_the_quota_is_on_unless_it_is_turned_off(config, compacts):
    file = render({"config": config})["ConfigMap", "quorate"]["data"]["member-0.yaml"]
    assert yaml.safe_load(file)["nospace-auto-compact"] is compacts


@pytest.mark.parametrize(("kind", "name"), [("StatefulSet", "quorate"), ("Deployment", "quorate-proxy")])
def test_a_pod_keeps_its_settings_until_an_update_reaches_it(kind, name):
    objects = render({"config": {"log-level": "debug"}, "proxy": {"enabled": True, "config": {"log-level": "debug"}}})
    template = objects[kind, name]["spec"]["template"]
    assert all(volume.get("configMap", {}).get("name") != name for volume in template["spec"]["volumes"])
    for file, text in objects["ConfigMap", name]["data"].items():
        own = yaml.safe_load(template["metadata"]["annotations"][f"quorate/{file}"])
        assert own["log-level"] == "debug" and own == yaml.safe_load(text)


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
        ({"replicaCount": 5}, "replicaCount: use size"),
        ({"size": 5, "replicas": 3}, "replicas (3) is less than size (5)"),
        ({"config": {"peer-transport-security": {"client-cert-auth": False}}}, "client-cert-auth is set by the chart"),
        ({"config": {"force-new-cluster": True}}, "config.force-new-cluster does not work"),
        ({"tls": None}, "tls"),
        ({"tls": {"serverSecret": "s"}}, "name all of them or none"),
        ({"auth": {"users": [{"name": "app"}]}}, "needs auth.enabled"),
        ({"persistence": {"size": "1Gi"}}, "persistence: use storage.size"),
        ({"auth": {"rbac": {"create": True}}, "parentValues": ["auth.rbac"]}, "set auth.enabled"),
        ({"auth": {"tls": {"enabled": False}}, "parentValues": ["auth.tls"]}, "contradicts tls.mode"),
        ({"replicaCount": 1, "parentValues": ["replicaCount"]}, "replicaCount is 1, but size is 3"),
        ({"service": {"prot": 1}}, "service.prot"),
        ({"image": {"repository": "bitnamilegacy/etcd"}}, "must name Quorate's image"),
        ({"tls": {"mode": "password"}}, "needs auth.enabled"),
    ],
)
def test_bad_values_are_named(values, message):
    done = helm("template", "quorate", values=values)
    assert done.returncode != 0 and message in done.stderr


def pod_templates(objects):
    return [each["spec"]["template"] for (kind, _), each in objects.items() if kind in ("StatefulSet", "Deployment", "Job")]


def test_the_template_and_the_schema_know_the_same_values():
    schema = json.loads((CHART / "values.schema.json").read_text())
    for prefix, names in yaml.safe_load((CHART / "value-names.yaml").read_text())["known"].items():
        assert set(names) == set((schema["properties"][prefix[:-1]] if prefix else schema)["properties"])


@pytest.mark.parametrize("size", [0, 3])
def test_every_pod_follows_the_values(size):
    placement = {"nodeSelector": {"pool": "db"}, "tolerations": [{"operator": "Exists"}], "priorityClassName": "high"}
    values = {"size": size, "commonLabels": {"team": "a"}, "podLabels": {"tier": "b"}, "commonAnnotations": {"owner": "c"}}
    values["nodeAffinity"] = {"preferredDuringSchedulingIgnoredDuringExecution": []}
    values["global"] = {"imageRegistry": "mirror.test", "imagePullSecrets": ["one", {"name": "two"}]}
    objects = render(EVERYTHING | RESTORE | placement | values, "--api-versions=security.openshift.io/v1")
    assert {(each["metadata"]["labels"]["team"], each["metadata"]["annotations"]["owner"]) for each in objects.values()} == {
        ("a", "c")
    }
    assert len(pod_templates(objects)) == (6 if size else 4)
    for template in pod_templates(objects):
        spec = template["spec"]
        assert {"team", "tier"} <= template["metadata"]["labels"].keys() and placement.items() <= spec.items()
        assert spec["affinity"]["nodeAffinity"] == values["nodeAffinity"]
        assert spec["imagePullSecrets"] == [{"name": "one"}, {"name": "two"}]
        assert spec["securityContext"].keys() == {"runAsNonRoot", "fsGroupChangePolicy", "seccompProfile"}
        for container in spec.get("initContainers", []) + spec["containers"]:
            assert container["image"].startswith("mirror.test/quorate:")
            assert container["resources"]["requests"].keys() == {"cpu", "memory"}


def test_claims_and_cas_are_kept_and_every_claim_has_a_pod():
    objects = render(EVERYTHING | RESTORE | {"size": 0})
    claims = {name for kind, name in objects if kind == "PersistentVolumeClaim"}
    volumes = objects["Job", "quorate-restore-1"]["spec"]["template"]["spec"]["volumes"]
    used = {each["persistentVolumeClaim"]["claimName"] for each in volumes if "persistentVolumeClaim" in each}
    assert used == claims == {"data-quorate-0", "quorate-backup"}
    others = [("Secret", "quorate-peer-ca"), ("Secret", "quorate-client-ca"), ("ConfigMap", "quorate-restore-requested")]
    for key in [("PersistentVolumeClaim", name) for name in claims] + others:
        annotations = objects[key]["metadata"]["annotations"]
        assert annotations["helm.sh/resource-policy"] == "keep"
        assert annotations["argocd.argoproj.io/sync-options"] == "Prune=false,Delete=false"


def test_a_request_keeps_its_id_and_restarts_no_member():
    """Records and backups store these IDs."""
    requests = {"restore-0f48c3b76a1daeca": RESTORE, "empty-f05cd59188477847": {"bootstrap": {"empty": 20261218}}}
    requests["restore-f05cd59188477847"] = {"restore": {"from": "/any", "id": "20261218"}}
    members = render({})["StatefulSet", "quorate"]
    for request, values in requests.items():
        objects = render(values)
        assert request in json.loads(objects["ConfigMap", "quorate-size"]["data"]["bootstrap"]).values()
        assert objects["StatefulSet", "quorate"] == members


def test_with_cert_manager_a_second_rendering_is_the_same():
    values = EVERYTHING | RESTORE | {"tls": {"certManager": True}}
    objects = render(values)
    assert objects == render(values)
    certificates = [each["spec"] for (kind, _), each in objects.items() if kind == "Certificate"]
    assert {each["secretName"] for each in certificates} == {name for kind, name in render(EVERYTHING) if kind == "Secret"}
    assert all(("Issuer", each["issuerRef"]["name"]) in objects for each in certificates)
    assert {each["secretName"] for each in certificates if "commonName" not in each} == {"quorate-app-tls", "quorate-proxy-tls"}


@pytest.fixture
def parent(tmp_path):
    shutil.copytree(CHART, tmp_path / "charts/quorate")
    dependency = {"name": "quorate", "version": ">=0.0.0-0", "alias": "etcd", "condition": "etcd.enabled"}
    chart = {"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": [dependency]}
    (tmp_path / "Chart.yaml").write_text(json.dumps(chart))
    return lambda values: render(values | {"global": {"storageClass": "fast"}}, release="shop", chart=tmp_path)


def test_an_alias_keeps_the_released_names_selectors_and_claims(parent):
    spec = parent({})["StatefulSet", "shop-quorate"]["spec"]
    assert (spec["serviceName"], list(spec["selector"]["matchLabels"].values())) == (
        "shop-quorate-peers",
        ["quorate", "shop", "member"],
    )
    (claim,) = spec["volumeClaimTemplates"]
    assert claim["metadata"] == {"name": "data"} and claim["spec"].keys() == {"accessModes", "resources"}
    assert not parent({"etcd": {"enabled": False}})


@pytest.mark.parametrize(("section", "service"), [("APISIX", "shop-etcd"), ("Milvus", "shop-etcd-headless")])
def test_the_documented_values_give_the_service_that_the_parent_expects(parent, section, service):
    text = (releases.ROOT / "docs/helm-bitnami.md").read_text()
    objects = parent(yaml.safe_load(re.search(rf"## {section}.*?```yaml(.*?)```", text, re.S)[1]))
    assert objects["Service", service]["spec"]["ports"][0]["port"] == 2379
    assert objects["StatefulSet", "shop-etcd"]["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"] == "fast"
