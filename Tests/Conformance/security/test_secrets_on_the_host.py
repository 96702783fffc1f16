"""What other accounts of a host can read: the process list, /debug/vars and log files."""

import contextlib
import os
import pathlib
import pty
import socket
import subprocess

from harness import web
from harness.daemon import clean_environment, poll, quorate
from harness.timing import DEADLINE


@contextlib.contextmanager
def running(*words):
    with subprocess.Popen([quorate().command[0], *map(str, words)], env=clean_environment()) as process:
        try:
            yield pathlib.Path(f"/proc/{process.pid}/cmdline")
        finally:
            process.kill()


def test_a_member_shows_no_secret_flag_and_keeps_its_log_private(daemons, tmp_path):
    flags = ["--discovery-user", "name", "--discovery-password=first-secret", "--log-outputs", f"stderr,{tmp_path}/own.log"]
    member = daemons(quorate(), "member", flags=flags).start()
    text = web.request(member.client_port, "/debug/vars").text
    assert '"--discovery-password=(hidden)"' in text
    assert "first-secret" not in text + pathlib.Path(f"/proc/{member.process.pid}/cmdline").read_text()
    assert (tmp_path / "own.log").stat().st_mode & 0o777 == 0o600


def test_a_password_leaves_the_process_list():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(DEADLINE)
        flags = ["--endpoints", f"127.0.0.1:{silent.getsockname()[1]}", "--user", "app:secret", f"--dial-timeout={DEADLINE}s"]
        with running("ctl", *flags, "watch", "k") as arguments, silent.accept()[0]:
            assert "\0app:xxxxxx\0" in arguments.read_text()


def test_a_token_leaves_the_process_list(hosts):
    first, worker = hosts.first(), hosts.new()
    token = first.invite("proxy")
    terminal, device = pty.openpty()
    subprocess.run([quorate().command[0], "invite", "proxy", "--dir", first.folder], stdout=device, check=True)
    program, command = os.read(terminal, 4096).decode().strip().split(" ", 1)
    os.close(terminal)
    os.close(device)
    assert (program, "<<<" in command) == ("quorate", True)
    subprocess.run(["bash", "-c", f"{quorate().command[0]} {command} --dir {worker.folder}"], check=True)
    first.kill()
    with running("join", token, "--dir", hosts.new().folder) as arguments:
        poll(lambda: "\0quorate1.xxxx" in arguments.read_text(), arguments.read_text)
        assert token[-20:] not in arguments.read_text()
