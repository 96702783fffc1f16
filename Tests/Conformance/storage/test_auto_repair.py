"""A member with a damaged page file gets a copy from the others; no verdict rests on too little evidence."""

import os
import random
import signal

import pytest
from test_repair import command

from harness import web
from harness.client import Outcome, range_request
from harness.cluster import Cluster, Load, write
from harness.daemon import etcd, poll, quorate
from harness.notify_socket import NotifySocket
from harness.pages import falsify
from harness.pki import ClusterTLS
from harness.timing import QUICK
from process.test_systemd import handed_over, listening

CORRUPT = 65
SNAPSHOTS = ["--snapshot-count", "50", "--experimental-snapshot-catchup-entries", "10"]
LEASE = 0x5151_5151_5151_5151


@pytest.fixture
def found(daemons, reference):
    """Bootstraps a cluster from a word: "qqe" is two of Quorate and one of real etcd."""

    def make(word, *flags, **options):
        softwares = [quorate() if each == "q" else etcd(reference) for each in word]
        cluster = Cluster(daemons, softwares, reference, flags, **options).start()
        cluster[0].client.put(b"victim", b"right value")
        return cluster.settle()

    return make


def page_file(member):
    return member.data_dir / "member" / "snap" / "db"


def replace(member, old=b"right value", new=b"wrong value"):
    falsify(page_file(member), old, new)


def replace_while_running(member):
    """A commit that moves the value between `replace`'s read and write would leave the damage in a free page."""
    # A small bucket is stored inline in the root page, which every commit moves. These keys give it a page of its own.
    write(member, 50)
    member.client.commit_page_file()
    replace(member)
    assert member.client.get(b"victim") == b"wrong value"


def repairs(member):
    return web.metrics(member.client_port)["quorate_server_automatic_repairs_total"][2]['{result="repaired"}']


def outcome(member, **options):
    return member.client.outcome("KV/Range", range_request(b"victim", **options))


def await_refusal(member, text):
    def is_refused():
        found = outcome(member)
        assert isinstance(found, Outcome), found
        return found.code == "UNAVAILABLE" and text in found.text

    poll(is_refused, member.log_tail)


DAMAGE = {
    "value": replace,
    "lease": lambda member: replace(
        member, b"\x08\xd1\xa2\xc5\x8a\x95\xaa\xd4\xa8\x51\x10\xd8\x04", b"\x08\xd1\xa2\xc5\x8a\x95\xaa\xd4\xa8\x51\x10\xd8\x05"
    ),
    "permission": lambda member: replace(member, b"/permitted", b"/permittee"),
    "zeroed": lambda member: page_file(member).write_bytes(bytes(page_file(member).stat().st_size)),
    "truncated": lambda member: os.truncate(page_file(member), 3 * 4096),
    "deleted": lambda member: page_file(member).unlink(),
}


def test_every_kind_of_damage_is_repaired(found):
    cluster = found("qqq", *SNAPSHOTS)
    cluster[0].client.grant(600, LEASE)
    cluster.ctl("role", "add", "app")
    cluster.ctl("role", "grant-permission", "app", "read", "/permitted")
    write(cluster[0], 100)
    member, id = cluster[2], cluster.id(cluster[2])
    for kind, damage in DAMAGE.items():
        cluster.settle()
        member.stop()
        damage(member)
        process = member.start().process
        assert member.client.get(b"victim") == b"right value", kind
        assert member.client.lease(LEASE)["granted_ttl"] == 600
        assert "/permitted" in cluster.ctl("role", "get", "app", member=member)
        assert repairs(member) == 1 and process.poll() is None and cluster.id(member) == id, kind
        kept = [each for each in page_file(member).parent.iterdir() if each.name.startswith(("db.", "tmp"))]
        assert [each.name for each in kept] == ["db.damaged"]
        assert (b"wrong value" in kept[0].read_bytes()) == (kind == "value")
        assert not (member.data_dir / "member" / "db-origin").exists()
    member.stop()
    member.become(etcd(cluster.release)).flags = []
    member.start()
    cluster.settle()


def test_with_tls_and_authentication(found, tmp_path):
    cluster = found("qqq", tls=ClusterTLS(tmp_path / "pki"))
    for words in (["user", "add", "root:secret"], ["user", "grant-role", "root", "root"], ["auth", "enable"]):
        cluster.ctl(*words)
    cluster.words = ["--user", "root:secret"]
    cluster[1].stop()
    replace(cluster[1])
    cluster[1].spawn()
    poll(lambda: cluster.tries("get", "victim", member=cluster[1]), cluster[1].log_tail, 0.2)
    assert cluster.ctl("get", "victim", member=cluster[1]) == "victim\nright value\n"


def test_the_page_file_goes_to_members_only(found):
    cluster = found("qqq")
    header = cluster[0].client.status()["header"]
    headers = {"X-Etcd-Cluster-ID": f"{header['cluster_id']:x}", "X-Quorate-Ticket": "1-1"}
    for sender in (f"{cluster.id(cluster[1]):x}", "1234"):
        for path, status in (("/quorate/database?0", 403), ("/quorate/database?4096", 409), ("/quorate/checkpoint", 403)):
            assert web.request(cluster[0].peer_port, path, "POST", headers=headers | {"X-Server-From": sender}).status == status


@pytest.mark.parametrize("word, flags", [("qqq", ["--auto-repair=false"]), ("qee", [])])
def test_without_permission_or_a_majority_of_quorate_the_member_exits(found, word, flags):
    cluster = found(word)
    member = cluster[0]
    member.stop()
    member.flags = flags
    replace(member)
    assert member.spawn().wait_exit() == CORRUPT
    assert "found data inconsistency with peers" in member.log_text()
    assert b"wrong value" in page_file(member).read_bytes()
    DAMAGE["zeroed"](member)
    assert member.spawn().wait_exit() == CORRUPT
    assert not any(page_file(member).read_bytes())


def test_nothing_is_copied_from_members_that_disagree(found):
    cluster = found("qqq")
    member, second, _ = cluster.members
    replace_while_running(second)
    member.stop()
    DAMAGE["zeroed"](member)
    assert member.spawn().wait_exit() == CORRUPT
    assert "no majority of the members agrees" in member.log_text()
    assert not any(page_file(member).read_bytes())


def test_one_against_one_waits_for_the_third(found):
    cluster = found("qqq", timing=QUICK)
    damaged, sound, late = cluster.members
    for each in cluster.members:
        each.stop()
    replace(damaged)
    for each in (damaged, sound):
        each.spawn()
    for each in (damaged, sound):
        await_refusal(each, "no majority for either")
        assert isinstance(outcome(each, serializable=True), Outcome)
        assert any(b"differs" in error for error in each.client.status()["errors"])
        assert web.request(each.client_port, "/readyz").status == 503 and web.request(each.client_port, "/livez").status == 200
    late.spawn()
    for each in cluster.members:
        each.wait_ready()
        assert each.client.get(b"victim") == b"right value"
    assert [repairs(each) for each in cluster.members] == [1, 0, 0]


def test_a_copy_counts_together_with_its_source(found):
    cluster = found("qqq", *SNAPSHOTS, "--experimental-compact-hash-check-time=1s")
    damaged, sound, behind = cluster.members
    cluster.lead(damaged)
    behind.stop()
    write(damaged, 200)
    replace_while_running(damaged)
    await_refusal(behind.spawn(), "no majority for either")
    # The origin of the copy outlasts a restart.
    behind.kill()
    await_refusal(behind.spawn(), "no majority for either")
    damaged.client.compact(damaged.client.revision() - 1)
    poll(lambda: "no majority has the same data" in damaged.log_text() + sound.log_text(), "the leader compares the data")
    assert cluster.ctl("alarm", "list", member=sound) == ""
    said = command("repair", members=cluster.members, code=1)
    assert "No majority agrees" in said and "an unverified copy from m1" in said, said
    start = len(behind.log_text())
    command("repair", damaged.name, "--data-dir", damaged.data_dir, "--from", sound.name, members=[sound])
    # That makes a majority, so the third member repairs itself.
    poll(lambda: "initial corruption checking passed" in behind.log_text(start), behind.log_tail)
    for each in cluster.members:
        each.wait_ready()
        assert each.client.get(b"victim") == b"right value"


def test_a_copy_serves_while_the_third_member_is_down(found):
    cluster = found("qqq", *SNAPSHOTS)
    leader, third, behind = cluster.members
    cluster.lead(leader)
    behind.stop()
    write(leader, 200)
    third.kill()
    behind.start()
    origin = behind.data_dir / "member" / "db-origin"
    assert origin.exists()
    third.start()
    poll(lambda: not origin.exists(), "the copy is verified")


def test_damage_under_a_running_member_is_repaired_and_the_alarm_lifted(found, tmp_path):
    """The process keeps its id, the sockets that systemd opened, and its way to systemd."""
    cluster = found("qqq", "--experimental-compact-hash-check-time=1s")
    member = cluster[2]
    member.stop()
    notify = NotifySocket(tmp_path / "notify")
    sockets = [("client", listening(member.client_port)), ("peer", listening(member.peer_port))]
    try:
        member.environment, member.descriptors = notify.environment, [each.fileno() for _, each in sockets]
        member.spawn(handed_over(member.arguments(), sockets)).wait_ready()
        replace_while_running(member)
        cluster[0].client.compact(cluster[0].client.revision() - 1)
        poll(lambda: "alarm disarmed" in cluster[0].log_text(), member.log_tail)
        member.wait_ready()
        assert member.client.get(b"victim") == b"right value" and repairs(member) == 1
        cluster[0].client.put(b"after", b"1")
        poll(lambda: len(notify.times("READY")) == 2, "systemd is notified")
        assert not notify.times("STOPPING") and not notify.times("ERRNO")
    finally:
        notify.close()
        for _, each in sockets:
            each.close()


def corrupt_at_random(member, choose):
    """Damages what the page file uses, unless it hits a free page."""
    with open(page_file(member), "r+b") as file:
        content = file.read()
        while not content[at := choose.randrange(len(content))]:
            pass
        kind = choose.choice(["bit", "sector", "page", "all copies"])
        if kind == "all copies":
            return replace(member)
        size = {"bit": 1, "sector": 512, "page": 4096}[kind]
        file.seek(at // size * size)
        file.write(bytes([content[at] ^ 1 << choose.randrange(8)]) if kind == "bit" else choose.randbytes(size))


@pytest.mark.slow
def test_random_corruptions_under_load(found):
    count = 20
    seed = int(os.environ.get("CORRUPTION_SEED", 1))
    print("CORRUPTION_SEED", seed)
    choose = random.Random(seed)
    cluster = found("qqq")
    write(cluster[0], 300)
    load = Load(cluster, b"load")
    load.start()
    healed = rounds = 0
    while healed < count:
        rounds += 1
        assert rounds < 10 * count, "hardly any damage was repaired"
        member = choose.choice(cluster.members)
        member.stop(choose.choice([signal.SIGTERM, signal.SIGKILL]))
        corrupt_at_random(member, choose)
        member.start()
        assert member.client.get(b"victim") == b"right value"
        healed += repairs(member)
        before = len(load.acknowledged)
        poll(lambda before=before: len(load.acknowledged) > before + 10, "writes go on")
    load.stop()
    print(f"{rounds} corruptions, {healed} needed a repair, {len(load.acknowledged)} writes")
    for each in cluster.settle().members:
        load.check(each)
