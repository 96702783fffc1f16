"""etcd clusters that have the same ID, and share a destination."""

import contextlib
import json
import subprocess

from harness.backup import Backup
from harness.daemon import clean_environment, etcd, free_ports, is_free, poll

RETENTION = ["--keep-hourly=1", "--keep-daily=1", "--keep-weekly=1"]


@contextlib.contextmanager
def etcd_proxy(reference, member, folder):
    """Its endpoint. Like every proxy with default settings, it lists 127.0.0.1:23790 in place of the members."""
    (port,) = free_ports(1)
    flags = [f"--endpoints={member.endpoint}", f"--listen-addr=127.0.0.1:{port}"]
    with subprocess.Popen([reference.etcd, "grpc-proxy", "start", *flags], cwd=folder, env=clean_environment()) as proxy:
        try:
            poll(lambda: not is_free(port), "the proxy listens")
            yield f"127.0.0.1:{port}"
        finally:
            proxy.kill()


def twins(daemons, reference):
    one, other = (daemons(etcd(reference), name) for name in ("one", "other"))
    other.relay_port = one.peer_port
    return one.start(), other.start()


def through(endpoint, member, folder):
    backup = Backup(member, folder)
    backup.environment["ETCDCTL_ENDPOINTS"] = endpoint
    return backup


def compact(backup):
    """Leaves no data to compare with earlier backups."""
    backup.ctl("compact", json.loads(backup.ctl("put", "k", "later", "-w", "json"))["header"]["revision"])


def test_each_cluster_prunes_and_restores_only_its_own(daemons, reference, tmp_path):
    one, other = twins(daemons, reference)
    backups, ids = [Backup(member, tmp_path) for member in (one, other)], []
    assert one.client.status()["header"]["cluster_id"] == other.client.status()["header"]["cluster_id"]
    for number, backup in enumerate(backups * 2):
        backup.ctl("put", "k", number)
        backup.ctl("compact", 2 + number // 2)
        ids.append(backup("create").split()[0])
    assert backups[1]("prune", *RETENTION).split()[::2] == [ids[1]]
    assert "several clusters have the ID" in backups[0]("restore", "--output", "x.db", code=1)
    backups[0].ctl("del", "k")
    backups[0]("restore", "--into-cluster", "--exact-key", "k")
    assert backups[0].ctl("get", "k", "--print-value-only") == "2\n"
    assert ids[2] in backups[1]("prune", "--trust-cluster-id", "--keep-log=0s", *RETENTION)


def test_an_empty_backup_with_another_name_is_kept(daemons, reference, tmp_path):
    backup = Backup(daemons(etcd(reference), "m").start(), tmp_path)
    backup("create", "--cluster-name=production")
    backup.ctl("put", "k", "v")
    own = [backup("create", "--cluster-name=staging").split()[0] for _ in range(2)]
    pruned = backup("prune", "--cluster-name=staging", *RETENTION)
    assert pruned.split()[::2] == own[:1]


def test_a_cluster_that_is_down_does_not_prune_its_twins_backups(daemons, reference, tmp_path):
    members = twins(daemons, reference)
    own, other = (Backup(member, tmp_path) for member in members)
    ids = [own("create").split()[0] for _ in range(2)]
    for member in members:
        member.kill()
    assert ids[0] not in other("prune", *RETENTION)
    assert ids[0] in own("prune", *RETENTION)


def test_twins_behind_etcds_proxies_prune_only_their_own(daemons, reference, tmp_path):
    for member in twins(daemons, reference):
        with etcd_proxy(reference, member, tmp_path) as endpoint:
            backup = through(endpoint, member, tmp_path)
            ids = [backup("create").split()[0] for _ in range(2)]
            assert backup("prune", "--keep-log=0s", *RETENTION).split()[::2] == ids[:1]


def test_a_backup_through_etcds_proxy_does_not_hide_the_direct_ones(daemons, reference, tmp_path):
    member = daemons(etcd(reference), "m").start()
    direct = Backup(member, tmp_path)
    direct.ctl("put", "k", "v")
    direct("create")
    with etcd_proxy(reference, member, tmp_path) as endpoint:
        newest = through(endpoint, member, tmp_path)("create").split()[0]
    compact(direct)
    assert newest in direct("restore", "--into-cluster", "--exact-key", "k", "--dry-run")


def test_a_cluster_is_recognized_through_any_advertised_proxy(daemons, proxies, reference, tmp_path):
    member = daemons(etcd(reference), "m").start()
    backups = [Backup(member, tmp_path)]
    for name in ("a", "b"):
        proxy = proxies([member.endpoint], "--advertise-client-url", f"http://{name}.invalid:2379", mode="http", folder=name)
        proxy.start()
        backups.append(through(proxy.endpoint, member, tmp_path))
    ids = []
    for backup in backups:
        compact(backup)
        ids.append(backup("create").split()[0])
    assert backups[1]("prune", "--keep-log=0s", *RETENTION).split()[::2] == ids[:2]
