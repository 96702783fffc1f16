"""How members share revocations and the cluster record."""

import json
import os
import pathlib
import socket
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.daemon import poll
from harness.timing import AS_SHIPPED

PREVIOUS = os.environ.get("QUORATE_PREVIOUS_BINARY", "")


def await_stored(members, names):
    for host in members:
        poll(lambda host=host: json.loads((host.pki / "cluster.json").read_text())["revoked"] == sorted(names), host.log_text)
        assert json.loads((host.pki / "revoked.json").read_text()) == sorted(names)


def test_concurrent_commands_lose_no_name(hosts):
    members, names = hosts.three(), [f"app{number}" for number in range(6)]
    with ThreadPoolExecutor(len(names)) as pool:
        list(pool.map(lambda host, name: host("cert", "revoke", name, "--yes"), members * 2, names))
    await_stored(members, names)


def test_the_member_stores_a_revocation_once_it_can(hosts):
    host = hosts.first()
    (host.pki / "revoked.json").mkdir()
    assert "cannot store it yet" in host("cert", "revoke", "app", "--yes", code=1).stderr
    assert host("cert", "list").stdout == 'revoked "app"\n'
    (host.pki / "revoked.json").rmdir()
    await_stored([host], ["app"])


@pytest.mark.parametrize(
    ("command", "warning"),
    [("leave", 'cert list must show "app"'), pytest.param("remove", "run quorate cert revoke app", marks=pytest.mark.variation)],
)
def test_a_revocation_that_only_a_removed_member_has_is_reported(hosts, command, warning):
    hosts.timing = AS_SHIPPED
    *others, last = hosts.three()
    enforcing = last.pki / "enforcing-members"
    poll(lambda: enforcing.exists() and all(host.endpoint in enforcing.read_text() for host in others), last.log_text)
    for host in others:
        host.kill()
    assert "no majority will have the name" in last("cert", "revoke", "app", "--yes").stdout
    last.kill()
    others[0].spawn()
    others[1].start()
    if command == "leave":
        others[1]("leave", last.name)
    else:
        poll(lambda: others[1].ctl("member", "remove", others[1].member_id(last.name), code=None).returncode == 0, last.name, 0.5)
    others[0].await_members(*others)
    assert warning in last("leave").stderr


def test_idle_members_open_no_connection(hosts):
    members = hosts.three()
    ports = {
        f"{socket.inet_aton(host.address)[::-1].hex().upper()}:{port:04X}"
        for host in members
        for port in (host.client_port, host.peer_port)
    }
    seen, changed = set(), time.monotonic()

    def is_quiet():
        # Closed connections are listed too, while they are in TIME_WAIT.
        nonlocal changed
        rows = {frozenset(line.split()[1:3]) for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()}
        if new := {row for row in rows if row & ports} - seen:
            seen.update(new)
            changed = time.monotonic()
        return time.monotonic() - changed > 7

    poll(is_quiet, lambda: f"{len(seen)} connections", 0.5)
    assert len(seen) > len(ports)


@pytest.mark.slow
@pytest.mark.skipif(not PREVIOUS, reason="make test-upgrade builds the previous release")
def test_revocations_pass_between_releases_and_survive_a_rollback(hosts):
    old, late = hosts.new(), hosts.new()
    old.program = PREVIOUS
    old.init()
    new = hosts.joined(old.start(), "--voter")
    old.await_members(old, new)
    old("cert", "revoke", "from-old", "--yes")
    new("cert", "revoke", "from-new", "--yes")
    # The package is upgraded, but the member has not restarted yet.
    old.program = ""
    old("cert", "revoke", "in-between", "--yes")
    late.program = PREVIOUS
    late.join(new.invite())
    members, names = [old, new, late.start()], ["from-old", "from-new", "in-between"]
    old.await_members(*members)
    await_stored(members, names)
    for program in ("", PREVIOUS):
        poll(lambda: new.endpoint in (old.pki / "enforcing-members").read_text(), old.log_text)
        new.kill()
        names.append(f"while-down-{len(names)}")
        old("cert", "revoke", names[-1], "--yes")
        new.program = program
        assert names[-1] in new.start().log_text()
        await_stored(members, names)
        new("cert", "revoke", names[-1], "--yes")
