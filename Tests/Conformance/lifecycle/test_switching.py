"""`quorate join` on a host whose proxy already has a cluster."""

from harness.daemon import etcd
from harness.hosts import run
from harness.peers import Peers, files


def test_leaving_a_cluster_that_responds_must_be_requested(hosts):
    old, peers = hosts.first(), Peers(hosts, 1)
    peers.everywhere()
    worker, token = hosts.proxy(old), peers.members[0].invite("proxy")
    before = files(worker)
    assert "--switch-cluster" in worker.join(token, code=1).stderr
    for flags in [], ["--dry-run"]:
        report = peers.join(worker, *flags, code=1)
        assert "--switch-cluster" in report["error"] and not report["changed"]
    old("cert", "revoke", worker.name, "--yes")
    assert "--switch-cluster" in worker.join(token, code=1).stderr
    assert files(worker) == before

    worker.kill()
    worker.join(token, "--switch-cluster")
    run("ctl", "--endpoints", worker.start("proxy").endpoint, "put", "k", "moved")
    assert peers.members[0].value() == "moved"
    peers.members = [hosts.new()]
    assert "timed out" in peers.join(worker, "--switch-cluster", "--timeout", "1s", code=1)["error"]


def test_a_successor_needs_no_request_and_neither_does_the_loss_of_the_cluster(hosts):
    old, worker = hosts.first(), hosts.new()
    worker.join(old.invite("proxy"))
    old.backup("create")
    copy = hosts.first("--from", old.folder / "backup")
    worker.join(copy.invite("proxy"), code=1)
    successor = hosts.first("--from", old.folder / "backup", "--successor", "--yes")
    worker.join(successor.invite("proxy"))
    successor.kill()
    worker.join(copy.invite("proxy"))


def test_a_proxy_that_was_set_up_by_hand_is_protected_too(hosts, daemons, reference):
    member, worker = daemons(etcd(reference), "etcd").start(), hosts.new()
    worker.folder.mkdir()
    (worker.folder / "proxy.yaml").write_text(f"endpoints: {member.endpoint}\n")
    assert "--switch-cluster" in worker.join(hosts.first().invite("proxy"), code=1).stderr


def test_a_conflict_in_the_settings_leaves_the_certificate_alone(hosts):
    worker = hosts.new()
    worker.join(hosts.first().invite("proxy"))
    with (worker.folder / "proxy.yaml").open("a") as file:
        file.write("listen-metrics-urls: http://192.0.2.1:9\n")
    before = files(worker)
    assert "cannot be kept" in worker.join(hosts.first().invite("proxy"), "--switch-cluster", code=1).stderr
    assert files(worker) == before
