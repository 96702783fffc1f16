"""`quorate restart` leaves a member running whose new configuration could not start."""

import shutil
import socket

from harness import web
from harness.cluster import await_cluster_version
from harness.daemon import free_ports, quorate
from harness.hosts import run


def test_only_a_configuration_that_can_start_is_accepted(daemons):
    member = daemons(quorate(), "member")
    file = member.folder / "member.yaml"
    base = {
        "data-dir": member.data_dir,
        "listen-client-urls": member.client_url,
        "advertise-client-urls": member.client_url,
        "listen-peer-urls": member.peer_url,
        "compatibility-version": '"3.6"',
    }

    def configure(settings):
        file.write_text("".join(f"{key}: {value}\n" for key, value in (base | settings).items()))

    configure({})
    member.spawn([*quorate().command, "--config-file", file]).wait_ready()
    await_cluster_version(member)
    shutil.copytree(member.data_dir / "member/wal", member.folder / "copy", ignore=shutil.ignore_patterns("*.tmp"))
    (member.folder / "link").symlink_to("missing/log")
    with socket.create_server(("127.0.0.1", 0)) as taken, socket.create_server(("127.0.0.2", member.client_port)):
        # Only the member can check a relative path.
        for key, value, reason in [
            ("audit-log", "missing/audit.log", "no such file"),
            ("audit-log", f"{file}/audit.log", "not a directory"),
            ("log-outputs", "[data]", "is a directory"),
            ("log-outputs", "[link]", "no such file"),
            ("auth-token", "jwt,pub-key=missing.pem,priv-key=missing.key,sign-method=ES256", "JWT keys"),
            ("listen-metrics-urls", f"http://127.0.0.1:{taken.getsockname()[1]}", "already in use"),
            ("listen-metrics-urls", member.peer_url, "also that of"),
            ("listen-metrics-urls", f"unix://{member.folder}/missing/socket", "listen unix"),
            ("listen-client-urls", f"http://0.0.0.0:{member.client_port}", "already in use"),
            ("wal-dir", "missing", "stop it before you move its data"),
            ("wal-dir", "copy", "stop it before you move its data"),
            ("stateful-set-size-file", "missing", "cannot start"),
            ("compatibility-version", '"3.5"', "the cluster version is 3.6"),
        ]:
            configure({key: value})
            assert reason in run("restart", "--dir", member.folder, "--timeout", "20s", code=1).stderr, (key, value)
    assert "restarting on request" not in member.log_text()

    # The old client address is still bound during the check.
    (port,) = free_ports(1)
    configure({"listen-client-urls": f"http://127.0.0.1:{port}", "listen-metrics-urls": member.client_url, "audit-log": "new"})
    run("restart", "--dir", member.folder)
    assert web.request(port, "/version").status == 200
