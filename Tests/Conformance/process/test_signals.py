"""Signals as terminals and operators send them."""

import os
import subprocess

import pytest

from harness.daemon import clean_environment, poll, quorate


def in_a_terminal(member, *before):
    """Starts a member at the head of a terminal's session. Returns what closes the terminal."""
    terminal, own = os.openpty()
    # The test run itself may be under nohup, and an ignored signal is inherited.
    command = ["env", "--default-signal=HUP", "setsid", "--ctty", *before, *member.arguments()]
    with open(member.log, "ab") as log:
        member.process = subprocess.Popen(command, stdin=own, stdout=log, stderr=log, env=clean_environment())
    os.close(own)
    member.wait_ready()
    return lambda: os.close(terminal)


@pytest.mark.parametrize("kind", ["plain", "nohup"])
def test_a_closed_terminal_ends_who_was_started_in_it(daemons, kind):
    """As it ends etcd. Elsewhere the same signal has a daemon read its configuration again."""
    member = daemons(quorate(), "member")
    close = in_a_terminal(member, *(["nohup"] if kind == "nohup" else []))
    close()
    if kind == "plain":
        assert member.wait_exit() == 0
    else:
        poll(lambda: "reloaded the configuration" in member.log_text(), "the configuration is read again")
        member.client.put(b"a", b"1")


def test_a_long_start_can_be_stopped(daemons):
    member = daemons(quorate(), "member")
    member.environment = {"QUORATE_TEST_SLOW_REPLAY": "600"}
    member.spawn()
    poll(member.log_text, "the start is under way")
    assert member.stop() == 0
    assert "aborting startup" in member.log_text()
