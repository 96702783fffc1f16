"""Hosts whose disks are put back from an image."""

import json
import shutil
import ssl
import subprocess

import pytest

from harness import web
from harness.cluster import Cluster
from harness.daemon import etcd, poll, quorate
from harness.hosts import run
from harness.pause import paused
from harness.previous_release import BINARY, needs_previous_release
from harness.timing import AS_SHIPPED, ATTEMPT_FLAGS, DEADLINE, DEADLINE_FLAGS, QUICK

CORRUPT, REMOVED = 65, 76


def take_image(host):
    with paused(host.process):
        subprocess.run(["cp", "-a", "--sparse=always", host.folder, f"{host.folder}.image"], check=True)


def revert(host):
    host.kill()
    shutil.rmtree(host.folder)
    subprocess.run(["cp", "-a", "--sparse=always", f"{host.folder}.image", host.folder], check=True)


def await_voters(*members):
    for host in members:
        host.await_members(*members)
    members[0].await_health(len(members))


def grown(hosts, timing=QUICK):
    """Three voters with the key `k`, and an image of the first from when it was alone."""
    hosts.timing = timing
    first = hosts.first()
    take_image(first)
    members = [first, hosts.joined(first), hosts.joined(first)]
    await_voters(*members)
    first.ctl("put", "k", "kept")
    return members


def await_write(host):
    poll(lambda: host.ctl("put", "meanwhile", "v", *ATTEMPT_FLAGS, code=None).returncode == 0, host.log_text, 0.1)


def await_status(host, text):
    poll(lambda: text in host("status", code=None).stdout, lambda: host("status", code=None).stdout, 0.2)


def status(host):
    return json.loads(host.ctl("endpoint", "status", "-w", "json").stdout)[0]["Status"]


def request(host, path):
    context = ssl.create_default_context(cafile=host.pki / "client-ca.pem")
    context.load_cert_chain(host.pki / "admin.pem", host.pki / "member.key")
    return web.request(host.client_port, path, context=context, host=host.address)


def test_the_first_host_is_replaced_and_its_own_writes_are_kept_aside(hosts):
    first, second, third = grown(hosts)
    old = status(first)["header"]["member_id"]
    revert(first)
    await_write(second)
    with paused(second.process, third.process):
        first.start().ctl("put", "doomed", "v")
    poll(lambda: "replaced the member with a learner" in first.log_text(), first.log_text)
    await_voters(first, second, third)
    assert (first.value(), first.value("doomed")) == ("kept", "")
    kept = first.folder / "member" / "member" / f"snap.damaged-{old:x}" / "db"
    assert "doomed" in first.ctl("diff", kept, f"https://{first.endpoint}", code=1).stdout
    for host in (first, second, third):
        poll(lambda host=host: host("status", code=None).returncode == 0, host.log_text, 0.2)


def test_a_first_host_in_reach_of_the_others_never_serves_its_old_data(hosts):
    first, second, _ = grown(hosts, AS_SHIPPED)
    revert(first)
    await_write(second)
    # It elects itself after one heartbeat interval at the earliest, and the leader has to reach it before then.
    first.timing = ["--heartbeat-interval", "1000", "--election-timeout", "5000"]
    earlier = len(first.log_text())
    first.spawn()
    poll(lambda: "the member has forked" in first.log_text(), first.log_text)
    assert "ready to serve" not in first.log_text()[earlier:].partition("the member has forked")[0]


def test_a_fork_is_reported_until_the_others_have_a_quorum_and_a_proxy_stays_with_them(hosts):
    first, second, third = grown(hosts)
    proxy = hosts.proxy(second)

    def standings():
        return run("proxy", "status", "--data-dir", proxy.folder / "proxy", code=None).stdout

    poll(lambda: standings().count(" serving") >= 3, standings, 0.2)
    revert(first)
    await_write(second)
    # The others cannot reach it at another port, but the proxy can.
    settings = first.folder / "member.yaml"
    original = settings.read_text()
    settings.write_text(original.replace(f":{first.peer_port}", f":{hosts.new().peer_port}"))
    first.start()
    poll(lambda: "a second cluster with the same ID" in standings(), standings, 0.2)
    for _ in range(6):
        assert run("ctl", "--endpoints", proxy.endpoint, *DEADLINE_FLAGS, "get", "k", "--print-value-only").stdout == "kept\n"

    third.kill()
    first.kill()
    await_status(second, "no leader")
    settings.write_text(original)
    first.start()
    await_status(first, "FORKED: this member went back in time")
    await_status(second, "FORKED: node1 went back in time")
    assert first("status", code=1).stdout.startswith("UNHEALTHY")
    assert "reverted to an old image" in second("recover", "--lost", third.name, "--dry-run", code=1).stderr
    assert "quorate_server_forked_peers 1" in request(first, "/metrics").text
    assert request(first, "/health").status == 503
    assert any("went back in time" in error for error in status(first)["errors"])
    assert run("ctl", "--endpoints", proxy.endpoint, "--command-timeout=1s", "put", "a", "b", code=None).returncode != 0
    third.start()
    await_voters(first, second, third)
    assert first.value() == "kept"
    poll(lambda: "forbidden" not in standings(), standings, 0.2)


def test_if_both_sides_have_changed_their_membership_nothing_is_set_aside(hosts):
    first, second, third = grown(hosts)
    revert(first)
    await_write(second)
    with paused(second.process, third.process):
        learner = hosts.joined(first.start())
    for host in (first, second, third):
        await_status(host, "both have changed their membership")
    assert not list(first.folder.rglob("*damaged*"))
    assert (first.value(), second.value()) == ("", "kept")
    for host in (first, learner):
        host.kill()
        host("leave", "--force")
    first.join(second.invite(), "--replace", first.name)
    first.start()
    await_voters(first, second, third)
    assert first.value() == "kept"


def test_a_host_whose_id_was_removed_stops_and_only_force_new_cluster_starts_it(hosts):
    first, second, third = grown(hosts)
    revert(first)
    first.spawn()
    poll(lambda: "replaced the member with a learner" in first.log_text(), first.log_text)
    await_voters(first, second, third)
    revert(first)
    assert first.spawn().wait(DEADLINE) == CORRUPT
    assert "it is not a member of the cluster" in first.log_text()
    second.kill()
    third.kill()
    assert first.spawn().wait(DEADLINE) == CORRUPT
    first.configure("force-new-cluster: true")
    first.start().ctl("put", "chosen", "v")


def test_force_new_cluster_still_ends_the_old_members(hosts):
    first, second, third = grown(hosts)
    first.kill()
    await_write(second)
    first.configure("force-new-cluster: true")
    first.start()
    assert [host.process.wait(DEADLINE) for host in (second, third)] == [REMOVED, REMOVED]
    assert first.value() == "kept"
    assert "different history" not in "".join(host.log_text() for host in (first, second, third))


def test_the_first_host_yields_to_etcd(daemons, reference):
    cluster = Cluster(daemons, [quorate()], reference, timing=QUICK).start()
    first = cluster[0]
    first.stop()
    shutil.copytree(first.data_dir, f"{first.data_dir}.image")
    first.start()
    others = []
    for _ in range(2):
        others.append(cluster.add(etcd(reference)))
        others[-1].wait_ready()
    cluster.ctl("put", "k", "kept")
    first.kill()
    shutil.rmtree(first.data_dir)
    shutil.copytree(f"{first.data_dir}.image", first.data_dir)
    poll(lambda: cluster.tries("put", "meanwhile", "v", member=others[0]), "the others go on")
    first.spawn()
    assert first.wait_exit() == CORRUPT
    assert "went back in time" in first.log_text()
    assert cluster.ctl("alarm", "list", member=others[0]) == ""


@pytest.mark.slow
@needs_previous_release
def test_a_reverted_host_that_runs_the_previous_release_is_replaced(hosts):
    first, second, third = grown(hosts, AS_SHIPPED)
    revert(first)
    await_write(second)
    first.program = BINARY
    with paused(second.process, third.process):
        first.start().ctl("put", "doomed", "v")
    poll(lambda: "replaced the member with a learner" in first.log_text(), first.log_text)
    await_voters(first, second, third)
    assert (first.value(), first.value("doomed")) == ("kept", "")


def test_a_reverted_host_takes_its_revocations_from_its_backups(hosts, tmp_path):
    host = hosts.first()
    store = tmp_path / "store"
    host.configure_backups(to=store)
    host.backup("create")
    take_image(host)
    host("cert", "revoke", "stolen", "--yes")
    revert(host)
    host.start()
    assert "no name is revoked" in host("cert", "list").stdout
    with host.backing_up():
        poll(lambda: 'revoked "stolen"' in host("cert", "list").stdout, host.log_text, 0.2)
    assert all("stolen" in record.read_text() for record in store.glob("*/record-*.json"))

    # What a clone revokes does not concern the original.
    host.kill()
    clone = hosts.clone(host)
    clone("move", "--address", clone.address, "--yes")
    clone.start()("cert", "revoke", "app", "--yes")
    assert any('"app"' in record.read_text() for record in store.glob("*/record-*.json"))
    host.start().backup("create")
    assert 'revoked "app"' not in host("cert", "list").stdout
