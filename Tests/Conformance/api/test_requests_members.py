"""Members that are added and changed by request, beside real etcd."""

import pytest

from harness.client import MEMBER, Outcome, decode
from harness.cluster import Cluster
from harness.daemon import etcd, poll, quorate
from harness.protobuf import embedded, message
from harness.timing import QUICK

NO_URLS = [b"http://a b:1", b"http://a%20:1", b"http://127.0.0.1", b"ftp://127.0.0.1:1", b"http://127.0.0.1:1/x", b"unix://x", b""]
INVALID = Outcome("INVALID_ARGUMENT", "etcdserver: given member URLs are invalid")


def add_learner(client, *urls):
    """Its id, once members that met a moment ago are trusted."""
    request = b"".join(embedded(1, url) for url in urls) + message((2, True))
    reply = poll(lambda: isinstance(answer := client.outcome("Cluster/MemberAdd", request), bytes) and answer, "a learner is added", 0.3)
    return decode(reply, {2: ("member", MEMBER)})["member"]


def test_urls_that_no_member_could_read_are_refused(daemons, reference):
    """etcd itself takes them in updates, and none of its members starts again."""
    cluster = Cluster(daemons, [quorate(), etcd(reference)], reference).start()
    client = cluster[0].client
    own = cluster.id(cluster[0])
    before = client.members()
    for url in NO_URLS:
        assert client.outcome("Cluster/MemberAdd", embedded(1, url) + message((2, True))) == INVALID, url
        assert client.outcome("Cluster/MemberUpdate", message((1, own)) + embedded(2, url)) == INVALID, url
    assert client.outcome("Cluster/MemberUpdate", message((1, own))) == INVALID
    assert client.members() == before
    assert add_learner(client, b" HTTP://b:2", b"unix://x:1")["peer_urls"] == [b"http://b:2", b"unix://x:1"]
    for member in cluster.members:
        member.timing = QUICK
    cluster.stop().start()


@pytest.mark.parametrize("asked", [0, 1])
def test_a_learner_stays_one_when_its_urls_change(daemons, reference, asked):
    """Of etcd 3.5 only where Quorate is asked: it drops the mark by its own updates."""
    cluster = Cluster(daemons, [quorate(), quorate() if asked else etcd(reference)], reference).start()
    client = cluster[asked].client
    id = add_learner(client, b"http://127.0.0.1:1")["id"]
    client.call("Cluster/MemberUpdate", message((1, id)) + embedded(2, b"http://127.0.0.1:2"))
    for member in cluster.members:
        found = poll(
            lambda: [each for each in member.client.members() if each.get("peer_urls") == [b"http://127.0.0.1:2"]], "it is updated"
        )
        assert [each.get("is_learner") for each in found] == [1], member.software
