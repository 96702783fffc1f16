"""Ranges in parts."""

import os

import grpc
import pytest

from harness import releases
from harness.client import RANGE, Client, Outcome, decode, put_request, range_request
from harness.cluster import Cluster
from harness.daemon import etcd, free_ports, poll, quorate
from harness.protobuf import message
from harness.timing import DEADLINE
from harness.trio import PROBES, Proxy, Trio


@pytest.fixture
def member(daemons):
    return daemons(quorate(), "m", flags=["--compatibility-version=3.7"]).start()


def parts(client, request):
    call = client._channel.unary_stream("/etcdserverpb.KV/RangeStream")(request, timeout=DEADLINE)
    return [decode(part, {1: ("range", RANGE)})["range"] for part in call]


def test_the_parts_are_the_range(member):
    client = member.client
    for number in range(3000):
        client.put(b"k%04d" % number, os.urandom(number % 700))
    for options in ({}, {"limit": 1234}, {"keys_only": True}, {"revision": 2000}, {"limit": 1}):
        whole = client.range(b"k", b"l", **options)
        streamed = parts(client, range_request(b"k", b"l", **options))
        assert [kv for part in streamed for kv in part.get("kvs", [])] == whole["kvs"], options
        last = streamed[-1]
        assert last["header"] == whole["header"] and last.get("more", 0) == whole.get("more", 0) and last["count"] == whole["count"]
        assert not any("header" in part or "count" in part for part in streamed[:-1])
    assert len(parts(client, range_request(b"k", b"l"))) > 1
    assert parts(client, range_request(b"k", b"l", count_only=True))[0]["count"] == 3000
    assert parts(client, range_request(b"z"))[0].get("count", 0) == 0


@pytest.mark.parametrize("is_compacted_away", [False, True])
def test_one_revision_until_it_is_compacted_away(member, is_compacted_away):
    client = member.client
    for number in range(200):
        client.put(b"k%03d" % number, bytes(50_000))
    pinned = client.revision()
    # A window that grows could take the whole answer before the compaction.
    with grpc.insecure_channel(member.endpoint, [("grpc.http2.bdp_probe", 0), ("grpc.enable_http_proxy", 0)]) as channel:
        call = channel.unary_stream("/etcdserverpb.KV/RangeStream")(range_request(b"k", b"l"), timeout=DEADLINE)
        first = next(call)
        client.delete(b"k", b"l")
        client.compact(pinned + 1 if is_compacted_away else pinned)
        if is_compacted_away:
            with pytest.raises(grpc.RpcError):
                list(call)
            assert (call.code().name, call.details()) == ("OUT_OF_RANGE", "etcdserver: mvcc: required revision has been compacted")
        else:
            assert sum(len(decode(part, {1: ("range", RANGE)})["range"].get("kvs", [])) for part in [first, *call]) == 200


def test_what_is_refused(member):
    def error(client, request):
        with pytest.raises(grpc.RpcError) as caught:
            parts(client, request)
        return Outcome(caught.value.code().name, caught.value.details())

    client = member.client
    assert error(client, range_request(b"a", b"b") + message((5, 2))) == Outcome("UNIMPLEMENTED", "RangeStream does not support custom sort orders")
    assert error(client, range_request(b"a", b"b") + message((10, 2))) == Outcome("UNIMPLEMENTED", "RangeStream does not support revision filters")
    assert error(client, b"") == Outcome("INVALID_ARGUMENT", "etcdserver: key is not provided")


def test_a_new_cluster_serves_it_with_the_leases_of_its_version(daemons):
    client = daemons(quorate(), "m").start().client
    client.grant(600, 77)
    client.put(b"k", b"v", lease=77)
    assert parts(client, range_request(b"k", b"l", keys_only=True))[0]["kvs"][0]["lease"] == 77


def test_a_proxy_finds_the_member_that_serves_it(daemons, reference, tmp_path):
    cluster = Cluster(daemons, [etcd(reference), etcd(reference), quorate()], reference).start()
    cluster.lead(cluster[0])
    cluster[2].client.put(b"k", b"v")
    (pages,) = free_ports(1)
    urls = [member.client_url for member in cluster.members]
    proxy = Proxy(tmp_path / "proxy", urls, ["--listen-metrics-urls", f"http://127.0.0.1:{pages}", *PROBES])
    proxy.pages = pages
    try:
        proxy.start().wait_for_all()
        with Client(proxy.endpoint) as client:
            for options in [{}, {"serializable": True}, {"count_only": True}, {"revision": 2}] * 10:
                assert parts(client, range_request(b"k", b"l", **options))[-1]["count"] == 1
            cluster[2].kill()
            poll(lambda: proxy.states()[urls[2]] != proxy.states()[urls[0]], proxy.log_tail)
            # Clients then fall back to Range.
            with pytest.raises(grpc.RpcError, match="unknown method RangeStream"):
                parts(client, range_request(b"k", b"l"))
    finally:
        proxy.kill()


def test_odd_requests_are_answered_as_by_etcd(member, daemons):
    release = releases.newest("3.7")
    if release is None:
        pytest.skip("no etcd 3.7 in ETCD_REFERENCE_DIR")
    reference = daemons(etcd(release), "reference").start()
    for client in (member.client, reference.client):
        for number in range(60):
            client.put(b"k%02d" % number, b"v%d" % number)
        client.call("Lease/LeaseGrant", message((1, 600), (2, 777)))
        client.call("KV/Put", put_request(b"leased", b"v", lease=777))
        client.delete(b"k30")
        client.compact(40)

    def joined(client, request):
        """The parts in one piece, however the server has cut them, or the refusal."""
        try:
            found = parts(client, request)
        except grpc.RpcError as error:
            return Outcome(error.code().name, error.details())
        last = found[-1]
        assert not any(part.keys() - {"kvs"} for part in found[:-1])
        return [kv for part in found for kv in part.get("kvs", [])], last["header"]["revision"], last.get("more"), last.get("count")

    ranges = [(b"k", b"l"), (b"", b""), (b"k01", b""), (b"k30", b""), (b"l", b"k"), (b"k", b"k"), (b"\0", b"\0"), (b"k5", b"\0"), (b"leased", b"")]
    options = [{"limit": limit, **more} for limit in (0, 1, 10, 59, 60, 2**63 - 1, -1) for more in ({}, {"keys_only": 1}, {"count_only": 1})]
    options += [{"revision": revision, **more} for revision in (-1, 39, 40, 63, 64) for more in ({}, {"limit": 5}, {"count_only": 1}, {"serializable": 1})]
    requests = [range_request(*keys, **chosen) for keys in ranges for chosen in options]
    # An order of every kind, and filters; a target without an order is not among them: etcd then loses keys.
    requests += [range_request(*keys) + message((5, order), (6, target)) for keys in ranges for order in (1, 2, 3) for target in range(6)]
    requests += [range_request(*keys) + message((field, 5)) for keys in ranges for field in (10, 11, 12, 13)]
    for request in requests:
        assert joined(member.client, request) == joined(reference.client, request), request


def test_a_target_without_an_order_loses_no_keys(member):
    for number in range(60):
        member.client.put(b"k%02d" % (number * 7 % 60), b"v")
    for target in range(5):
        found = parts(member.client, range_request(b"k", b"l") + message((6, target)))
        assert sorted(kv["key"] for part in found for kv in part["kvs"]) == [b"k%02d" % number for number in range(60)]


def test_a_proxy_goes_on_at_another_member(daemons, tmp_path):
    trio = Trio(daemons, quorate(), flags=["--compatibility-version=3.7"])
    (pages,) = free_ports(1)
    proxy = Proxy(tmp_path / "proxy", trio.urls, ["--listen-metrics-urls", f"http://127.0.0.1:{pages}", *PROBES])
    proxy.pages = pages
    proxy.start()
    writer = trio.members[0].client
    for number in range(300):
        writer.put(b"k%03d" % number, bytes(100_000))
    revision = writer.revision()
    with Client(proxy.endpoint, options=[("grpc.max_receive_message_length", -1)]) as client:
        call = client._channel.unary_stream("/etcdserverpb.KV/RangeStream")(range_request(b"k", b"l", limit=250), timeout=DEADLINE)
        answers = [decode(next(call), {1: ("range", RANGE)})["range"]]
        asked = next(member for member in trio.members if proxy.in_flight().get(member.client_url))
        asked.kill()
        other = next(member for member in trio.members if member is not asked)
        poll(lambda: isinstance(other.client.outcome("KV/DeleteRange", message((1, b"k"), (2, b"l"))), bytes), "a new leader writes")
        answers += [decode(part, {1: ("range", RANGE)})["range"] for part in call]
    proxy.kill()
    assert [kv["key"] for part in answers for kv in part.get("kvs", [])] == [b"k%03d" % number for number in range(250)]
    last = answers[-1]
    assert (last["header"]["revision"], last["count"], last["more"]) == (revision, 300, 1)


def test_a_proxy_sends_its_own_number_of_bytes(member, tmp_path):
    """Some clients say how long their request is, and the proxy asks for something else first."""
    proxy = Proxy(tmp_path / "proxy", [member.client_url]).start()
    member.client.put(b"k1", b"v")
    request = range_request(b"k", b"l")
    with Client(proxy.endpoint) as client:
        call = client._channel.unary_stream("/etcdserverpb.KV/RangeStream")
        found = [decode(part, {1: ("range", RANGE)})["range"] for part in call(request, timeout=DEADLINE, metadata=[("content-length", str(len(request) + 5))])]
    proxy.kill()
    assert found[0]["kvs"][0]["key"] == b"k1"


def test_a_sort_target_without_an_order_sorts_as_in_etcd(member, daemons):
    release = releases.newest("3.7")
    for each in [member, *([daemons(etcd(release), "etcd").start()] if release else [])]:
        for key, value in zip((b"c", b"a", b"b"), (b"2", b"3", b"1")):
            each.client.put(key, value)
        # By creation, by modification and by value.
        for target, expected in ((2, b"cab"), (3, b"cab"), (4, b"bca")):
            streamed = parts(each.client, range_request(b"a", b"z") + message((6, target)))
            assert b"".join(kv["key"] for part in streamed for kv in part.get("kvs", [])) == expected, each.software
            assert streamed[-1]["count"] == 3
