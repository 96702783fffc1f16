"""A member that has lost the end of its WAL, or all its data, costs the cluster no acknowledged write."""

import functools
import json
import os
import shutil

import pytest
from test_repair import command

from harness import web
from harness.cluster import Cluster
from harness.daemon import etcd, poll, quorate
from harness.damage import BLOCK, zero_end_of_wal
from harness.elections import member_list
from harness.hosts import run
from harness.timing import QUICK
from harness.wal import end_of_records

CORRUPT = 65
#: The page file would otherwise prove the loss, or make up for it.
NO_COMMITS = ["--backend-batch-interval=1h"]
KEYS = [b"paid%d" % number for number in range(8)]
VALUE = b"v" * 1900


def pay(client):
    for key in KEYS:
        client.put(key, VALUE)


def has_all(client):
    return [client.get(key) for key in KEYS] == [VALUE] * len(KEYS)


def errors(cluster, member):
    """Empty while the member does not respond."""
    if not cluster.tries("endpoint", "status", member=member):
        return ""
    return " ".join(json.loads(cluster.ctl("endpoint", "status", "-w", "json", member=member))[0]["Status"].get("errors", []))


def listed(member):
    reply = member_list(functools.partial(web.request, member.peer_port))
    return reply.text if reply else ""


def test_an_only_member_restores_its_last_block(daemons, reference):
    member = daemons(quorate("3.5"), "alone", flags=NO_COMMITS).start()
    pay(member.client)
    revision = member.client.revision()
    member.kill()
    zero_end_of_wal(member.data_dir)
    checked = command("check", member.data_dir)
    assert "from their second copy" in checked and "acknowledged writes could be lost" in checked
    assert has_all(member.start().client) and member.client.revision() == revision
    member.kill()
    assert has_all(member.become(etcd(reference)).start().client)


def test_an_only_member_refuses_a_loss_that_it_cannot_restore(daemons):
    member = daemons(quorate(), "alone", flags=NO_COMMITS).start()
    pay(member.client)
    member.kill()
    zero_end_of_wal(member.data_dir, blocks=4)
    assert member.spawn().wait_exit() == CORRUPT and "were acknowledged" in member.log_tail()


def test_an_only_member_cancels_watchers_after_a_loss_of_unknown_size(daemons, reference):
    member = daemons(etcd(reference), "alone").start()
    pay(member.client)
    revision = member.client.revision()
    member.become(quorate("3.5"))
    segment = max(member.data_dir.glob("member/wal/*.wal"))
    os.truncate(segment, end_of_records(segment.read_bytes()) - BLOCK)
    assert has_all(member.start().client)
    with member.client.watch(b"paid", start_revision=revision + 1) as responses:
        assert any(response.get("compact_revision", 0) > revision for response in responses)


@pytest.mark.variation(but="qqq-emptied founder")
@pytest.mark.parametrize("loss", ["zeroed", "zeroed after a commit", "emptied", "emptied founder"])
@pytest.mark.parametrize("word", ["qqq", "qee"])
def test_a_member_that_has_forgotten_waits_for_the_one_that_has_not(daemons, reference, word, loss):
    softwares = [quorate("3.5", NO_COMMITS) if each == "q" else etcd(reference) for each in word]
    cluster = Cluster(daemons, softwares, reference, timing=QUICK).start()
    victim, witness, laggard = cluster.members
    cluster.settle()
    laggard.stop()
    cluster.lead(victim)
    pay(victim.client)
    if loss == "zeroed after a commit":
        victim.client.commit_page_file()
    for member in (victim, witness):
        member.kill()
    if loss.startswith("zeroed"):
        zero_end_of_wal(victim.data_dir)
    else:
        shutil.rmtree(victim.data_dir)
    victim.state = "existing" if loss == "emptied" else "new"
    before = len(victim.log_text())
    if loss == "emptied":
        laggard.spawn()
        # etcd lists its members while it still replays its log.
        poll(lambda: victim.client_url in listed(laggard), laggard.log_tail)
    victim.spawn()
    if loss != "emptied":
        poll(lambda: "local member" in victim.log_text(before), victim.log_tail)
        laggard.spawn()
    # Once it has heard from the laggard, it would have voted.
    waiting = f"quorate recover --lost {witness.name} "
    poll(lambda: waiting in run("status", victim.client_url, code=None).stdout, victim.log_tail, 0.2)
    witness.start()
    victim.wait_ready()
    assert has_all(victim.client) and "votes again" in victim.log_text(before)
    witness.stop()
    poll(lambda: cluster.tries("put", "after", "1", member=laggard), "its vote counts")


@pytest.mark.variation
@pytest.mark.parametrize("word", ["qqq", "qee"])
def test_an_emptied_member_catches_up_with_a_running_cluster(daemons, reference, word):
    cluster = Cluster(daemons, [quorate("3.5") if each == "q" else etcd(reference) for each in word], reference, timing=QUICK)
    victim = cluster.start()[0]
    cluster.lead(cluster[1])
    pay(victim.client)
    victim.stop()
    shutil.rmtree(victim.data_dir)
    victim.state = "existing"
    victim.spawn().wait_ready()
    assert has_all(victim.client)


def test_recover_goes_on_without_the_awaited_voter(hosts):
    hosts.timing = QUICK
    members = hosts.three()
    members[0].ctl("put", "k", "v")
    lost = poll(lambda: next((each for each in members if each.is_leader()), None), "a member leads")
    victim, other = (each for each in members if each is not lost)
    for member in members:
        member.kill()
    # A record whose head alone has reached the disk.
    segment = max(victim.folder.glob("member/member/wal/*.wal"))
    with segment.open("r+b") as file:
        file.seek(end_of_records(segment.read_bytes()))
        file.write(b"\0\x08")
    for member in (victim, other):
        member.spawn()
    poll(lambda: f"quorate recover --lost {lost.name} " in victim("status", code=None).stdout, victim.log_text, 0.2)
    newest = other if "newer log" in victim("recover", "--lost", lost.name, "--dry-run", code=None).stderr else victim
    assert "even if acknowledged" in newest("recover", "--lost", lost.name, "--yes").stdout
    assert victim.value() == "v"


def test_the_last_copy_of_lost_writes_is_kept_and_reported(daemons, reference, tmp_path):
    cluster = Cluster(daemons, [quorate()] * 3, reference, timing=QUICK).start()
    witness, reverted, laggard = cluster.members
    cluster.settle()
    laggard.stop()
    reverted.stop()
    shutil.copytree(reverted.data_dir, tmp_path / "image", ignore=shutil.ignore_patterns("*.sock"))
    reverted.start()
    cluster.lead(witness)
    pay(witness.client)
    cluster.stop()
    shutil.rmtree(reverted.data_dir)
    (tmp_path / "image").rename(reverted.data_dir)
    reverted.spawn()
    laggard.start()
    # Its term must be above the witness's, or the witness would be elected.
    for member in (reverted, laggard) * 4:
        cluster.lead(member)
    witness.spawn()
    for member in cluster.members:
        poll(lambda member=member: "the cluster has lost acknowledged writes" in errors(cluster, member), member.log_tail, 0.2)
    assert "has lost acknowledged writes" in run("status", laggard.client_url, code=None).stdout
    cluster.stop()
    assert "runbook/lost-writes.md" in command("repair", "--data-dir", witness.data_dir, code=1)
    witness.flags = ["--force-new-cluster"]
    assert has_all(witness.start().client)
