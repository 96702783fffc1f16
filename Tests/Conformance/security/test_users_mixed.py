"""What enters the log through a member of Quorate, and members of etcd judge otherwise or end by."""

import json

import pytest

from harness import web
from harness.client import Outcome, delete_request, operation, put_request, range_request, txn_request
from harness.cluster import Cluster
from harness.daemon import etcd, quorate
from harness.protobuf import embedded, message

ROOT, ALICE = ("root", "secret"), ("alice", "hidden")
DENIED = Outcome("PERMISSION_DENIED", "etcdserver: permission denied")


@pytest.fixture
def mixed(daemons, reference):
    """Alice may read and write from m to n and from o to z."""
    cluster = Cluster(daemons, [quorate(), etcd(reference), etcd(reference)], reference, ["--bcrypt-cost", "4"]).start(leader=1)
    client = cluster[0].client
    for user, password in (ROOT, ALICE):
        client.call("Auth/UserAdd", message((1, user), (2, password)))
    client.call("Auth/RoleAdd", message((1, "writer")))
    for key, end in ((b"m", b"n"), (b"o", b"z")):
        client.call("Auth/RoleGrantPermission", message((1, "writer")) + embedded(2, message((1, 2), (2, key), (3, end))))
    client.call("Auth/UserGrantRole", message((1, "root"), (2, "root")))
    client.call("Auth/UserGrantRole", message((1, "alice"), (2, "writer")))
    client.call("Auth/AuthEnable", b"")
    return cluster


def settled(cluster):
    """All hold the same, keys and users."""
    clients = [member.client.as_user(*ROOT) for member in cluster.members]
    clients[0].put(b"last", b"1")
    revisions = {client.range(b"last")["header"]["revision"] for client in clients}
    assert len(revisions) == 1, revisions
    assert len({client.hash_kv() for client in clients}) == 1
    assert len({client.call("Auth/AuthStatus", b"")[-2:] for client in clients}) == 1
    return clients[0]


def test_a_forbidden_range_refuses_the_whole_transaction(mixed):
    alice = mixed[0].client.as_user(*ALICE)
    writes = [operation(put=put_request(b"m1", b"1")), operation(range=range_request(b"aaa"))]
    assert alice.outcome("KV/Txn", txn_request(success=writes)) == DENIED
    assert settled(mixed).get(b"m1") is None


def test_ranges_that_end_before_they_begin(mixed):
    alice = mixed[0].client.as_user(*ALICE)
    writes = [operation(put=put_request(b"m1", b"1")), operation(delete=message((1, b"p"), (2, b"a")))]
    assert isinstance(alice.outcome("KV/Txn", txn_request(success=writes)), bytes)
    assert isinstance(alice.outcome("KV/DeleteRange", message((1, b"p"), (2, b"a"))), bytes)
    assert settled(mixed).get(b"m1") == b"1"


def test_a_full_cluster_forgets_no_permission(mixed):
    root, alice = (mixed[0].client.as_user(*user) for user in (ROOT, ALICE))
    root.put(b"elsewhere", b"1")
    root.call("Maintenance/Alarm", message((1, 1), (2, 1), (3, 1)))
    assert alice.outcome("KV/DeleteRange", delete_request(b"elsewhere")) == DENIED
    root.call("Maintenance/Alarm", message((1, 2), (2, 1), (3, 1)))
    assert settled(mixed).get(b"elsewhere") == b"1"


def test_names_that_end_members_are_refused(mixed):
    root = mixed[0].client.as_user(*ROOT)
    too_large = Outcome("INVALID_ARGUMENT", "etcdserver: request is too large")
    for method, password in (("Auth/RoleAdd", b""), ("Auth/UserAdd", message((2, b"p")))):
        assert root.outcome(method, message((1, b"n" * 40_000)) + password) == too_large
        answer = root.outcome(method, message((1, b"r\xff\xfe")) + password)
        assert answer.code == "INTERNAL" and "UTF-8" in answer.text
    settled(mixed)


def test_a_hash_is_read_as_go_reads_it(mixed):
    """`base64` breaks its lines."""
    token = mixed[0].client.log_in(*ROOT)
    hash = "JDJhJDA0JHhYeDVHbzZuLkZ5eDJ6ZGJwVkF5N2VUUEZ0SkFVOE5nUzJJQ1VUY3N6VG1BRk9Fa1Ri\nWWVt"

    def change(hash):
        body = json.dumps({"name": "alice", "hashedPassword": hash})
        return web.request(mixed[0].client_port, "/v3/auth/user/changepw", "POST", body, {"Authorization": token}).status

    assert change(hash) == 200
    assert change("JDJhJDA0JHhYeDVHbzZ") == 400
    settled(mixed)
