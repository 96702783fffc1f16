"""quorate restart, and the members' zones."""

import datetime
import json
import pathlib
import shutil
import signal
import subprocess
from collections.abc import Callable

import pytest

from cluster.test_auto_promote import await_status, status
from harness import web
from harness.cluster import Cluster, Load
from harness.daemon import Daemon, Software, clean_environment, etcd, poll, quorate
from harness.notify_socket import NotifySocket
from harness.releases import Release
from harness.timing import AS_SHIPPED, DEADLINE, as_settings

Make = Callable[..., Daemon]
BEGAN = "restarting on request"


def configure(member: Daemon, **settings: object) -> None:
    """Makes the member run with member.yaml in its folder."""
    values = {
        "name": member.name,
        "data-dir": str(member.data_dir),
        "listen-client-urls": member.client_url,
        "advertise-client-urls": member.client_url,
        "listen-peer-urls": member.peer_url,
        "initial-advertise-peer-urls": member.peer_url,
        "initial-cluster": member.initial_cluster,
        **as_settings(member.timing),
        "compatibility-version": member.software.own_flags[1],
    } | {name.replace("_", "-"): value for name, value in settings.items()}
    path = member.folder / "member.yaml"
    path.with_suffix(".new").write_text("".join(f"{name}: {json.dumps(value)}\n" for name, value in values.items()))
    path.with_suffix(".new").replace(path)
    member.arguments = lambda: [*member.software.command, "--config-file", str(path)]


def prepare(make: Make, reference: Release, word: str) -> Cluster:
    """In the word, q stands for a member of Quorate and e for one of etcd."""
    cluster = Cluster(make, [quorate() if each == "q" else etcd(reference) for each in word], reference, timing=AS_SHIPPED)
    for member, letter in zip(cluster.members, word, strict=True):
        if letter == "q":
            configure(member)
    return cluster


def begin(member: Daemon, *flags: str) -> subprocess.Popen[str]:
    command = [quorate().command[0], "restart", "--dir", str(member.folder), *flags]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=clean_environment())


def finish(process: subprocess.Popen[str], code: int = 0) -> str:
    try:
        output = process.communicate(timeout=DEADLINE)[0]
    finally:
        process.kill()
    assert process.returncode == code, output
    return output


def restart(member: Daemon, *flags: str, code: int = 0) -> str:
    return finish(begin(member, *flags), code)


def times(member: Daemon, message: str) -> list[datetime.datetime]:
    lines = [json.loads(line) for line in member.log_text().splitlines() if f'"msg":"{message}"' in line]
    return [datetime.datetime.fromisoformat(line["ts"]) for line in lines]


def assert_one_at_a_time(members: list[Daemon]) -> None:
    """Each member has opened its data again before the next one begins to stop."""
    poll(lambda: all(times(each, "restarting local member") for each in members), "all have restarted", 0.2)
    spans = sorted((times(each, BEGAN)[0], times(each, "restarting local member")[0]) for each in members)
    moments = [moment for span in spans for moment in span]
    assert moments == sorted(moments)


def test_a_cluster_restarts_with_new_settings_and_loses_no_write(daemons: Make, reference: Release) -> None:
    cluster = prepare(daemons, reference, "qqq").start()
    for member, zone in zip(cluster.members, "aab", strict=True):
        configure(member, zone=zone, leader_zones=["a", "b"])
    load = Load(cluster, b"load")
    load.start()
    try:
        output = restart(cluster[0], "--cluster")
    finally:
        load.stop()
    assert output.count(": restarted") == 3, output
    assert [len(times(each, BEGAN)) for each in cluster.members] == [1, 1, 1]
    assert_one_at_a_time(cluster.members)
    cluster[0].wait_ready()
    load.check(cluster[0])
    for member in cluster.members:
        await_status(member, "losing zone a would lose the quorum")
    # The next leader has the zone of the lost one only from that one's reports.
    cluster.lead(cluster[0])
    cluster[0].kill()
    await_status(cluster[2], "m1 silent")
    await_status(cluster[2], "losing zone a would lose the quorum")


@pytest.mark.variation
def test_a_restart_waits_for_a_missing_member(daemons: Make, reference: Release, tmp_path: pathlib.Path) -> None:
    cluster = prepare(daemons, reference, "qqq")
    first, second, missing = cluster.members
    notifications = NotifySocket(tmp_path / "notify")
    first.environment = notifications.environment
    cluster.start()
    missing.stop()
    waiting = "restart pending: waiting until the other healthy voters form a quorum"
    assert "m3 does not respond" in restart(first, "--cluster", code=1)

    process = begin(second)
    try:
        await_status(second, waiting)
    finally:
        process.send_signal(signal.SIGTERM)
    assert "canceled" in finish(process, 1)
    poll(lambda: "term" in (text := status(second)) and "pending" not in text, "nothing is pending", 0.2)
    assert "m2: restarted" in restart(second, "--force")

    restart(first, "--no-wait")
    notifications.wait(lambda message: waiting in message.get("STATUS", ""))
    configure(first, zone="not a zone")
    missing.start()
    await_status(first, "restart pending: the new configuration is invalid")
    assert not times(first, BEGAN)
    configure(first)
    assert_one_at_a_time([first])
    assert "STOPPING" not in notifications.kinds()
    notifications.close()


@pytest.mark.variation
def test_under_etcd_members_take_turns(daemons: Make, reference: Release) -> None:
    cluster = prepare(daemons, reference, "eqq").start()
    cluster.lead(cluster[0])
    assert "cannot restart m1: it runs etcd" in restart(cluster[1], "--cluster", code=1)
    for process in [begin(each) for each in cluster.members[1:]]:
        assert ": restarted" in finish(process)
    assert_one_at_a_time(cluster.members[1:])


def test_a_lone_member_restarts_into_the_installed_program(daemons: Make, reference: Release, tmp_path: pathlib.Path) -> None:
    installed = tmp_path / "quorate"
    installed.symlink_to(pathlib.Path(quorate().command[0]).resolve())
    cluster = Cluster(daemons, [Software("quorate", [installed, "member"], quorate().own_flags)], reference, timing=AS_SHIPPED)
    member = cluster[0]
    configure(member)
    assert "no Quorate member responds" in restart(member, code=1)
    cluster.start()
    for settings, reason in [
        ({"zone": "a/b"}, "invalid zone name"),
        ({"leader_zones": ["a", "x" * 64]}, "invalid zone name"),
        ({"force_new_cluster": True}, "force-new-cluster is set"),
        ({"peer_transport_security": {"cert-file": "/missing.pem", "key-file": "/missing.key"}}, "/missing."),
    ]:
        configure(member, **settings)
        assert reason in restart(member, "--force", code=1)
    configure(member)
    installed.unlink()
    assert "cannot execute the program again" in restart(member, code=1)
    assert web.request(member.peer_port, "/members/restart", method="POST", body=b'{"action":"restart"}').status == 403
    assert not times(member, BEGAN)
    installed.write_text(f'#!{shutil.which("sh")}\ntouch {tmp_path}/upgraded\nexec {quorate().command[0]} "$@"\n')
    installed.chmod(0o755)
    assert "Warning: with fewer than three voters" in restart(member)
    assert (tmp_path / "upgraded").exists()
    assert member.stop() == 0


def test_under_the_unit_the_member_exits_to_be_started_again(daemons: Make, reference: Release, tmp_path: pathlib.Path) -> None:
    cluster = prepare(daemons, reference, "q")
    member = cluster[0]
    defaults = tmp_path / "defaults"
    arguments = " ".join(member.arguments()[2:])
    member.environment = {"_QUORATE_ENVIRONMENT_FILE": str(defaults), "DAEMON_ARGS": arguments}
    cluster.start()
    defaults.write_text(f'DAEMON_ARGS="{arguments} --no-such-flag"\n')
    assert "no-such-flag" in restart(member, code=1)
    defaults.write_text(f'DAEMON_ARGS="{arguments}"\n')
    assert "m1 did not return within 1s" in restart(member, "--timeout", "1s", code=1)
    assert member.wait_exit() == 77


@pytest.mark.slow
def test_leadership_moves_to_the_preferred_zone(daemons: Make, reference: Release) -> None:
    cluster = prepare(daemons, reference, "qqq")
    for member, zone in zip(cluster.members, "cba", strict=True):
        configure(member, zone=zone, leader_zones=["a"], election_timeout=3000)
    cluster.start().lead(cluster[0])
    poll(lambda: cluster.leader() is cluster[2], "m3 leads", 1, seconds=300)


@pytest.mark.parametrize("flags", [["--cluster", "--force"], ["--cluster", "--no-wait"], ["--timeout", "soon"], ["m1"]])
def test_usage_errors(daemons: Make, flags: list[str]) -> None:
    restart(daemons(quorate(), "unused"), *flags, code=128)
