"""The log and the status commands name what is wrong, and are quiet when nothing is."""

import itertools
import json
import os
import re
import subprocess

import pytest

from harness.cluster import Cluster
from harness.daemon import clean_environment, etcd, free_ports, kill_all, poll, quorate
from harness.notify_socket import NotifySocket
from harness.protobuf import message
from harness.timing import AS_SHIPPED, DEADLINE, report_retry

BINARY = str(quorate().command[0])
#: What a busy machine causes.
SLOWNESS = ("request stats", "slow fdatasync", "apply request took too long", "leader failed to send out heartbeat")


def run(*words, **environment):
    return subprocess.run(
        [*map(str, words)], capture_output=True, text=True, timeout=DEADLINE, env=clean_environment() | environment
    )


def warnings(text):
    lines = [json.loads(line) for line in text.splitlines()]
    return [line["msg"] for line in lines if line["level"] != "info" and not line["msg"].startswith(SLOWNESS)]


def test_an_ordinary_start_and_stop_log_no_warning(daemons, reference):
    """The first member and a proxy come up before the other members."""
    folders, seen = map(str, itertools.count()), []

    def is_quiet():
        cluster = Cluster(
            lambda software, _, **options: daemons(software, next(folders), **options),
            [quorate()] * 3,
            reference,
            timing=AS_SHIPPED,
        )
        first, proxy = cluster[0], daemons(quorate(), next(folders))
        proxy.spawn([BINARY, "proxy", "--endpoints", first.endpoint, "--listen-client-urls", proxy.client_url])
        poll(lambda: "endpoint is not serving" in proxy.log_text(), proxy.log_tail)
        first.spawn()
        poll(lambda: "added remote peer" in first.log_text(), first.log_tail)
        for member in cluster.members[1:]:
            member.spawn()
        for daemon in (*cluster.members, proxy):
            daemon.wait_ready()
        found = [text for each in cluster.members[1:] for text in warnings(each.log_text())]
        for daemon in (proxy, first):
            assert daemon.stop() == 0
            found += warnings(daemon.log_text())
        kill_all(cluster.members)
        seen.append(found)
        if found:
            report_retry(found)
        return not found

    # A stall of the machine makes a start extraordinary: peers and endpoints do not respond in time.
    assert any(is_quiet() for _ in range(3)), seen


@pytest.mark.parametrize("kind", ["etcd", "quorate"])
def test_a_member_with_another_clusters_data_logs_the_mismatch(daemons, reference, kind):
    """Bitnami's start script waits for this field."""
    cluster = Cluster(daemons, [etcd(reference) if kind == "etcd" else quorate()] * 2, reference)
    cluster[0].flags = ["--initial-cluster-token=another"]
    for member in cluster.members:
        member.spawn()
    poll(lambda: '"error":"cluster ID mismatch"' in cluster[0].log_text(), cluster[0].log_tail)


def test_settings_that_contradict_the_data_are_warned_about(daemons):
    member = daemons(quorate(), "m", name="m").start()

    def restart():
        member.stop()
        member.log.unlink()
        member.start()
        member.stop()
        return [text.split()[0] for text in warnings(member.log_text())]

    assert restart() == []
    member.initial_cluster = f"m={member.peer_url},other=http://127.0.0.1:{free_ports(1)[0]}"
    assert restart() == ["--initial-cluster"]
    member.initial_cluster, (member.peer_port,) = None, free_ports(1)
    assert restart() == ["--initial-advertise-peer-urls"]


def test_a_removed_member_reports_why_it_exits(daemons, reference, tmp_path):
    cluster = Cluster(daemons, [quorate()] * 2, reference, ["--strict-reconfig-check=false"])
    gone, systemd = cluster[1], NotifySocket(tmp_path / "notify")
    gone.environment = systemd.environment
    cluster.start().lead(cluster[0])
    cluster.remove(gone)
    for exits in (1, 2):
        if exits == 2:
            gone.spawn()
        assert gone.wait_exit() == 76
        poll(lambda exits=exits: len(systemd.times("ERRNO")) == exits, "the failure is reported")
        assert systemd.messages[-1]["STATUS"] == "this member was removed from the cluster"
    systemd.close()
    assert not [text for text in warnings(cluster[0].log_text()) if text.startswith("--initial")]


def test_a_refused_configuration_names_the_keys_that_were_ignored(tmp_path):
    file = tmp_path / "member.yaml"
    file.write_text(f"listen-client-urls: https://127.0.0.1:{free_ports(1)[0]}\ncert-file: a\nkey-fiel: b\n")
    done = run(BINARY, "member", "--config-file", file)
    assert done.returncode == 1
    assert f"{file}:2: cert-file was ignored: expected under client-transport-security: cert-file" in done.stderr
    assert f"{file}:3: key-fiel was ignored" in done.stderr


def test_unimplemented_settings_do_not_stop_a_member_that_has_data(daemons):
    member = daemons(quorate("3.5"), "m", name="m")
    at = member.arguments().index("--initial-cluster")
    words = member.arguments()[:at] + member.arguments()[at + 2 :]
    flags = [
        f"--discovery=http://127.0.0.1:{free_ports(1)[0]}/token", "--discovery-fallback=proxy", "--experimental-enable-v2v3=/v2",
        "--experimental-enable-lease-checkpoint", "--experimental-enable-lease-checkpoint-persist",
    ]  # fmt: skip
    assert member.spawn(words + flags).wait_exit() == 1 and "the v2 discovery service is not supported" in member.log_text()
    assert not member.data_dir.exists()
    member.start().stop()
    member.log.unlink()
    member.spawn(words + flags).wait_ready()
    poll(lambda: warnings(member.log_text()).count("setting has no effect") == len(flags), member.log_tail)


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_status_on_a_packaged_host(daemons, tmp_path):
    """/etc/default and systemctl are the test's own."""
    member, proxy = daemons(quorate(), "m"), daemons(quorate(), "proxy")
    proxy_flags = ["--endpoints", member.endpoint, "--listen-client-urls", proxy.client_url, "--data-dir", str(proxy.data_dir)]
    defaults = tmp_path / "default"
    defaults.mkdir()
    (defaults / "quorate-member").write_text(f'DAEMON_ARGS="{" ".join(member.arguments()[2:])}"\n')
    (defaults / "quorate-proxy").write_text(f'DAEMON_ARGS="{" ".join(proxy_flags)}"\n')
    (tmp_path / "systemctl").write_text('#!/bin/sh\nif [ "$1" = is-enabled ]; then echo "$ENABLED"; else echo "$ACTIVE"; fi\n')
    (tmp_path / "systemctl").chmod(0o755)

    def on_host(*words, enabled="disabled", active="inactive"):
        mount = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/default && exec "$@"', defaults]
        done = run(*mount, BINARY, *words, PATH=f"{tmp_path}:{os.environ['PATH']}", ENABLED=enabled, ACTIVE=active)
        return done.returncode, [line[:9].strip() for line in done.stdout.splitlines()[:2]]

    assert on_host("status") == (2, ["disabled", "disabled"])
    member.start()
    assert on_host("status") == (0, ["healthy", "disabled"])
    assert on_host("status", enabled="enabled") == on_host("status", active="failed") == (1, ["healthy", "no answer"])
    # Without a running systemd, the package's default configuration does not mean that the proxy should run.
    assert on_host("status", enabled="", active="") == (0, ["healthy", "no answer"])
    proxy.spawn([BINARY, "proxy", *proxy_flags]).wait_ready()
    poll(lambda: on_host("proxy", "status")[0] == 0, proxy.log_tail)


def test_the_status_of_etcd_has_only_what_etcd_reports(daemons, reference):
    member = daemons(etcd(reference), "member").start()
    member.client.timeout = 90

    def shows(code, pattern):
        done = run(BINARY, "status", member.client_url)
        return done.returncode == code and re.fullmatch(pattern, done.stdout)

    figures = r"\S+  leader, etcd [\d.]+, revision 1, data [\d.]+ MiB of 2048.0 MiB"
    poll(lambda: shows(0, rf"healthy   {figures}\n"), lambda: run(BINARY, "status", member.client_url).stdout, 0.2)
    member.client.call("Maintenance/Alarm", message((1, 1), (2, member.client.members()[0]["id"]), (3, 1)))
    poll(lambda: shows(1, rf"UNHEALTHY {figures}, .*NOSPACE\n"), lambda: run(BINARY, "status", member.client_url).stdout, 0.2)
