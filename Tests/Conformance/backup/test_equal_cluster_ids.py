"""etcd clusters that have the same ID, and share a destination."""

import subprocess

from harness.backup import Backup
from harness.daemon import clean_environment, etcd, free_ports, is_free, poll


def test_each_cluster_prunes_and_restores_only_its_own(daemons, reference, tmp_path):
    one, other = (daemons(etcd(reference), name) for name in ("one", "other"))
    other.relay_port = one.peer_port
    backups, ids = [Backup(member.start(), tmp_path) for member in (one, other)], []
    assert one.client.status()["header"]["cluster_id"] == other.client.status()["header"]["cluster_id"]
    for number, backup in enumerate(backups * 2):
        backup.ctl("put", "k", number)
        backup.ctl("compact", 2 + number // 2)
        ids.append(backup("create").split()[0])
    assert backups[1]("prune", "--keep-hourly=1", "--keep-daily=1", "--keep-weekly=1").split()[::2] == [ids[1]]
    assert "several clusters have the ID" in backups[0]("restore", "--output", "x.db", code=1)
    backups[0].ctl("del", "k")
    backups[0]("restore", "--into-cluster", "--exact-key", "k")
    assert backups[0].ctl("get", "k", "--print-value-only") == "2\n"
    assert ids[2] in backups[1](
        "prune", "--trust-cluster-id", "--keep-log=0s", "--keep-hourly=1", "--keep-daily=1", "--keep-weekly=1"
    )


def test_an_empty_backup_with_another_name_is_kept(daemons, reference, tmp_path):
    backup = Backup(daemons(etcd(reference), "m").start(), tmp_path)
    backup("create", "--cluster-name=production")
    backup.ctl("put", "k", "v")
    own = [backup("create", "--cluster-name=staging").split()[0] for _ in range(2)]
    pruned = backup("prune", "--cluster-name=staging", "--keep-hourly=1", "--keep-daily=1", "--keep-weekly=1")
    assert pruned.split()[::2] == own[:1]


def test_a_cluster_behind_etcds_proxy_is_pruned(daemons, reference, tmp_path):
    member = daemons(etcd(reference), "m").start()
    (port,) = free_ports(1)
    backup, address = Backup(member, tmp_path), f"127.0.0.1:{port}"
    backup.environment["ETCDCTL_ENDPOINTS"] = address
    flags = [f"--endpoints={member.endpoint}", f"--listen-addr={address}", f"--advertise-client-url={address}"]
    with subprocess.Popen([reference.etcd, "grpc-proxy", "start", *flags], cwd=tmp_path, env=clean_environment()) as proxy:
        try:
            poll(lambda: not is_free(port), "the proxy listens")
            ids = [backup("create").split()[0] for _ in range(2)]
            assert ids[0] in backup("prune", "--keep-hourly=1", "--keep-daily=1", "--keep-weekly=1")
        finally:
            proxy.kill()
