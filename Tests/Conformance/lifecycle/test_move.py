"""quorate move."""

import json
import ssl
import subprocess

import pytest

from harness.client import Client
from harness.daemon import clean_environment, free_ports, poll, quorate
from harness.hosts import writing
from harness.timing import AS_SHIPPED, DEADLINE

#: Reserved for documentation. Members only try to bind it.
FOREIGN = "192.0.2.1"


def urls(host):
    listed = json.loads(host.ctl("member", "list", "-w", "json").stdout)["members"]
    return {each["name"]: each["peerURLs"] + each["clientURLs"] for each in listed}


def await_addresses(*members):
    expected = {each.name: [f"https://{each.address}:{each.peer_port}", f"https://{each.endpoint}"] for each in members}
    poll(lambda: urls(members[0]) == expected, lambda: f"{expected}, but {urls(members[0])}", 0.2)
    poll(lambda: not any((each.pki / "move.json").exists() for each in members), "the records are removed", 0.1)


def move(host, address, *flags, **options):
    done = host("move", "--address", address, *flags, **options)
    if done.returncode == 0 and "--dry-run" not in flags:
        host.address = address
    return done


def files(host):
    names = ["member.yaml", "backup.yaml", "pki/server.pem", "pki/peer.pem", "pki/move.json"]
    return {name: (host.folder / name).read_bytes() for name in names if (host.folder / name).exists()}


def certified(host, use):
    return {value for _, value in ssl._ssl._test_decode_cert(str(host.pki / f"{use}.pem"))["subjectAltName"]}


def edit(path, old, new):
    path.write_text(path.read_text().replace(old, new))


def test_a_running_member_moves_with_authentication_and_backups_follow(hosts):
    hosts.timing = AS_SHIPPED
    members = first, _, third = hosts.three()
    for words in (["user", "add", "root:secret"], ["user", "grant-role", "root", "root"], ["auth", "enable"]):
        first.ctl(*words)
    (port,) = free_ports(1)
    with (third.folder / "backup.yaml").open("a") as file:
        file.write(f"listen-metrics-urls: http://{third.address}:{port}\n")
    old, before = third.address, files(third)
    assert "initial-advertise-peer-urls: https://127.0.0.23:" in move(third, "127.0.0.23", "--dry-run").stdout
    assert files(third) == before
    assert "node3 is now at 127.0.0.23" in move(third, "127.0.0.23").stdout
    await_addresses(*members)
    third.ctl("put", "moved", "1")
    assert not [name for name, content in files(third).items() if old.encode() in content]
    assert all(old not in certified(third, use) and third.address in certified(third, use) for use in ("server", "peer"))
    assert "already at" in move(third, "127.0.0.23").stdout
    service = hosts.new()
    command = [quorate().command[0], "backup", "run", "--config-file", third.folder / "backup.yaml"]
    with service.log.open("wb") as log:
        service.process = subprocess.Popen(command, stdout=log, stderr=log, env=clean_environment())
    poll(lambda: list((third.folder / "backup").glob("*/full-*.json")), service.log_text, 0.2)


@pytest.mark.variation
def test_a_member_whose_address_is_gone_names_the_command_and_catches_up(hosts):
    first = hosts.new()
    first.init()
    first.configure("snapshot-count: 10\nsnapshot-catchup-entries: 5")
    members = _, second, third = first.start(), hosts.joined(first), hosts.joined(first)
    first.await_members(*members)
    proxy = hosts.proxy(first)
    third.kill()
    edit(third.folder / "member.yaml", third.address, FOREIGN)
    assert third.spawn().wait(DEADLINE) != 0
    for text in (third.log_text(), third("status", code=1).stdout):
        assert f"{FOREIGN} is not an address of this host; if the address has changed, run quorate move --address" in text
    with writing(proxy) as writes:
        # The leader can send the snapshot only to the new address.
        poll(lambda: len(writes.acknowledged) > 50, "the log is compacted")
        assert "other hosts cannot connect to 127.0.0.23" in move(third, "127.0.0.23", code=1).stdout
        assert "Start the member" in move(third, "127.0.0.23", "--yes").stdout
        third.start()
    await_addresses(first, second, third)
    poll(lambda: "received a snapshot from the leader" in third.log_text(), third.log_text)
    known = proxy.folder / "proxy/members.json"
    poll(lambda: third.endpoint in known.read_text(), known.read_text)


@pytest.mark.variation
def test_the_only_member_moves_despite_interruptions(hosts):
    hosts.timing = AS_SHIPPED
    only = hosts.first()
    only.ctl("put", "before", "1")
    before = files(only)
    assert "no quorum while the member restarts" in move(only, "127.0.0.20", code=1).stdout
    assert files(only) == before
    for step in range(1, 7):
        address = f"127.0.0.{20 + step}"
        move(only, address, "--yes", code=-9, env={"QUORATE_TEST_KILL_AT_STEP": str(step)})
        # As after a power failure, the member starts with whatever was written.
        only.kill()
        only.start()
        move(only, address, "--yes")
        await_addresses(only)
        assert only.endpoint in (only.folder / "backup.yaml").read_text()
    assert only.ctl("get", "before", "--print-value-only").stdout == "1\n"


def test_all_members_move_at_once(hosts):
    members = first, second, third = hosts.three()
    proxy = hosts.proxy(first)
    first.ctl("put", "before", "1")
    for host in (*members, proxy):
        host.kill()
    before = files(first)
    assert "quorate move --members node1=127.0.0.21," in move(first, "127.0.0.21", code=1).stderr
    assert files(first) == before
    for number, host in enumerate(members, 21):
        done = host("move", "--members", "node1=127.0.0.21,node2=127.0.0.22,node3=127.0.0.23")
        assert ("The move waits for" in done.stdout) == (host is first)
        assert "quorate invite proxy" in done.stderr
        host.address = f"127.0.0.{number}"
        if host is first:
            host.spawn()
            poll(lambda: "no answer" not in first("status", code=None).stdout, first.log_text, 0.1)
        else:
            host.start()
    await_addresses(third, first, second)
    proxy.join(first.invite("proxy"))
    with Client(proxy.start("proxy").endpoint, timeout=DEADLINE) as client:
        assert client.range(b"before")["kvs"][0]["value"] == b"1"


@pytest.mark.slow
def test_a_member_takes_the_url_that_another_gives_up(hosts):
    first, second = hosts.new(), hosts.new()
    second.client_port, second.peer_port = first.client_port, first.peer_port
    first.init()
    second.join(first.start().invite(), "--voter")
    first.await_members(first, second.start())
    second.kill()
    first.kill()
    for flags in (["--address", second.address], ["--members", f"node1={second.address},node2={first.address}"]):
        assert "node2 has the peer URL" in first("move", *flags, code=1).stderr
    first.address, second.address = second.address, "127.0.0.22"
    for host in (first, second):
        host("move", "--members", f"node1={first.address},node2={second.address}")
    first.spawn()
    await_addresses(second.start(), first)


def test_bad_input_changes_nothing(hosts):
    only = hosts.first()
    only.kill()
    before = files(only)
    for flags, message in [
        ([], "pass either --address"),
        (["--address", "127.0.0.21", "--members", "node1=127.0.0.21"], "pass either --address"),
        (["--address", "127.0.0.21:2380"], "without scheme or port"),
        (["--members", "node1"], "expected NAME=HOST"),
        (["--members", "node1=127.0.0.21,node1=127.0.0.22"], "names node1 twice"),
        (["--members", "node2=127.0.0.22"], "does not name this host's member"),
        (["--members", "node1=127.0.0.21,nod2=127.0.0.22"], "no member is named nod2"),
        (["--address", FOREIGN], "add --yes"),
    ]:
        done = only("move", *flags, code=None)
        assert done.returncode != 0 and message in done.stderr, (flags, done.stderr)
    assert files(only) == before
