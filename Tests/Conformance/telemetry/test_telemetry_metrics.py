"""Every metric on the page moves when what it counts happens, and the figures that follow from the cluster's state are true."""

import contextlib
import itertools
import json
import signal
import subprocess
import threading
import time

import grpc
import pytest

from harness import faults, web
from harness.client import Client, operation, put_request, range_request
from harness.cluster import Cluster, write
from harness.contents import write_large_values
from harness.daemon import etcd, poll, quorate
from harness.protobuf import message

#: What takes a failure at one certain moment, which tests of its room bring about.
MOMENTS = {
    "etcd_network_peer_received_failures_total": "more messages than a member's inbox holds",
    "etcd_network_snapshot_send_failures": "a connection that breaks in the middle of a database",
    "etcd_network_snapshot_receive_failures": "a connection that breaks in the middle of a database",
    "etcd_server_read_indexes_failed_total": "a leader that is deposed while the others confirm that it leads",
    "etcd_server_proposals_failed_total": "a write that a cluster without a quorum took",
    "quorate_server_data_directory_gone": "a data directory that is deleted under its member",
    "quorate_server_link_broken": "followers that cannot reach each other: see test_health_reports.py",
    "quorate_server_clock_offset_seconds": "a wrong clock: the same",
    "quorate_server_forked_peers": "a host that was reverted: see test_reverted_hosts.py",
    "quorate_server_proposals_resent_total": "a write that a leader has lost: see test_resent_writes.py",
    "quorate_server_reload_failed": "an invalid configuration file: see test_systemd.py",
    "quorate_server_proxies": "a proxy: see test_proxy_reports.py",
    "quorate_server_automatic_repairs_total": "a damaged page file: see test_auto_repair.py",
    "quorate_server_history_fills_quota_seconds": "history that nears the quota: see test_console.py",
    "quorate_server_client_limited_total": "a client past its memory allowance: see test_bystander.py",
    "quorate_server_limit": "configured limits: see test_tenant_limits.py",
    "quorate_server_limit_used": "the same",
    "quorate_server_limit_refusals_total": "the same",
    "quorate_server_expiring_client_certificate_timestamp_seconds": "a client's old certificate: see test_unattended.py",
    "quorate_server_dropped_traces_total": "a missing collector: see test_tracing.py",
    "quorate_server_audit_dropped_lines_total": "a stalled audit destination: see test_audit_log.py",
    "etcd_debugging_disk_backend_commit_rebalance_duration_seconds": "pages to merge; its sum may round to nothing",
}


class Witness(threading.Thread):
    """Remembers which metrics of any of the members have ever been other than zero."""

    def __init__(self, cluster):
        super().__init__(daemon=True)
        self.cluster = cluster
        self.names = set()
        self.moved = set()
        self.ended = threading.Event()
        self.start()

    def run(self):
        while not self.ended.is_set():
            for member in list(self.cluster.members):
                # While it starts a member says so, and nothing else.
                with contextlib.suppress(OSError, AssertionError):
                    self.look(web.metrics(member.client_port))
            time.sleep(0.02)

    def look(self, page):
        self.names.update(page)
        self.moved.update(name for name, (_, _, samples) in page.items() if any(samples.values()))

    def wait(self, *names):
        poll(lambda: self.moved.issuperset(names), lambda: f"{set(names) - self.moved} move")

    def end(self):
        self.ended.set()
        self.join()


@pytest.mark.variation
def test_each_metric_moves(daemons, reference, tmp_path):
    """A cluster is led through everything that its members count."""
    flags = [
        "--snapshot-count", "100", "--experimental-snapshot-catchup-entries", "10", "--metrics", "extensive",
        "--experimental-warning-apply-duration", "1ns", "--experimental-watch-progress-notify-interval", "1s",
        "--experimental-compact-hash-check-enabled", "--experimental-compact-hash-check-time", "1s",
        "--auto-compaction-retention", "1h",
    ]  # fmt: skip
    # No elections but those that are brought about, also on a machine that has much else to do.
    flags += ["--election-timeout", "4000"]
    cluster = Cluster(daemons, [quorate()] * 3, reference, flags)
    library = faults.library(tmp_path)
    disks = {member.name: faults.Faults(member, library) for member in cluster.members}
    cluster.start()
    witness = Witness(cluster)
    try:
        leader = cluster.leader()
        others = [member for member in cluster.members if member is not leader]
        keys_and_leases(leader)
        watches(leader, witness)
        maintenance(leader, disks[leader.name], witness)
        learners(cluster, leader, witness)
        elections(cluster, witness)
        leader = cluster.leader()
        behind = next(member for member in others if member is not leader)
        a_database_is_sent(cluster, leader, behind, disks[behind.name], witness)
        # Each election gives the short lease its whole time again.
        witness.wait("etcd_debugging_server_lease_expired_total")
        reads_without_a_quorum(cluster, witness)
    finally:
        witness.end()
    assert witness.names - witness.moved - set(MOMENTS) == set()


def keys_and_leases(member):
    client = member.client
    write(member, 150)
    client.delete(b"k1")
    client.txn(success=[operation(put=put_request(b"a", b"1")), operation(put=put_request(b"b", b"1"))])
    client.txn(success=[operation(range=range_request(b"a")), operation(range=range_request(b"b"))])
    client.grant(1)
    lease = client.grant(600)
    client.put(b"leased", b"1", lease=lease)
    with contextlib.closing(member.connect()) as other:
        call = other._channel.stream_stream("/etcdserverpb.Lease/LeaseKeepAlive")(iter([message((1, lease))]))
        next(call)
        call.cancel()
    client.call("Lease/LeaseRevoke", message((1, lease)))


def watches(member, witness):
    client = member.client
    with client.watch(b"k", b"l") as responses:
        next(responses)
        client.put(b"k0", b"news")
        next(responses)
        witness.wait(
            "etcd_debugging_mvcc_watcher_total", "etcd_debugging_mvcc_watch_stream_total",
            "etcd_debugging_server_watch_send_loop_progress_duration_seconds")  # fmt: skip
    # Something that is no request.
    broken = client._channel.stream_stream("/etcdserverpb.Watch/Watch")(itertools.chain([b"\xff"]))
    with pytest.raises(grpc.RpcError):
        next(broken)
    for _ in range(30):
        client.put(b"large", b"x" * 200_000)
    # Nobody takes the answers, so the watcher stays behind.
    with Client(member.endpoint, options=[("grpc.http2.bdp_probe", 0)]) as idle, idle.watch(b"large", start_revision=1) as responses:
        next(responses)
        witness.wait("etcd_debugging_mvcc_slow_watcher_total", "etcd_debugging_mvcc_pending_events_total")


def maintenance(member, disk, witness):
    client = member.client
    client.compact(client.revision())
    client.hash_kv()
    client.call("Maintenance/Hash", b"")
    client.snapshot(member.folder / "snapshot")
    disk.begin("delay", "500")
    defragmentation = client.start("Maintenance/Defragment", b"", 30)
    witness.wait("etcd_disk_defrag_inflight")
    disk.end()
    defragmentation.result()
    id = client.status()["header"]["member_id"]
    # An alarm for want of space, and its end.
    client.call("Maintenance/Alarm", message((1, 1), (2, id), (3, 1)))
    assert web.request(member.client_port, "/health").status == 503
    witness.wait("etcd_debugging_server_alarms")
    client.call("Maintenance/Alarm", message((1, 2), (2, id), (3, 1)))
    assert web.request(member.client_port, "/health").status == 200
    assert web.request(member.client_port, "/readyz").status == 200
    checks = web.metrics(member.client_port)["etcd_server_healthchecks_total"][2]
    assert checks['{name="linearizable_read",status="success",type="readyz"}'] == 1
    witness.wait("quorate_server_data_comparisons_total")


def learners(cluster, leader, witness):
    id = f"{cluster.id(leader):x}"
    cluster.ctl("member", "promote", id, member=leader, fails=True)
    failures = web.metrics(leader.client_port)["etcd_server_learner_promote_failures"][2]
    assert sum(failures.values()) == 1
    learner = cluster.add(quorate(), learner=True)
    poll(lambda: cluster.is_serving(learner), "the learner runs")
    poll(lambda: web.metrics(learner.client_port)["etcd_server_is_learner"][2][""] == 1, "the learner reports its role")
    witness.wait("etcd_server_is_learner")
    poll(lambda: cluster.tries("member", "promote", f"{cluster.id(learner):x}", member=leader), "the learner is promoted", 0.5)
    poll(lambda: web.metrics(leader.client_port)["etcd_server_learner_promote_successes"][2][""] == 1, "the promotion is counted")
    cluster.remove(learner)
    learner.wait_exit()


def elections(cluster, witness):
    leader = cluster.leader()
    leader.process.send_signal(signal.SIGSTOP)
    time.sleep(0.5)
    leader.process.send_signal(signal.SIGCONT)
    witness.wait("etcd_server_heartbeat_send_failures_total")
    leader = cluster.leader()
    follower = next(each for each in cluster.members if each is not leader)
    # A read that the leader is asked about, and does not answer.
    leader.process.send_signal(signal.SIGSTOP)
    read = follower.client.start("KV/Range", range_request(b"k0"))
    read.result()
    leader.process.send_signal(signal.SIGCONT)
    witness.wait("etcd_network_disconnected_peers_total")


def a_database_is_sent(cluster, leader, behind, disk, witness):
    cluster.lead(leader)
    behind.stop()
    write(leader, 400)
    # The transfer, and then the installation, hang until their gauges have been seen.
    disk.begin("hang", "/snap/tmp*")
    behind.spawn()
    witness.wait("etcd_network_snapshot_send_inflights_total", "etcd_network_snapshot_receive_inflights_total")
    disk.begin("hang", "/snap/db")
    witness.wait(
        "etcd_snap_db_save_total_duration_seconds", "etcd_snap_db_fsync_duration_seconds",
        "etcd_server_snapshot_apply_in_progress_total", "etcd_network_snapshot_receive_success")  # fmt: skip
    disk.end()
    behind.wait_ready()
    cluster.settle()


def reads_without_a_quorum(cluster, witness):
    one, *others = cluster.members
    for other in others:
        other.kill()
    read = one.client.start("KV/Range", range_request(b"k0"))
    witness.wait("etcd_server_slow_read_indexes_total")
    read.cancel()


def test_syncs_of_every_segment_of_the_log_are_measured(daemons):
    """All but the first are made before they are needed, under another name."""
    member = daemons(quorate(), "member").start()
    write_large_values(member.client, 70)
    assert len(list((member.data_dir / "member" / "wal").glob("*.wal"))) > 1

    def syncs():
        return web.metrics(member.client_port)["etcd_disk_wal_fsync_duration_seconds"][2]["_count"]

    before = syncs()
    for _ in range(20):
        member.client.put(b"a", b"1")
    assert syncs() >= before + 20


def cluster_versions(member):
    """Once it is decided, which may be a moment after the first answer."""
    return poll(lambda: web.metrics(member.client_port).get("etcd_cluster_version", (0, 0, {}))[2], "a version is decided")


@pytest.mark.parametrize("software", ["quorate", "etcd"])
def test_the_cluster_version_outlives_a_start_from_a_snapshot(daemons, reference, software):
    member = daemons(quorate() if software == "quorate" else etcd(reference), "one", flags=["--snapshot-count", "50"]).start()
    line = ".".join(reference.version.split(".")[:2])
    write(member, 200)
    poll(lambda: "saved snapshot" in member.log_text(), "a snapshot is there")
    before = cluster_versions(member)
    member.stop()
    member.start()
    assert cluster_versions(member) == before == {f'{{cluster_version="{line}"}}': 1}


def test_one_cluster_version_counts_after_an_upgrade(daemons):
    member = daemons(quorate("3.5"), "one").start()
    assert cluster_versions(member) == {'{cluster_version="3.5"}': 1}
    member.become(quorate("3.6")).start()
    expected = {'{cluster_version="3.5"}': 0, '{cluster_version="3.6"}': 1}
    poll(lambda: cluster_versions(member) == expected, lambda: f"the new version counts: {cluster_versions(member)}")
    assert web.metrics(member.client_port)["etcd_server_version"][2].keys() == {'{server_version="3.6.14"}'}


def test_the_start_time_is_known_without_the_systems_files(daemons):
    """As under the packaged units, which show a service its own processes alone (ProcSubset=pid)."""
    hide = ["unshare", "--mount", "sh", "-c", 'mount -t proc -o subset=pid proc /proc && exec "$@"', "sh"]
    if subprocess.run([*hide, "test", "!", "-e", "/proc/stat"], capture_output=True).returncode != 0:
        pytest.skip("only the system's administrator may hide its files")
    began = time.time()
    member = daemons(quorate(), "one")
    member.spawn([*hide, *member.arguments()]).wait_ready()
    started = web.metrics(member.client_port)["process_start_time_seconds"][2][""]
    assert began - 1 <= started <= time.time() + 1
    assert web.metrics(member.client_port)["process_start_time_seconds"][2][""] == started


def test_known_peers_are_the_members(daemons):
    member = daemons(quorate(), "one").start()
    id = f"{member.client.status()['header']['member_id']:x}"
    assert web.metrics(member.client_port)["etcd_network_known_peers"][2] == {f'{{Local="{id}",Remote="{id}"}}': 1}
    features = web.metrics(member.client_port)["etcd_server_feature_enabled"][2]
    assert features['{name="TxnModeWriteWithSharedBuffer",stage="BETA"}'] == 1


def test_debug_variables(both):
    """Of etcd's variables those that have something behind them here, under the same names."""
    theirs, ours = (json.loads(web.request(side.daemon.client_port, "/debug/vars").text) for side in (both.sides.reference, both.sides.ours))
    assert ours.keys() == theirs.keys()
    assert ours["cmdline"][1] == "member" and "--data-dir" in ours["cmdline"]
    assert ours["file_descriptor_limit"] == theirs["file_descriptor_limit"]
    assert ours["memstats"].keys() <= theirs["memstats"].keys() and 0 < ours["memstats"]["Alloc"] <= ours["memstats"]["Sys"]
    status = ours["raft.status"]
    assert status["raftState"] == "StateLeader" and status["id"] == status["lead"] and status["term"] == theirs["raft.status"]["term"]
    assert web.request(both.sides.ours.daemon.client_port, "/debug/vars", "POST").status == 405
    assert web.request(both.sides.ours.daemon.peer_port, "/debug/vars").status == 404
