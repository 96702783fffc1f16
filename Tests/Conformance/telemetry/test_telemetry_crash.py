"""A process that ends by a fault says so: in its log, on standard error, to systemd; then the signal does what it does anyway."""

import json
import os
import signal
import subprocess

import pytest

from harness.daemon import architecture, clean_environment, free_ports, quorate
from harness.notify_socket import NotifySocket
from harness.timing import DEADLINE

#: What a failed check raises.
TRAP = signal.SIGTRAP if architecture() == "arm64" else signal.SIGILL
#: By the mistake an event loop makes at SIGHUP: the signal, and the words that go with it.
CRASHES = {
    "check": (TRAP, "a runtime check failed"),
    "memory": (signal.SIGSEGV, "invalid memory access"),
    "stack": (signal.SIGSEGV, "stack overflow"),
    "abort": (signal.SIGABRT, "the program aborted"),
}


@pytest.fixture
def systemd(tmp_path):
    socket = NotifySocket(tmp_path / "notify")
    yield socket
    socket.close()


def report(text):
    """The line of the crash, which every reader of the log can parse."""
    (line,) = [line for line in text.splitlines() if "the process crashed" in line]
    return json.loads(line)


@pytest.mark.parametrize("kind", CRASHES)
def test_a_member_says_how_it_crashed(daemons, systemd, tmp_path, kind):
    file = tmp_path / "member.log"
    member = daemons(
        quorate(), "ours", flags=["--log-outputs", f"{file},stderr"], environment=systemd.environment | {"QUORATE_TEST_CRASH": kind}
    ).start()
    member.process.send_signal(signal.SIGHUP)
    expected, cause = CRASHES[kind]
    assert member.wait_exit() == -expected
    line = report(member.log_text())
    assert report(file.read_text()) == line
    assert (line["level"], line["signal"], line["cause"]) == ("fatal", expected.name, cause)
    # Places are told so that addr2line finds them in the program, or in a library.
    assert line["backtrace"] and all("+0x" in place for place in line["backtrace"]), line
    assert any(place.startswith("quorate+0x") for place in line["backtrace"]), line
    assert len(line["backtrace"]) > 1, line
    assert line["build-id"] and line["version"] and line["thread"]
    status = systemd.wait(lambda message: message.get("STATUS", "").startswith("crashed by"))[0]["STATUS"]
    assert expected.name in status and cause in status and "+0x" in status


def test_a_proxy_says_how_it_crashed(daemons, systemd, tmp_path):
    member = daemons(quorate(), "ours").start()
    (port,) = free_ports(1)
    command = [quorate().command[0], "proxy", "--endpoints", member.client_url, "--listen-client-urls", f"http://127.0.0.1:{port}"]
    environment = clean_environment() | systemd.environment | {"QUORATE_TEST_CRASH": "check"}
    proxy = subprocess.Popen(command, cwd=tmp_path, env=environment, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    try:
        systemd.wait(lambda message: message.get("READY") == "1")
        proxy.send_signal(signal.SIGHUP)
        _, text = proxy.communicate(timeout=DEADLINE)
    finally:
        proxy.kill()
    assert proxy.returncode == -TRAP
    assert report(text)["signal"] == TRAP.name


def test_who_sent_the_signal_is_told(daemons):
    """systemd's watchdog ends a service that hangs with SIGABRT."""
    member = daemons(quorate(), "ours").start()
    member.process.send_signal(signal.SIGABRT)
    assert member.wait_exit() == -signal.SIGABRT
    line = report(member.log_text())
    assert line["cause"] == "another process sent the signal" and line["sender"] == str(os.getpid())
