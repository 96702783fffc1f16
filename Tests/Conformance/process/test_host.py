"""Unusual hosts: a low task limit, no /proc, an SMB share, and programs that copy the data directory."""

import fcntl
import itertools
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import tempfile

import pytest

from harness import faults
from harness.daemon import Daemon, clean_environment, etcd, poll, quorate
from harness.timing import DEADLINE

BINARY = str(quorate().command[0])
OUT_OF_THREADS = 71
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


def under(software, *before):
    software.command = [*before, *software.command]
    return software


def run(*words, **environment):
    return subprocess.run(
        [*map(str, words)], capture_output=True, text=True, timeout=DEADLINE, env=clean_environment() | environment
    )


class Stranger:
    """A user without other processes, with a directory and a copy of the program."""

    def __init__(self, folder):
        self.folder = pathlib.Path(folder)
        self.folder.chmod(0o777)
        self.binary = shutil.copy(BINARY, self.folder)

    def words(self, tasks):
        user = str(200_000 + os.getpid())
        return ["prlimit", f"--nproc={tasks}", "setpriv", "--reuid", user, "--regid", user, "--clear-groups", self.binary]


@pytest.fixture(scope="module")
def stranger():
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        yield Stranger(folder)


@needs_root
@pytest.mark.parametrize("kind", ["member", "proxy"])
def test_a_daemon_names_the_task_limit_or_runs(stranger, kind):
    """Every limit, up to the first one that is enough."""
    daemon = Daemon(quorate(), stranger.folder, name=kind, data_dir=stranger.folder / kind)
    proxy = [
        "proxy",
        "--endpoints",
        daemon.peer_url,
        "--listen-client-urls",
        daemon.client_url,
        "--data-dir",
        str(daemon.data_dir),
    ]
    words, ready = (daemon.arguments()[1:], "ready to serve client requests") if kind == "member" else (proxy, "serving clients")
    try:
        for tasks in itertools.count(1):
            daemon.log.unlink(missing_ok=True)
            daemon.spawn([*stranger.words(tasks), *words])
            poll(lambda: daemon.process.poll() is not None or ready in daemon.log_text(), daemon.log_tail)
            code = daemon.stop()
            if code == 0:
                break
            expected = (1, "cannot start the logging thread") if tasks == 1 else (OUT_OF_THREADS, "ulimit -u")
            assert code == expected[0] and expected[1] in daemon.log_text(), (tasks, code, daemon.log_tail())
    finally:
        daemon.kill()
    assert tasks > 2


@needs_root
def test_commands_name_the_task_limit_or_work(daemons, stranger):
    member = daemons(quorate(), "m").start()
    snapshot = stranger.folder / "snapshot.db"
    member.client.snapshot(snapshot)
    snapshot.chmod(0o644)
    for words in (
        ["ctl", "--endpoints", f"localhost:{member.client_port}", "put", "a", "b"],
        ["ctl", "--endpoints", member.endpoint, "snapshot", "save", stranger.folder / "saved.db"],
        ["status", member.client_url],
        ["utl", "snapshot", "restore", snapshot, "--data-dir", stranger.folder / "restored"],
        ["check", stranger.folder / "restored"],
    ):
        for tasks in itertools.count(1):
            done = run(*stranger.words(tasks), *words)
            if done.returncode == 0:
                break
            assert done.returncode == OUT_OF_THREADS and "ulimit -u" in done.stderr, done


@pytest.mark.parametrize("kind", ["etcd", "quorate"])
def test_sigint_stops_a_member_that_a_script_started_in_the_background(daemons, reference, kind):
    """A shell starts it with SIGINT ignored. Scripts still stop etcd with that signal."""
    member = daemons(etcd(reference) if kind == "etcd" else quorate(), "m")
    member.spawn(["sh", "-c", 'trap "" INT HUP; exec "$@"', "sh", *member.arguments()]).wait_ready()
    member.process.send_signal(signal.SIGHUP)
    member.client.put(b"a", b"1")
    member.process.send_signal(signal.SIGINT)
    poll(lambda: "closed etcd server" in member.log_text(), member.log_tail)


def test_a_log_is_created_on_an_smb_share(daemons, tmp_path):
    library = tmp_path / "smb_share.so"
    if not shutil.which("cc"):
        pytest.skip("there is no C compiler")
    subprocess.run(
        ["cc", "-shared", "-fPIC", "-o", library, faults.SOURCE.with_name("smb_share.c")], check=True, timeout=DEADLINE
    )
    share = {"LD_PRELOAD": str(library)}
    member = daemons(quorate(), "m", environment=share).start()
    member.client.put(b"a", b"1")
    with open(next(member.data_dir.rglob("*.wal")), "r+b") as segment, pytest.raises(BlockingIOError):
        fcntl.lockf(segment, fcntl.LOCK_EX | fcntl.LOCK_NB)
    member.kill()
    assert member.start().client.get(b"a") == b"1"
    member.client.snapshot(tmp_path / "s.db")
    done = run(BINARY, "utl", "snapshot", "restore", tmp_path / "s.db", "--data-dir", tmp_path / "restored", **share)
    assert done.returncode == 0, done.stderr


def reaches(member, directory, *before):
    """Whether `quorate repair` gets a response from the running member: it refuses to be repaired under another name."""
    done = run(*before, BINARY, "repair", "nobody", "--data-dir", directory, ETCDCTL_ENDPOINTS=member.endpoint)
    return f"this host's member is {member.name}" in done.stderr


def test_a_data_directory_can_be_copied(daemons, tmp_path):
    member = daemons(quorate(), "m").start()
    member.client.put(b"a", b"1")
    shutil.copytree(member.data_dir, tmp_path / "copy")
    assert reaches(member, member.data_dir) and not reaches(member, tmp_path / "copy")
    member.kill()
    assert all(path.is_file() or path.is_dir() for path in member.data_dir.rglob("*"))


def test_the_control_socket_requires_its_secret(daemons):
    member = daemons(quorate(), "m").start()
    file = member.data_dir / "member" / "quorate.control"
    assert file.stat().st_mode & 0o777 == 0o640
    name, secret = file.read_text().split()

    def status(field):
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(f"\0quorate/{file.parent.stat().st_ino}/{name}".ljust(108, "\0"))
            connection.sendall(f"GET /v1/member HTTP/1.1\r\nhost: a\r\n{field}\r\n".encode())
            return int(connection.recv(4096).split()[1])

    fields = ["", f"quorate-secret: {name}\r\n", f"quorate-secret: {secret[:-1]}\r\n", f"quorate-secret: {secret}\r\n"]
    assert [status(field) for field in fields] == [403, 403, 403, 200]


def test_a_runtime_directory_holds_the_socket_itself(daemons):
    """Earlier releases put it into `member`, and their commands look for it only there."""
    member = daemons(quorate(), "m")
    path = member.data_dir / "member" / "quorate.sock"
    member.environment = {"RUNTIME_DIRECTORY": str(path.parent)}
    member.start()
    assert path.is_socket() and path.stat().st_mode & 0o777 == 0o660 and reaches(member, member.data_dir)
    member.kill()
    member.environment = {}
    member.start()
    assert not path.exists() and reaches(member, member.data_dir)


@needs_root
def test_daemons_run_without_proc(daemons):
    hide = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs none /proc && exec "$@"', "sh"]
    member = daemons(under(quorate(), *hide), "m").start()
    assert reaches(member, member.data_dir, *hide)
    proxy = daemons(quorate(), "proxy")
    proxy.spawn([*hide, BINARY, "proxy", "--endpoints", member.endpoint, "--listen-client-urls", proxy.client_url]).wait_ready()
    for daemon in (proxy, member):
        assert run(*hide, BINARY, "status", daemon.client_url).returncode == 0
        assert daemon.stop() == 0
