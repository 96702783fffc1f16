"""A `Lock` or `Campaign` call whose member fails, behind a proxy with its shipped timeouts."""

import concurrent.futures
import json
import signal

import grpc
import pytest

from harness import web
from harness.client import Client
from harness.daemon import etcd, poll, quorate
from harness.pause import paused
from harness.protobuf import message
from harness.streams import encoded
from harness.timing import AS_SHIPPED
from harness.trio import Trio

LOCK, CAMPAIGN = "v3lockpb.Lock/Lock", "v3electionpb.Election/Campaign"


def near_proxy(proxies, trio):
    """It sends all calls to the first member while that one serves."""
    return proxies(trio.urls, "--prefer-endpoints", trio.members[0].endpoint, mode="http", probes=[]).start().wait_for_all()


def queue_of(client):
    return [each["lease"] for each in client.range(b"name/", b"name0").get("kvs", [])]


@pytest.mark.variation(but="lock-SIGSTOP")
@pytest.mark.parametrize("failure", ["SIGSTOP", "SIGKILL", "SIGTERM"])
@pytest.mark.parametrize("kind", ["lock", "campaign", "json"])
def test_a_waiter_gets_its_turn_at_another_member(daemons, proxies, kind, failure):
    trio = Trio(daemons, quorate())
    victim, direct = trio.members[0], trio.members[-1].client
    proxy = near_proxy(proxies, trio)
    first, second = direct.grant(600), direct.grant(600)
    direct.call(LOCK, message((1, b"name"), (2, first)))
    with Client(proxy.endpoint) as client, concurrent.futures.ThreadPoolExecutor() as pool:
        if kind == "json":
            body = json.dumps({"name": encoded(b"name"), "lease": str(second)})
            waiter = pool.submit(lambda: web.request(proxy.port, "/v3/lock/lock", "POST", body).status == 200)
        else:
            waiter = client.start(LOCK if kind == "lock" else CAMPAIGN, message((1, b"name"), (2, second)))
        poll(lambda: len(queue_of(direct)) == 2, "the waiter has its key")
        victim.process.send_signal(signal.Signals[failure])
        direct.call("Lease/LeaseRevoke", message((1, first)))
        assert waiter.result()
    if failure == "SIGSTOP":
        victim.process.send_signal(signal.SIGCONT)
        proxy.wait_for_all()
        victim.client.put(b"after", b"its withdrawal")
    assert queue_of(direct) == [second]


@pytest.mark.variation
@pytest.mark.parametrize("failure", ["SIGSTOP", "SIGKILL"])
def test_a_waiter_outlasts_the_election_that_its_member_causes(daemons, proxies, failure):
    trio = Trio(daemons, quorate(), timing=AS_SHIPPED)
    trio.members.sort(key=lambda member: (status := member.client.status())["leader"] != status["header"]["member_id"])
    direct = trio.members[-1].client
    proxy = near_proxy(proxies, trio)
    direct.call(LOCK, message((1, b"name"), (2, direct.grant(5))))
    with Client(proxy.endpoint) as client:
        waiter = client.start(LOCK, message((1, b"name"), (2, direct.grant(600))))
        poll(lambda: len(queue_of(direct)) == 2 or waiter.done(), "the waiter has its key")
        trio.members[0].process.send_signal(signal.Signals[failure])
        assert waiter.result()


@pytest.mark.parametrize("kind", ["grpc", "json"])
def test_a_call_that_a_paused_member_reads_late_takes_no_lock(daemons, proxies, kind):
    trio = Trio(daemons, quorate())
    victim, direct = trio.members[0], trio.members[-1].client
    proxy = near_proxy(proxies, trio)
    lease = direct.grant(600)
    body = json.dumps({"name": encoded(b"name"), "lease": str(lease)})
    with Client(proxy.endpoint) as client:
        # Both protocols have an open connection to the member afterwards.
        client.put(b"a", b"1")
        web.request(proxy.port, "/version")
        with paused(victim.process):
            if kind == "json":
                assert web.request(proxy.port, "/v3/lock/lock", "POST", body).status == 200
            else:
                client.call(LOCK, message((1, b"name"), (2, lease)))
            direct.delete(b"name/", b"name0")
    proxy.wait_for_all()
    victim.client.put(b"after", b"the late call")
    assert queue_of(direct) == []


@pytest.mark.parametrize(("software", "has_lease"), [("etcd", True), ("quorate", False)])
def test_a_waiter_fails_where_repeating_is_unsafe(daemons, proxies, reference, software, has_lease):
    trio = Trio(daemons, quorate() if software == "quorate" else etcd(reference))
    direct = trio.members[-1].client
    proxy = near_proxy(proxies, trio)
    direct.call(LOCK, message((1, b"name"), (2, direct.grant(600))))
    with Client(proxy.endpoint) as client:
        waiter = client.start(LOCK, message((1, b"name"), (2, direct.grant(600) if has_lease else 0)))
        poll(lambda: len(queue_of(direct)) == 2, "the waiter has its key")
        # If the preferred member has stalled, the call waits at another one.
        in_flight = proxy.in_flight()
        victim = max(trio.members, key=lambda member: in_flight[member.advertised_client_url])
        with paused(victim.process), pytest.raises(grpc.RpcError, match="may or may not have taken effect"):
            waiter.result()
