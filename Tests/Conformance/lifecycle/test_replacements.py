"""What all ways of replacing a member have in common."""

import json
import shutil

import pytest

from harness.daemon import poll
from harness.damage import flip_entry
from harness.hosts import run
from harness.peers import reimage
from harness.previous_release import BINARY, needs_previous_release
from harness.protobuf import message
from harness.timing import AS_SHIPPED

NOSPACE, CORRUPT = 1, 2


def ids(host):
    return {each.get("name"): each["ID"] for each in json.loads(host.ctl("member", "list", "-w", "json").stdout)["members"]}


def raise_alarm(host, member, kind):
    with host.connect() as client:
        client.call("Maintenance/Alarm", message((1, 1), (2, member), (3, kind)))


def damage(host, writer):
    """Stops the host, whose WAL has then lost an entry that it needs."""
    for value in "the damaged entry", "later", "last":
        writer.ctl("put", "k", value)
        poll(
            lambda value=value: host.ctl("get", "k", "--consistency=s", "--print-value-only").stdout.strip() == value,
            host.log_text,
        )
    host.kill()
    flip_entry(host.folder / "member/member/wal", b"the damaged entry")


def repair(host, *flags, code=0):
    return run("repair", "--data-dir", host.folder / "member", *flags, code=code)


def replace(way, host, other):
    if way == "join":
        reimage(host)
        poll(lambda: "silent" in other("status", code=None).stdout, other.log_text, 0.1)
        host.join(other.invite(), "--replace", host.name)
    elif way == "repair":
        repair(host)
    host.start()


@pytest.mark.parametrize("way", ["join", *(pytest.param(each, marks=pytest.mark.variation) for each in ("repair", "itself"))])
def test_corrupt_does_not_outlive_a_replaced_member(hosts, way):
    first, second, third = members = hosts.three()
    old = ids(first)["node3"]
    damage(third, first)
    raise_alarm(first, old, CORRUPT)
    first.ctl("put", "k", "refused", code=1)
    replace(way, third, second)
    first.ctl("put", "k", "v")
    first.await_members(*members)
    assert old not in ids(first).values() and third.value() == "v"


@pytest.mark.slow
def test_nospace_of_a_member_that_is_down_ends(hosts):
    first, _, third = hosts.three()
    raise_alarm(first, ids(first)["node3"], NOSPACE)
    third.kill()
    first.ctl("put", "k", "refused", code=1)
    poll(lambda: first.ctl("put", "k", "v", code=None).returncode == 0, first.log_text, 1)


@pytest.mark.parametrize("way", ["itself", pytest.param("repair", marks=pytest.mark.variation)])
def test_a_standby_is_succeeded_by_a_standby(hosts, way):
    first = hosts.first()
    standby = hosts.joined(first, "--standby")
    old = ids(first)["node2"]
    damage(standby, first)
    replace(way, standby, first)
    poll(lambda: not (standby.folder / "member/member/replacement.json").exists(), standby.log_text)
    first.await_members(first, learners=("node2",))
    assert ids(first)["node2"] != old and ids(first)["node2"] >> 32 == old >> 32


@pytest.mark.variation
def test_no_member_is_removed_without_a_slot_for_its_successor(hosts):
    first, second, third = hosts.three()
    for port in 1, 2:
        first.ctl("member", "add", "abandoned", "--learner", f"--peer-urls=https://127.0.0.1:{port}")
    before = ids(first)
    third.kill()
    poll(lambda: "silent" in second("status", code=None).stdout, second.log_text, 0.1)
    refused = hosts.new().join(second.invite(), "--replace", "node3", "--timeout", "1s", code=1)
    assert "other learners must be promoted or removed first" in refused.stderr and ids(first) == before


@pytest.mark.variation
def test_a_standby_does_not_keep_repair_from_disarming(hosts):
    first = hosts.first()
    hosts.joined(first, "--standby")
    raise_alarm(first, 0, CORRUPT)
    done = run("repair", "--yes", "--endpoints", f"https://{first.endpoint}", *credentials(first))
    assert "All voters have the same data" in done.stdout and "disarmed" in done.stdout


@pytest.mark.variation
def test_repair_follows_the_configuration_beside_the_directory(hosts):
    first, second, third = members = hosts.three()
    damage(third, first)
    wal = (third.folder / "member/member/wal").rename(third.folder / "wal")
    hidden = wal.rename(third.folder / "unmounted")
    assert "is not that member's directory" in repair(third, "--member", second.name, code=1).stderr
    repair(third, "--member", third.name)
    hidden.rename(wal)
    third.configure(f"wal-dir: {wal}")
    assert "Resuming" in repair(third).stdout
    third.start().await_members(*members)


def test_old_data_is_deleted_only_on_request_and_only_if_it_is_not_the_last_copy(hosts):
    first = hosts.first()
    standby = hosts.joined(first, "--standby")
    member = standby.folder / "member/member"
    damage(standby, first)
    repair(standby)
    (member / "wal.damaged-copy").mkdir()
    kept = sorted(str(path) for path in member.glob("*.damaged-7374*"))
    assert "may be the only copy" in repair(standby, "--delete-old-data", code=1).stderr
    standby.start()
    poll(lambda: not (member / "replacement.json").exists(), standby.log_text)
    plan = json.loads(repair(standby, "--delete-old-data", "--dry-run", "-w", "json").stdout)
    assert plan["old_data"] == kept and len(kept) == 2 and "old data set aside" in standby("status", code=None).stdout
    standby.kill()
    intact = shutil.move(member / "snap/db", standby.folder / "db")
    (member / "snap/db").write_bytes(b"x" * 65536)
    assert "may be the only copy" in repair(standby, "--delete-old-data", code=1).stderr
    shutil.move(intact, member / "snap/db")
    repair(standby, "--delete-old-data")
    assert [path.name for path in member.glob("*.damaged-*")] == ["wal.damaged-copy"]
    assert not json.loads(repair(standby, "--delete-old-data", "-w", "json").stdout)["changed"]


@pytest.mark.slow
@needs_previous_release
@pytest.mark.parametrize("way", ["join", "repair"])
@pytest.mark.parametrize("leader", [0, 1], ids=["old leader", "new leader"])
@pytest.mark.parametrize("inviter", [0, 1], ids=["old inviter", "new inviter"])
def test_a_member_is_replaced_halfway_through_an_upgrade_from_the_previous_release(hosts, way, leader, inviter):
    hosts.timing = AS_SHIPPED
    members = hosts.three()
    members[0].kill()
    members[0].program = BINARY
    members[0].start().await_health(3)
    current = next(host for host in members if host.is_leader())
    current.ctl("move-leader", f"{ids(current)[members[leader].name]:x}")
    damage(members[2], members[leader])
    if way == "repair":
        repair(members[2], "--from", f"https://{members[inviter].endpoint}", *credentials(members[2]))
    replace("join" if way == "join" else "", members[2], members[inviter])
    members[0].await_members(*members)
    assert members[2].value() == "last"


def credentials(host):
    return ["--cacert", host.pki / "client-ca.pem", "--cert", host.pki / "admin.pem", "--key", host.pki / "member.key"]
