"""The backup service of a member that has just joined."""

import socket
import subprocess

import pytest

from harness.daemon import clean_environment, poll, quorate


def health(path):
    with socket.socket(socket.AF_UNIX) as link:
        if link.connect_ex(str(path)):
            return ""
        link.sendall(b"GET /health HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n")
        return link.makefile().read()


@pytest.mark.variation
def test_backups_wait_for_the_promotion_without_failing(hosts):
    first = hosts.first()
    learner, service = hosts.joined(first), hosts.new()
    command = [quorate().command[0], "backup", "run", "--config-file", learner.folder / "backup.yaml"]
    with service.log.open("wb") as log:
        service.process = subprocess.Popen(command, stdout=log, stderr=log, env=clean_environment())
    path = learner.folder / "backup/backup.sock"
    poll(lambda: all(text in health(path) for text in (" 200 ", "until the member is promoted")), service.log_text, 0.2)
    hosts.joined(first)
    poll(lambda: list((learner.folder / "backup").glob("*/full-*.json")), service.log_text, 0.2)
