"""What a process inherits or finds on its host: limits, signals, the umask, and a network that is not up yet."""

import resource
import signal
import subprocess

import pytest

from harness import releases
from harness.daemon import etcd, free_ports, poll, quorate
from harness.hosts import run
from harness.timing import DEADLINE, DEADLINE_FLAGS

BINARY = quorate().command[0]
LOW_LIMIT = ["prlimit", "--nofile=256:"]


def test_the_soft_file_limit_is_raised_except_for_children(daemons):
    member = daemons(quorate(), "member")
    member.spawn([*LOW_LIMIT, *member.arguments()]).wait_ready()
    soft, hard = resource.prlimit(member.process.pid, resource.RLIMIT_NOFILE)
    assert soft == hard > 256
    lock = [BINARY, "ctl", "--endpoints", member.endpoint, *DEADLINE_FLAGS, "lock", "name", "--", "sh", "-c", "ulimit -Sn"]
    assert subprocess.check_output([*LOW_LIMIT, *lock], timeout=DEADLINE) == b"256\n"


def test_signals_without_an_effect_on_etcd_have_none(daemons, reference):
    for software in (etcd(reference), quorate()):
        member = daemons(software, software.name).start()
        for name in ("USR1", "USR2", "IO", "PWR", "VTALRM", "XCPU", "XFSZ"):
            member.process.send_signal(signal.Signals["SIG" + name])
        member.client.put(b"k", b"v")


def modes(folder):
    return {str(path.relative_to(folder)): path.stat().st_mode for path in [folder, *folder.rglob("*")]}


def test_no_mode_depends_on_the_umask(hosts):
    found = []
    for mask in (0o022, 0o077, 0):
        host = hosts.new()
        subprocess.run([BINARY, "init", "--dir", host.folder, *map(str, host.flags)], umask=mask, check=True, timeout=DEADLINE)
        found.append(modes(host.folder))
    assert found[0] == found[1] == found[2]


@pytest.mark.parametrize("edit", ["", "log-level: debug\ndata-dir: relative\n"], ids=["packaged", "edited"])
def test_a_replaced_file_keeps_its_mode_and_dropped_edits_are_named(hosts, edit):
    first, second, worker = hosts.new(), hosts.new(), hosts.new()
    for host, role in ((first, "member"), (second, "member"), (worker, "proxy")):
        host.folder.mkdir()
        file = host.folder / f"{role}.yaml"
        # The host's own member, if it has one, must not count as this directory's.
        lines = (releases.ROOT / "packaging/etc" / file.name).read_text().splitlines(keepends=True)
        file.write_text("".join(line for line in lines if not line.startswith("data-dir")) + edit)
        file.chmod(0o640)
        done = first.init() if host is first else host.join(first.invite(role))
        dropped = (done.stdout + done.stderr).partition(".previous were not copied: ")[2].partition("\n")[0]
        assert dropped == ("data-dir" if edit else "")
        assert ("log-level: debug" in file.read_text()) == bool(edit)
        assert file.stat().st_mode & 0o777 == 0o640
        if host is first:
            first.start()


def test_every_command_reads_the_same_password_from_a_file(daemons, proxies, tmp_path):
    member = daemons(quorate(), "member", flags=["--bcrypt-cost", "4"]).start()
    connection = ["--endpoints", member.endpoint, *DEADLINE_FLAGS]
    encodings = ["utf-8", "utf-8-sig", "utf-16", "latin-1"]
    for user in ["root", *encodings]:
        (tmp_path / user).write_bytes("sécret\r\nmore\r\n".encode(user.replace("root", "utf-8")))
        (tmp_path / user).chmod(0o600)
        run("ctl", *connection, "user", "ensure", user, "--new-password-file", tmp_path / user)
        run("ctl", *connection, "user", "grant-role", user, "root")
    run("ctl", *connection, "auth", "enable")
    run("ctl", *connection, "--user", "utf-16:sécret", "get", "k")
    for user in encodings:
        login = ["--user", user, "--password-file", tmp_path / user]
        run("backup", "create", "--config-file", "/dev/null", *connection, "--to", tmp_path / f"{user}.backups", *login)
        registration = ["--advertise-client-url", "proxy:1", "--resolver-prefix", user, "--resolver-ttl", "3600"]
        proxy = proxies([member.client_url], *login, *registration, mode="http", folder=f"{user}.proxy")
        proxy.start_without_waiting()
        poll(lambda proxy=proxy: "registered the proxy" in proxy.log.read_text(), proxy.log_tail)


def test_a_first_start_without_peers_exits_with_a_code_that_the_unit_retries(daemons):
    member = daemons(quorate(), "member")
    member.state, member.initial_cluster = "existing", f"default={member.peer_url},other=http://127.0.0.1:{free_ports(1)[0]}"
    code = member.spawn().wait_exit()
    unit = (releases.ROOT / "systemd/quorate-member.service").read_text()
    assert code != 0 and str(code) not in unit.partition("RestartPreventExitStatus=")[2].partition("\n")[0].split()
    assert "cannot fetch cluster info from peer urls" in member.log_text()
