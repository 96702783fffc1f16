"""etcd clusters that have the same ID, and share a destination."""

from harness.backup import Backup
from harness.daemon import etcd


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
