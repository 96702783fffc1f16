"""Runs the archive that QUORATE_IMAGE names, and the examples in packaging/container. Needs root: see `make test-image`."""

import json
import os
import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from containers import Container, Engine, Host, run

from harness import releases
from harness.daemon import poll
from harness.pki import LOOPBACK, Authority
from harness.timing import DEADLINE

ARCHIVE = Path(os.environ["QUORATE_IMAGE"])
EXAMPLES = releases.ROOT / "packaging" / "container"
PKI = "/etc/kubernetes/pki/etcd"
ETCDCTL = ["etcdctl", "--dial-timeout=30s", "--command-timeout=30s"]
TLS = ["--endpoints=https://127.0.0.1:2379", f"--cacert={PKI}/ca.crt", f"--cert={PKI}/peer.crt", f"--key={PKI}/peer.key"]
#: Not in the image's /etc/passwd, like the users that OpenShift assigns.
ARBITRARY_USER = 1000680000


def example(name: str) -> dict:
    return yaml.safe_load((EXAMPLES / name).read_text())


def archived(name: str) -> dict | list:
    with tarfile.open(ARCHIVE) as archive:
        return json.load(archive.extractfile(name))


def blob(descriptor: dict) -> str:
    return "blobs/" + descriptor["digest"].replace(":", "/")


@pytest.fixture(scope="module", autouse=True)
def usual_umask() -> Iterator[None]:
    """Containers without root must be able to read the unpacked image and the certificates."""
    before = os.umask(0o022)
    yield
    os.umask(before)


@pytest.fixture(scope="module")
def unpacked(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """umoci verifies the digests, and derives the runtime configuration from the image's."""
    assert os.geteuid() == 0, "these tests need root"
    folder = tmp_path_factory.mktemp("image")
    run("tar", "-xf", ARCHIVE, "-C", folder)
    name = archived("index.json")["manifests"][0]["annotations"]["org.opencontainers.image.ref.name"]
    run("umoci", "unpack", "--image", f"{folder}:{name}", folder / "bundle")
    return folder / "bundle"


@pytest.fixture
def engine(unpacked: Path, tmp_path: Path) -> Iterator[Engine]:
    made = Engine(unpacked, tmp_path)
    yield made
    made.close()


class StaticPod:
    def __init__(self, engine: Engine, user: int) -> None:
        self.engine, self.user = engine, user
        self.host = engine.host(1)
        (self.spec,) = example("static-pod.yaml")["spec"]["containers"]
        self.ca = Authority(engine.folder / "ca")
        files = {"ca.crt": self.ca.certificate}
        for name in ("server", "peer"):
            pair = self.ca.issue(name, names=f"{LOOPBACK},IP:{self.host.address}")
            files |= {f"{name}.crt": pair.certificate, f"{name}.key": pair.key}
        paths = {mount["name"]: mount["mountPath"] for mount in self.spec["volumeMounts"]}
        self.volumes = {paths["etcd-data"]: engine.volume("data", user)}
        self.read_only = {paths["etcd-certs"]: engine.volume("certificates", user, files)}

    def start(self, etcd: Path | None = None) -> Container:
        """With `etcd`, runs that binary instead of the image's."""
        command, mounts = self.spec["command"], self.read_only
        if etcd:
            command, mounts = ["/opt/etcd", *command[1:]], mounts | {"/opt/etcd": etcd}
        container = self.engine.start(self.host, command, self.user, self.volumes, mounts)
        for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
            container.await_probe(self.host, self.spec[probe])
        return container


def test_contents(unpacked: Path) -> None:
    root = unpacked / "rootfs"
    assert ARCHIVE.stat().st_size < 20_000_000
    programs = {str(path.relative_to(root)) for path in root.rglob("*bin/*") if not path.is_dir()}
    assert programs == {f"usr/local/bin/{name}" for name in ("etcd", "etcdctl", "etcdutl", "quorate")}
    assert (root / "etc/ssl/certs/ca-certificates.crt").read_text().count("BEGIN CERTIFICATE") > 100
    packages = {path.name for path in (root / "var/lib/dpkg/status.d").iterdir()}
    assert packages > {"libc6", "ca-certificates"}
    assert {path.parent.name for path in root.glob("usr/share/doc/*/copyright")} == packages | {"quorate"}


def test_docker_finds_the_same_image() -> None:
    (docker,) = archived("manifest.json")
    manifest = archived(blob(archived("index.json")["manifests"][0]))
    assert docker == {
        "Config": blob(manifest["config"]),
        "Layers": [blob(layer) for layer in manifest["layers"]],
        "RepoTags": [example("compose.yaml")["services"]["node1"]["image"]],
    }


def test_the_default_command(engine: Engine) -> None:
    data = engine.volume("data")
    member = engine.start(engine.host(1), volumes={"/var/lib/etcd": data})
    member.await_success(*ETCDCTL, "put", "key", "value")
    member.stop()
    assert (data / "default.etcd/member/snap/db").exists()


@pytest.mark.parametrize("user", [0, ARBITRARY_USER])
def test_the_static_pod(engine: Engine, user: int) -> None:
    pod = StaticPod(engine, user)
    member = pod.start()
    assert member.status("NSpid")[-1] == "1"
    assert member.status("Uid")[0] == str(user)
    assert member.execute("quorate", "status").stdout.startswith("healthy   member http://127.0.0.1:2381")
    assert member.execute(*ETCDCTL, *TLS, "put", "key", "value").stdout == "OK\n"
    assert "read-only file system" in member.execute(*ETCDCTL, *TLS, "snapshot", "save", "/tmp/db", check=False).stderr.lower()
    member.execute(*ETCDCTL, *TLS, "snapshot", "save", "/var/lib/etcd/saved.db")
    assert (
        json.loads(member.execute("etcdutl", "snapshot", "status", "/var/lib/etcd/saved.db", "-w", "json").stdout)["revision"]
        == 2
    )
    member.execute(*ETCDCTL, *TLS, "defrag")
    member.stop()

    member = pod.start()
    assert member.execute(*ETCDCTL, *TLS, "get", "key").stdout == "key\nvalue\n"
    member.stop()


def test_the_static_pod_replaces_etcd_and_rolls_back(engine: Engine) -> None:
    pod = StaticPod(engine, 0)
    etcd = Path(releases.newest("3.5").etcd).resolve()
    for count, binary in enumerate([etcd, None, etcd], 1):
        member = pod.start(binary)
        member.execute(*ETCDCTL, *TLS, "put", f"key{count}", "value")
        assert member.execute(*ETCDCTL, *TLS, "get", "key", "--prefix", "--print-value-only").stdout == "value\n" * count
        run(*engine.runc, "kill", member.name, "TERM")
        member.process.wait(DEADLINE)


def test_clients_trust_the_ca_bundle(engine: Engine) -> None:
    pod = StaticPod(engine, 0)
    pod.read_only["/etc/ssl/certs/ca-certificates.crt"] = pod.ca.certificate
    pod.start().execute(*ETCDCTL, *(flag for flag in TLS if not flag.startswith("--cacert")), "get", "key")


def test_the_proxy_daemonset(engine: Engine) -> None:
    pod = StaticPod(engine, 0)
    member = pod.start()
    template = example("proxy-daemonset.yaml")["spec"]["template"]["spec"]
    (spec,) = template["containers"]
    user, host = template["securityContext"]["runAsUser"], engine.host(4)
    pair = pod.ca.issue("proxy", subject="/O=proxies")
    paths = {mount["name"]: mount["mountPath"] for mount in spec["volumeMounts"]}
    secret = engine.volume("secret", user, {"ca.pem": pod.ca.certificate, "cert.pem": pair.certificate, "key.pem": pair.key})
    (allowed,) = spec["env"]
    volumes = {paths["data"]: engine.volume("empty", user)}
    proxy = engine.start(host, spec["command"], user, volumes, {paths["pki"]: secret}, {allowed["name"]: str(ARBITRARY_USER)})
    proxy.await_probe(host, spec["readinessProbe"])
    proxy.await_success(*ETCDCTL, "--endpoints=127.0.0.1:23790", "put", "key", "value")
    assert member.execute(*ETCDCTL, *TLS, "get", "key").stdout == "key\nvalue\n"
    read = [*ETCDCTL, "--endpoints=127.0.0.1:23790", "get", "key"]
    assert engine.start(host, read, ARBITRARY_USER).finish() == "key\nvalue\n"
    other = engine.start(host, read, 65532)
    assert other.process.wait() == 1 and "may not use this proxy" in other.log()
    assert "10.0.8.1:2379" in proxy.execute("quorate", "proxy", "status", "--data-dir=/var/lib/quorate/proxy").stdout
    assert proxy.execute("quorate", "status").stdout.startswith("healthy   proxy ")
    proxy.stop()


def test_the_compose_file(engine: Engine) -> None:
    services = example("compose.yaml")["services"]
    members = []
    for name, service in services.items():
        volume, target = service["volumes"][0].split(":")
        host = engine.host(int(name.removeprefix("node")))
        members.append(engine.start(host, volumes={target: engine.volume(volume)}, environment=service["environment"]))
    for member, service in zip(members, services.values(), strict=True):
        member.await_success(*service["healthcheck"]["test"][1:])
    members[0].await_success(*ETCDCTL, "put", "before", "1")
    members[0].stop()
    members[1].await_success(*ETCDCTL, "put", "after", "2")
    members[2].await_success(*ETCDCTL, "get", "after")
    assert members[2].execute(*ETCDCTL, "get", "", "--prefix", "--print-value-only").stdout == "2\n1\n"


def test_init_and_join(engine: Engine) -> None:
    directory = "/var/lib/etcd"

    def create(host: Host, *command: str) -> Container:
        volumes = {directory: engine.volume(host.name, ARBITRARY_USER)}
        setup = ["quorate", *command, "--dir", directory, "--address", host.name]
        engine.start(host, setup, ARBITRARY_USER, volumes).finish()
        member = engine.start(host, ["quorate", "member", "--config-file", f"{directory}/member.yaml"], ARBITRARY_USER, volumes)
        poll(lambda: member.is_running() and "ready to serve client requests" in member.log(), member.log, 0.2)
        return member

    first = create(engine.host(1), "init")
    for number in (2, 3):
        token = first.execute("quorate", "invite", "member", "--dir", directory, "--quiet").stdout.strip()
        last = create(engine.host(number), "join", token)
    files = [f"--cacert={directory}/pki/client-ca.pem", f"--cert={directory}/pki/admin.pem", f"--key={directory}/pki/member.key"]

    def status() -> str:
        return last.execute("quorate", "status", "https://node3:2379", *files, check=False).stdout

    poll(lambda: "3 of 3 voters healthy" in status(), status, 0.5)
    last.await_success("quorate", "status")
