"""What a real etcd member lets into the log, members of Quorate apply with the same result: at once, after a restart, and in `quorate check`."""

import subprocess


from harness.client import Outcome, decode, embedded, operation, put_request, txn_request
from harness.cluster import Cluster
from harness.daemon import clean_environment, etcd, poll, quorate
from harness.protobuf import message
from harness.timing import DEADLINE

#: etcd takes time that grows with the square of it, and ten seconds for 10,000.
DEEPEST = 3_000


def nested(levels, request):
    for _ in range(levels):
        request = txn_request(success=[operation(txn=request)])
    return request


def auth_revisions(cluster):
    return [decode(each.client.call("Auth/AuthStatus", b""), {3: "revision"})["revision"] for each in cluster.members]


def found(daemons, reference, flags=(), leader=1):
    """Two members of real etcd, so that they go on whatever becomes of the third."""
    return Cluster(daemons, [quorate(), etcd(reference), etcd(reference)], reference, flags=flags).start(leader)


def restart(member):
    member.kill()
    member.start()


def test_transactions_nested_deeper_than_clients_may(daemons, reference):
    cluster = found(daemons, reference, ["--max-txn-ops", "20000"])
    ours, theirs = cluster.members[:2]
    request = nested(DEEPEST, txn_request(success=[operation(put=put_request(b"deep", b"1"))]))
    assert isinstance(theirs.client.outcome("KV/Txn", request, timeout=DEADLINE), bytes)
    # Clients may not nest so deep here: the stack of those threads is not made for it.
    refusal = ours.client.outcome("KV/Txn", request)
    assert isinstance(refusal, Outcome) and "nested deeper than 250" in refusal.text, refusal
    cluster.settle()
    assert ours.client.get(b"deep") == b"1"
    restart(ours)
    cluster.settle()
    ours.stop()
    done = subprocess.run([*ours.software.command[:-1], "check", str(ours.data_dir)], capture_output=True, timeout=DEADLINE, env=clean_environment())
    assert done.returncode == 0, (done.stdout, done.stderr)


def test_names_that_are_no_text_and_fields_that_nobody_knows(daemons, reference):
    cluster = found(daemons, reference)
    ours, theirs = cluster.members[:2]
    group = b"\xd3\x0f\x08\x01\x0b\x0c\xd4\x0f"
    # One character in two forms are two names.
    for name in (b"\xff", b"\xc3\xa9", b"e\xcc\x81", b"\xff\xfe"):
        theirs.client.call("Auth/UserAdd", message((1, name), (2, b"secret")) + group)
        theirs.client.call("Auth/RoleAdd", message((1, name)) + group)
        theirs.client.call("Auth/UserGrantRole", message((1, name), (2, name)))
    theirs.client.call("Auth/UserDelete", message((1, b"\xc3\xa9")))
    theirs.client.call("KV/Put", put_request(b"a", b"1") + group)
    theirs.client.call("KV/Txn", txn_request(success=[embedded(2, put_request(b"b", b"1") + group) + group]) + group)
    cluster.settle()
    poll(lambda: len(set(auth_revisions(cluster))) == 1, lambda: f"users are the same everywhere: {auth_revisions(cluster)}")
    restart(ours)
    cluster.settle()
    poll(lambda: len(set(auth_revisions(cluster))) == 1, lambda: f"users are the same everywhere: {auth_revisions(cluster)}")


def test_a_member_survives_a_name_that_ends_etcd(daemons, reference):
    """Go members cannot store it: both end, and its author may not hear of anything."""
    cluster = found(daemons, reference, leader=0)
    ours, *others = cluster.members
    theirs = others[0]
    # Without a quorum, a member serves only if its page file shows that it has joined.
    ours.client.commit_page_file()
    theirs.client.outcome("Auth/UserAdd", message((1, b"n" * 40_000), (2, b"secret")))
    poll(lambda: all(each.process.poll() is not None for each in others), "etcd ends")
    assert ours.process.poll() is None, ours.log_tail()
    restart_without_quorum(ours)
    done = subprocess.run([*ours.software.command[:-1], "check", str(ours.data_dir)], capture_output=True, timeout=DEADLINE, env=clean_environment())
    assert b"too long to be stored" in done.stdout, (done.stdout, done.stderr)


def restart_without_quorum(member):
    member.kill()
    member.spawn()
    poll(lambda: isinstance(member.client.outcome("Maintenance/Status", b"", timeout=1), bytes), "it answers")
    member.stop()
