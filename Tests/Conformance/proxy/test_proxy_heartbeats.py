"""A proxy with default settings relies on the members' heartbeats, on the connections that also carry its light traffic."""

import contextlib
import json
import time

import grpc
import pytest

from harness import web
from harness.client import Client
from harness.daemon import poll, quorate
from harness.heartbeats import METHOD, wait_until_idle
from harness.link import Link
from harness.pause import paused
from harness.protobuf import message
from harness.streams import WatchStream
from harness.trio import Trio, enable_root


def linked_proxy(proxies, link):
    proxy = proxies([f"http://{link.endpoint}"], mode="http", probes=[])
    proxy.start_without_waiting()
    return proxy.wait_for_all(1)


@pytest.mark.exclusive
@pytest.mark.parametrize("has_users", [False, True])
def test_a_quiet_worker_causes_no_probes_and_no_second_connection(daemons, proxies, has_users):
    member = daemons(quorate(), "member", flags=["--zone", "a", "--bcrypt-cost", "4"]).start()
    if has_users:
        enable_root(member.client)
    metadata = [("token", member.client.log_in("root", "pw"))] if has_users else []
    with Link(("127.0.0.1", member.client_port)) as link:
        proxy = linked_proxy(proxies, link)
        with Client(proxy.endpoint, metadata=metadata) as client:
            watch = WatchStream(client)
            watch.create(b"k")
            client.put(b"k", b"v")
            assert watch.values(1) == [b"v"]
            wait_until_idle(proxy)
        assert link.accepted == 1
        assert json.loads(web.request(proxy.pages, "/proxy/endpoints").text)["endpoints"][0]["zone"] == "a"


def test_a_watch_survives_a_connection_that_goes_silent(daemons, proxies):
    member = daemons(quorate(), "member").start()
    with Link(("127.0.0.1", member.client_port)) as link:
        proxy = linked_proxy(proxies, link)
        with Client(proxy.endpoint) as client:
            watch = WatchStream(client)
            watch.create(b"k")
            wait_until_idle(proxy)
            link.broken_below = link.accepted
            member.client.put(b"k", b"v")
            assert watch.values(1) == [b"v"]
            poll(lambda: 0 in link.closed, "the silent connection is closed")
            wait_until_idle(proxy)


def test_a_slow_read_leaves_the_connection_of_the_renewals(daemons, proxies):
    member = daemons(quorate(), "member").start()
    member.client.put(b"large", bytes(300_000))
    with Link(("127.0.0.1", member.client_port), round_trip=0.6) as link:
        proxy = linked_proxy(proxies, link)
        with Client(proxy.endpoint) as client:
            assert client.get(b"large") == bytes(300_000)
        assert link.accepted > 1


def test_alarms_and_new_members_reach_a_proxy_that_does_not_probe(daemons, proxies):
    trio = Trio(daemons, quorate())
    proxy = proxies(trio.urls, mode="http", probes=[]).start().wait_for_all()
    wait_until_idle(proxy)
    new = trio.replace(trio.members[0])
    poll(lambda: new.client_url in proxy.in_flight() and proxy.metric("endpoint_serving") == 3, proxy.log_tail)
    new.client.call("Maintenance/Alarm", message((1, 1), (2, new.client.status()["header"]["member_id"]), (3, 2)))
    poll(lambda: "CORRUPT" in proxy.log_tail(), proxy.log_tail)


@pytest.mark.exclusive
@pytest.mark.parametrize("kind", ["renewal", "range", "json"])
def test_a_waiting_request_finds_a_frozen_member_before_a_heartbeat_is_overdue(daemons, proxies, kind):
    member = daemons(quorate(), "member").start()
    proxy = proxies([member.client_url], mode="http", probes=[]).start()
    with Client(proxy.endpoint) as client:
        wait_until_idle(proxy)
        # This probes once more, so the next heartbeat is not overdue for five seconds.
        proxy.states()
        with paused(member.process):
            began = time.monotonic()
            if kind == "json":
                with contextlib.suppress(TimeoutError):
                    web.request(proxy.port, "/v3/kv/range", "POST", '{"key": "YQ=="}', timeout=0.5)
            else:
                call = client.stream("KV/Range" if kind == "range" else "Lease/LeaseKeepAlive", iter([b""]))
                assert call.is_active()
            poll(lambda: proxy.metric("endpoint_serving") == 0, proxy.log_tail)
            assert time.monotonic() - began < 4.5


def test_a_member_that_allows_one_stream_is_still_probed(daemons, proxies):
    member = daemons(quorate(), "member", flags=["--max-concurrent-streams", "1"]).start()
    proxy = proxies([member.client_url], mode="http", probes=[]).start()
    poll(lambda: proxy.metric("endpoint_probes_total") > 3, proxy.log_tail)
    proxy.wait_for_all(1)


def test_a_client_cannot_report_through_a_proxy(daemons, proxies):
    proxy = proxies([daemons(quorate(), "member").start().client_url], mode="http", probes=[]).start()
    with Client(proxy.endpoint) as client, pytest.raises(grpc.RpcError, match="only members send heartbeats"):
        client.call(METHOD, message((1, "name")))
