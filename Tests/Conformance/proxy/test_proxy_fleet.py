"""What keeps a fleet of proxies cheap for the members: idle probing, spread logins, and watches that spread out again."""

import json
import signal

import grpc
import pytest

from harness import web
from harness.client import Client
from harness.daemon import etcd, poll, quorate
from harness.heartbeats import wait_until_idle
from harness.protobuf import message
from harness.streams import WatchStream
from harness.trio import Trio


def endpoints(proxy):
    return {each["endpoint"]: each for each in json.loads(web.request(proxy.pages, "/proxy/endpoints").text)["endpoints"]}


def test_an_idle_proxy_stops_probing_and_notices_a_crash(daemons, proxies):
    member = daemons(quorate(), "member").start()
    proxy = proxies([member.client_url], "--idle-probe-interval", "1h", mode="http").start()
    wait_until_idle(proxy)
    assert proxy.metric("endpoint_serving") == 1
    member.kill()
    poll(lambda: proxy.metric("endpoint_serving") == 0, "the closed connection is noticed")


def test_probes_of_a_silent_member_check_their_connection(daemons, proxies):
    member = daemons(quorate(), "member").start()
    proxy = proxies([member.client_url], mode="http", probes=["--probe-interval", "200ms"]).start().wait_for_all(1)
    member.process.send_signal(signal.SIGSTOP)
    poll(lambda: proxy.states()[member.client_url] == "down", proxy.log_tail)
    probes = proxy.metric("endpoint_probes_total")
    # A probe is counted just before its result is shown.
    poll(lambda: proxy.metric("endpoint_probes_total") >= probes + 2, proxy.log_tail)
    problem = endpoints(proxy)[member.client_url]["problem"]
    member.process.send_signal(signal.SIGCONT)
    assert "connection" in problem
    proxy.wait_for_all(1)


@pytest.mark.variation
@pytest.mark.exclusive
def test_an_idle_proxy_stops_probing_but_stays_truthful_and_fails_over(daemons, proxies):
    trio = Trio(daemons, quorate())
    leader = trio.members[0].client.status()["leader"]
    follower = next(member for member in trio.members if member.client.status()["header"]["member_id"] != leader)
    writers = [
        proxies(trio.urls, "--policy", "round-robin", mode=mode, folder=mode, probes=[]).start() for mode in ("http", "tcp")
    ]
    never = ["--idle-probe-interval", "1h"]
    asked, silent, watched = (
        proxies(trio.urls, mode="http", folder=name, probes=never).start() for name in ("asked", "silent", "watched")
    )
    for proxy in (*writers, asked, silent, watched):
        wait_until_idle(proxy)
    follower.process.send_signal(signal.SIGSTOP)
    for proxy in writers:
        for _ in range(3):
            with Client(proxy.endpoint) as client:
                client.put(b"a", b"1")
    # The proxy cannot read compressed requests, so it has to keep them while it waits for its probes.
    with Client(watched.endpoint, options=[("grpc.default_compression_algorithm", int(grpc.Compression.Gzip))]) as client:
        assert WatchStream(client).create(bytes(1000))["created"]
    assert asked.states()[follower.client_url] == "down"
    follower.kill()
    poll(lambda: silent.metric("endpoint_serving") == 2, "the closed connection is noticed")


@pytest.mark.parametrize("software", ["quorate", "etcd"])
def test_a_member_that_forgot_the_token_causes_no_login_and_stays_in_use(daemons, proxies, reference, tmp_path, software):
    trio = Trio(daemons, quorate() if software == "quorate" else etcd(reference), flags=["--bcrypt-cost", "4"])
    client = trio.members[0].client
    client.call("Auth/RoleAdd", message((1, "root")))
    client.call("Auth/UserAdd", message((1, "root"), (2, "pw")))
    client.call("Auth/UserGrantRole", message((1, "root"), (2, "root")))
    client.call("Auth/AuthEnable", b"")
    (tmp_path / "password").write_text("pw\n")
    fleet = [
        proxies(trio.urls, "--user", "root", "--password-file", tmp_path / "password", mode="http", folder=f"p{n}")
        for n in range(6)
    ]
    for proxy in fleet:
        proxy.start_without_waiting()
        proxy.wait_for_all()
        poll(lambda proxy=proxy: all(each["version"] for each in endpoints(proxy).values()), "the proxy has logged in")
    restarted = trio.members[1]
    restarted.stop()
    for proxy in fleet:
        poll(lambda proxy=proxy: proxy.states()[restarted.client_url] == "down", proxy.states)
    restarted.spawn()
    for proxy in fleet:
        proxy.wait_for_all()
        assert endpoints(proxy)[restarted.client_url]["member_id"]
    handled = web.metrics(restarted.client_port)["grpc_server_handled_total"][2]
    # Each proxy's login falls into these seconds with a chance of one in a hundred.
    assert sum(count for labels, count in handled.items() if 'grpc_method="Authenticate"' in labels) < 4


@pytest.mark.exclusive
@pytest.mark.parametrize("software", ["quorate", pytest.param("etcd", marks=pytest.mark.slow)])
def test_watches_spread_out_again_unseen_despite_compactions(daemons, proxies, reference, software):
    trio = Trio(daemons, quorate() if software == "quorate" else etcd(reference))
    proxy = proxies(trio.urls, "--rebalance-time", "6s", "--threads", "1", mode="http").start().wait_for_all()
    with Client(proxy.endpoint) as client:
        # Half of them in pairs, which share a watch.
        keys = [b"own%d" % number for number in range(30)] + [b"shared%d" % number for number in range(15)] * 2
        streams = [WatchStream(client) for _ in keys]
        assert all(stream.create(key)["created"] for stream, key in zip(streams, keys, strict=True))
        for member in trio.members:
            member.stop()
            poll(lambda member=member: proxy.states()[member.client_url] == "down", proxy.states)
            member.start()
            proxy.wait_for_all()

        def write(value):
            for key in set(keys):
                client.put(key, value)
            assert all(stream.values(1) == [value] for stream in streams)

        write(b"after the restarts")

        def is_even():
            client.compact(client.put(b"other", b"")["header"]["revision"])
            # Watchers are coalesced in front of Quorate only.
            share = 15 if software == "quorate" else 20
            return all(abs(count - share) <= 3 for count in trio.watchers())

        poll(is_even, trio.watchers, 0.3)
        write(b"after the moves")
    poll(lambda: proxy.metric("watch_rebalances_total") > 0, "the moves are counted")


def test_status_and_metrics_leave_out_a_member_that_was_replaced(daemons, proxies):
    trio = Trio(daemons, quorate())
    proxy = proxies(trio.urls, "--refresh-interval", "300ms", mode="http").start().wait_for_all()
    trio.replace(trio.members[0])
    poll(lambda: set(proxy.states()) == set(proxy.in_flight()) == set(trio.urls), lambda: (proxy.states(), proxy.in_flight()))
