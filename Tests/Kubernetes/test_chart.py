"""The Helm chart on three nodes, with a client that writes through its Service."""

import functools
import json
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import yaml
from nodes import SECONDS, wait
from release import BACKUP, QUIET_SECONDS, Release, is_ready

from harness import releases
from harness.pki import Authority

SECOND_STEP = ["--reset-then-reuse-values", "--set=size=3,restore.from=null", "--wait"]


def leader_of(release: Release) -> int:
    members = release.members()
    leader = json.loads(release.etcdctl(0, "endpoint", "status", "-w", "json"))[0]["Status"]["leader"]
    return next(ordinal for ordinal in range(len(members)) if members[f"quorate-{ordinal}"] == leader)


def changed(before: dict, after: dict) -> set[str]:
    return {name for name in before | after if before.get(name) != after.get(name)}


def containers(release: Release) -> dict[str, str]:
    return {name: pod["status"]["containerStatuses"][0]["containerID"] for name, pod in release.pods().items()}


def test_a_lost_volume(release: Release) -> None:
    release.install()
    writes = release.write()
    first = release.check(3, writes)

    leader = leader_of(release)
    release.lose_volumes(leader)
    second = release.check(3, writes)
    assert changed(first, second) == {f"quorate-{leader}"}

    # With another member down, the empty pod would complete a quorum if it voted under its old ID.
    release.scale(2)
    release.lose_volumes(1)
    release.await_log(1, "the members with data have no quorum: quorate-0")
    acknowledged = writes.acknowledged()
    time.sleep(QUIET_SECONDS)
    assert writes.acknowledged() == acknowledged
    assert not any(map(is_ready, release.pods().values()))
    release.scale(3)
    assert changed(second, release.check(3, writes)) == {"quorate-1"}
    assert "promoted" in release.await_log(1, "joining the cluster")

    third = release.members()
    delete, *await_replacement = release.documented("Replace a member")
    release.delete_pods(delete)
    release.follow(*await_replacement)
    assert changed(third, release.members()) == {"quorate-1"}
    release.check(3, writes)


def test_the_size(release: Release) -> None:
    release.install()
    writes = release.write()
    three, running = release.check(3, writes), containers(release)
    grow, await_five, shrink, await_one, stop_surplus = release.documented("Change the size")

    release.node.shell(grow)
    five = release.check(5, writes)
    release.node.shell(await_five)
    assert changed(three, five) == {"quorate-3", "quorate-4"}
    release.upgrade(size=3)
    assert release.check(3, writes) == three
    assert containers(release) == running

    # The volumes of the removed members are still there.
    release.node.shell(grow)
    again = release.check(5, writes)
    assert changed(five, again) == {"quorate-3", "quorate-4"}

    release.upgrade(size=0)
    release.await_size(0)
    assert "2 of 5 members are no quorum" in release.upgrade(size=2, check=False).stderr
    release.upgrade(size=5)
    assert release.check(5, writes) == again

    release.upgrade(size=3)
    assert release.check(3, writes) == three
    assert "1 of 3 members are no quorum" in release.upgrade(size=1, check=False).stderr
    release.node.shell(shrink)
    # Without waiting as the manual says, the chart refuses for as long as the surplus pods vote.
    wait(lambda: release.node.succeeds("sh", "-c", stop_surplus), release.describe)
    release.node.shell(await_one)
    assert release.check(1, writes) == {"quorate-0": three["quorate-0"]}


def test_upgrades_that_would_fail_or_ignore_data_are_refused(release: Release) -> None:
    release.install()
    writes = release.write()
    three = release.check(3, writes)
    assert "cannot change a StatefulSet's storage" in release.upgrade(size=2, storage={"size": "16Gi"}, check=False).stderr
    assert "part of the members' URLs" in release.upgrade(clusterDomain="other.test", check=False).stderr
    assert release.check(3, writes) == three

    release.upgrade(size=0)
    release.await_size(0)
    release.lose_volumes(0)
    assert "set replicas=3 to use their data" in release.upgrade(size=1, check=False).stderr
    release.upgrade(size=3)
    assert changed(three, release.check(3, writes)) == {"quorate-0"}


def test_updates_and_disruptions(release: Release) -> None:
    cluster = release.cluster
    release.install()
    writes = release.write()
    members = release.check(3, writes)
    assert len({pod["spec"]["nodeName"] for pod in release.pods().values()}) == 3
    assert "3 of 3 voters healthy" in cluster.kubectl("exec", "quorate-0", "--", "quorate", "status")
    peer_port = f"https://quorate-0.{release.host('quorate-peers')}:2380/version"
    fetch = "import ssl, sys, urllib.request as u; c = ssl.create_default_context(cafile=sys.argv[2]); "
    fetch += "c.load_cert_chain(*sys.argv[3:]); u.urlopen(sys.argv[1], context=c)"
    peer_files = release.tls_files("quorate-peer-tls")
    release.node.run("python3", "-c", fetch, peer_port, *peer_files)
    assert not release.node.succeeds(
        "python3", "-c", fetch, peer_port, peer_files[0], *release.tls_files("quorate-client-tls")[1:]
    )

    issued, running = release.certificates(), containers(release)
    release.upgrade(config={"snapshot-count": 500})
    cluster.kubectl("rollout", "status", "statefulset/quorate")
    assert release.check(3, writes) == members
    assert changed(running, containers(release)) == members.keys()
    assert len(issued) == 6 and release.certificates() == issued

    # A pod with another CA runs, but reaches no member. Its readiness must stop the update.
    running = containers(release)
    release.upgrade(tls={"peerSecret": "quorate-server-tls"})
    release.await_log(2, "the pod is waiting")
    time.sleep(QUIET_SECONDS)
    writes.await_progress()
    assert changed(running, containers(release)) == {"quorate-2"}
    # The budget protects the two that remain.
    node = release.pods()["quorate-0"]["spec"]["nodeName"]
    assert "disruption budget" in release.node.run("kubectl", "drain", node, "--timeout=8s", check=False).stderr
    cluster.kubectl("uncordon", node)
    release.node.run("helm", "rollback", "quorate")
    assert release.check(3, writes) == members
    assert release.certificates() == issued

    cluster.kubectl("drain", "node2", "node3", f"--timeout={SECONDS}s")
    assert release.check(3, writes) == members
    assert {pod["spec"]["nodeName"] for pod in release.pods().values()} == {"node1"}
    cluster.kubectl("uncordon", "node2", "node3")

    release.restart_members()
    assert release.check(3, writes) == members

    running = containers(release)
    for name, pod in release.pods().items():
        (node,) = (node for node in cluster.network.nodes if node.name == pod["spec"]["nodeName"])
        node.run("ctr", "-n", "k8s.io", "tasks", "kill", "--signal=SIGKILL", running[name].removeprefix("containerd://"))
    wait(lambda: changed(running, containers(release)) == members.keys(), release.describe)
    assert release.check(3, writes) == members

    # The volumes and the CAs outlive the release, so the client's files still work.
    release.node.run("helm", "uninstall", "quorate", "--wait")
    release.install()
    assert release.check(3, writes) == members


def test_routine_changes_keep_the_quorum(release: Release) -> None:
    cluster = release.cluster
    release.install()
    writes = release.write()
    members = release.check(3, writes)

    # The name server's cache lasts 30 s. The writer gives a pod that has gone 3 s.
    release.upgrade(config={"snapshot-count": 500})
    with ThreadPoolExecutor(1) as pool:
        update = pool.submit(cluster.kubectl, "rollout", "status", "statefulset/quorate")
        assert writes.longest_pause(update.done) < 10
        update.result()

    release.upgrade(config={"quota-backend-bytes": "8Gi"})
    release.await_log(2, "8Gi")
    # This also makes the kubelet update the pod's volumes.
    cluster.kubectl("annotate", "pod", "quorate-1", "test=restart")
    running = containers(release)
    (node,) = (node for node in cluster.network.nodes if node.name == release.pods()["quorate-1"]["spec"]["nodeName"])
    node.run("ctr", "-n", "k8s.io", "tasks", "kill", "--signal=SIGKILL", running["quorate-1"].removeprefix("containerd://"))
    wait(lambda: "quorate-1" in changed(running, containers(release)), release.describe)
    writes.await_progress()
    release.node.run("helm", "rollback", "quorate")
    assert release.check(3, writes) == members

    (save,) = release.documented("Save a snapshot")
    release.node.shell(save)
    assert (release.node.home / "snapshot.db").stat().st_size % 512 == 32


def test_most_volumes_lost(release: Release, tmp_path: Path) -> None:
    """With existing Secrets, which have only the names and usages that the manual lists."""
    peers, clients = Authority(tmp_path / "peers"), Authority(tmp_path / "clients")
    pods = f"DNS:*.{release.host('quorate-peers')}"
    for name, ca, pair in [
        ("peer", peers, peers.issue("peer", names=pods)),
        ("server", clients, clients.issue("server", usages="serverAuth", names=f"{pods},DNS:{release.host('quorate')}")),
        ("proxy", clients, clients.issue("proxy", subject="/O=proxies", names=f"DNS:{release.host('quorate-proxy')}")),
        ("client", clients, clients.issue("root", usages="clientAuth", names="")),
    ]:
        files = {"ca.crt": ca.certificate, "tls.crt": pair.certificate, "tls.key": pair.key}
        release.create_secret(name, {key: path.read_bytes() for key, path in files.items()})
    secrets = {f"{name}Secret": name for name in ("peer", "server", "proxy", "client")}
    release.install(tls=secrets, proxy={"enabled": True, "replicas": 1}, backup={"enabled": True})
    writes = release.write("client")
    release.await_size(3)
    writes.stop()
    writes.check(functools.partial(release.etcdctl, 2))

    # Two empty pods are a quorum, and the only pod with data is down.
    release.scale(2)
    release.lose_volumes(0, 1)
    for ordinal in (0, 1):
        release.await_log(ordinal, "no response from quorate-2, which may have data")
    time.sleep(QUIET_SECONDS)
    assert not any(map(is_ready, release.pods().values()))

    release.scale(3)
    release.await_log(0, "run quorate recover")
    release.await_log(2, "quorate-0 has lost its volume; quorate-1 has lost its volume")
    assert not any(map(is_ready, release.pods().values()))

    release.follow(*release.documented("Recover when most volumes are lost"))
    # The proxy and the backup service follow the cluster, whose ID and revision have changed.
    release.check(3, release.write("client", "quorate-proxy"))
    release.cluster.await_output("changes up to revision 100000", *BACKUP, "status")
    for ordinal in range(3):
        writes.check(functools.partial(release.etcdctl, ordinal))


def test_the_proxies(release: Release) -> None:
    cluster = release.cluster
    release.install(proxy={"enabled": True, "replicas": 1})
    writes = release.write(service="quorate-proxy")
    release.restart_members()
    release.check(3, writes)
    cluster.await_output("3 of 3 endpoints serving", "exec", "deployment/quorate-proxy", "--", "quorate", "status")

    # The example's DaemonSet, with a Service's name as its endpoint.
    files = release.secret("quorate-proxy-tls")
    secret = {"ca.pem": files["ca.crt"], "cert.pem": files["tls.crt"], "key.pem": files["tls.key"]}
    release.create_secret("quorate-proxy", secret, "kube-system")
    example = yaml.safe_load((releases.ROOT / "packaging/container/proxy-daemonset.yaml").read_text())
    example["spec"]["template"]["spec"]["containers"][0]["command"][2] = f"--endpoints=https://{release.host('quorate')}:2379"
    cluster.apply(example)
    daemon_set = ["-n", "kube-system", "daemonset/quorate-proxy"]
    cluster.kubectl("rollout", "status", *daemon_set)
    writes.check(lambda *words: cluster.kubectl("exec", *daemon_set, "--", "etcdctl", "--endpoints=127.0.0.1:23790", *words))
    cluster.kubectl("delete", *daemon_set)


def test_users_and_backups(release: Release) -> None:
    cluster = release.cluster
    release.create_secret("app-password", {"password": b"secret"})
    user = {"name": "app", "passwordSecret": "app-password", "read": ["/shared/"], "readwrite": ["/app/"]}
    options = {"auth": {"enabled": True, "users": [user]}, "proxy": {"enabled": True, "replicas": 1}}
    release.install(**options, backup={"enabled": True})

    def as_app(service: str, command: str) -> str:
        done = release.client(f"https://{release.host(service)}:2379", "quorate-app-tls", f"--user=app:secret {command}")
        return done.stdout + done.stderr

    for service in ("quorate", "quorate-proxy"):
        assert as_app(service, f"put /app/{service} 1") == "OK\n"
        assert "permission denied" in as_app(service, "put /shared/key 1")
    revision = json.loads(release.etcdctl(0, "put", "/shared/key", "last", "-w", "json"))["header"]["revision"]
    cluster.await_output(f"changes up to revision {revision} ", *BACKUP, "status")
    # Users are only in full backups.
    cluster.kubectl(*BACKUP, "backup", "create")

    release.node.run("helm", "uninstall", "quorate", "--wait")
    release.lose_volumes(0, 1, 2)
    source = {"from": "file:///restore/backup", "volume": {"persistentVolumeClaim": {"claimName": "quorate-backup"}}}
    release.install(**options, backup={"enabled": True}, size=0, restore=source)
    release.helm("upgrade", {}, *SECOND_STEP)
    release.await_size(3)
    assert as_app("quorate-proxy", "get /shared/key --print-value-only") == "last\n"
    assert "permission denied" in as_app("quorate", "put /shared/key 1")
    for ordinal in range(3):
        assert release.etcdctl(ordinal, "get", "/app/", "--prefix", "--print-value-only") == "1\n1\n"
    cluster.await_output("changes up to revision 100000", *BACKUP, "status")

    # An existing release goes back to a snapshot file. The volume of quorate-2 is left over from the cluster that it replaces.
    cluster.kubectl(*BACKUP, "backup", "restore", "--output", "/var/lib/quorate/snapshot.db")
    release.etcdctl(0, "put", "/shared/key", "discarded")
    release.upgrade(size=0)
    release.await_size(0)
    release.lose_volumes(0, 1)
    release.helm("upgrade", {"restore": source | {"from": "/restore/snapshot.db"}}, "--reuse-values", "--wait", "--wait-for-jobs")
    release.helm("upgrade", {}, *SECOND_STEP)
    release.await_size(3)
    release.await_log(2, "set the volume's data aside")
    assert release.etcdctl(2, "get", "/shared/key", "--print-value-only") == "last\n"
    assert as_app("quorate-proxy", "get /shared/key --print-value-only") == "last\n"
