"""When a proxy with default timeouts opens, keeps and gives up its connections to the members."""

import concurrent.futures
import json
import time

import pytest

from harness import web
from harness.client import Client, put_request, range_request
from harness.daemon import poll
from harness.link import Link
from harness.pause import paused
from harness.pki import Authority
from harness.protobuf import message
from harness.streams import WatchStream


@pytest.fixture
def member(hosts):
    return hosts.first()


@pytest.fixture
def link(member):
    with Link((member.address, member.client_port)) as made:
        yield made


@pytest.fixture
def start(member, proxies):
    def started(links, *flags, certificate=member.pki / "admin.pem", key=member.pki / "member.key"):
        files = ["--cacert", member.pki / "client-ca.pem", "--cert", certificate, "--key", key, "--allow-shared-identity"]
        urls = ["https://" + each.endpoint for each in links]
        proxy = proxies(urls, *files, "--refresh-interval", "0", "--threads", "1", *flags, mode="http", probes=[])
        proxy.start_without_waiting()
        return proxy

    return started


def await_late_probes(proxy, count):
    poll(lambda: set(proxy.states().values()) == {"down"}, proxy.states)
    before = proxy.metric("endpoint_probes_total")
    poll(lambda: proxy.metric("endpoint_probes_total") >= before + count, proxy.log_tail)


def test_a_quiet_worker_has_one_connection_and_keeps_it_through_a_pause(member, link, start):
    proxy = start([link]).wait_for_all(1)
    with Client(proxy.endpoint) as client:
        watch = WatchStream(client)
        watch.create(b"a")
        assert len(list(client.stream("Lease/LeaseKeepAlive", iter([message((1, 7))])))) == 1
        assert link.accepted == 1
        # The spare connection of the probes must not win the race.
        link.held_from = 1
        with paused(member.process):
            await_late_probes(proxy, 2)
            write = client.start("KV/Put", put_request(b"a", b"1"))
        assert write.result() and watch.values(1) == [b"1"]
    proxy.wait_for_all(1)
    assert 0 not in link.closed


@pytest.mark.variation
def test_patient_writes_outlast_a_long_pause(member, link, start):
    proxy = start([link]).wait_for_all(1)
    with Client(proxy.endpoint) as client:
        client.put(b"a", b"0")
        with paused(member.process):
            sent = client.start("KV/Put", put_request(b"a", b"1"))
            await_late_probes(proxy, 2)
            held = client.start("KV/Put", put_request(b"b", b"1"))
            time.sleep(25)
        assert sent.result() and held.result()


def test_connections_that_broke_silently_are_replaced_before_a_write_is_sent(link, start):
    proxy = start([link]).wait_for_all(1)
    with Client(proxy.endpoint) as client:
        watch = WatchStream(client)
        watch.create(b"a")
        link.broken_below = link.accepted
        link.held_from = link.accepted
        # Less than the time after which the probe is given up.
        poll(lambda: link.accepted > link.broken_below, "a spare connection is dialled", seconds=18)
        write = client.start("KV/Put", put_request(b"a", b"1"))
        link.release()
        assert write.result()
        assert watch.values(1) == [b"1"]


def test_calls_leave_a_slow_handshake_which_goes_on(member, link, start):
    with Link((member.address, member.client_port)) as other:
        proxy = start([link, other], "--policy", "round-robin", "--probe-timeout", "20s").wait_for_all(2)
        link.held_from = link.accepted
        with Client(proxy.endpoint) as client:
            for _ in range(6):
                client.put(b"a", b"1")
            link.release()
            poll(lambda: client.put(b"a", b"2") and proxy.answered()["https://" + link.endpoint] > 0, proxy.answered)
    assert link.accepted == 2


@pytest.mark.variation(but="0.7-auto")
@pytest.mark.parametrize(("round_trip", "probe"), [(0.7, "auto"), (1.2, "auto"), (0.7, "http")])
def test_a_distant_member_serves(member, start, round_trip, probe):
    with Link((member.address, member.client_port), round_trip) as link:
        proxy = start([link], "--probe", probe).wait_for_all(1)
        with Client(proxy.endpoint) as client:
            client.put(b"a", b"1")
        assert json.loads(web.request(proxy.port, "/v3/kv/range", "POST", '{"key":"YQ=="}').text)["count"] == "1"


def test_http_probes_keep_their_connection(link, start):
    proxy = start([link], "--probe", "http", "--probe-interval", "50ms", "--probe-timeout", "20s").wait_for_all(1)
    poll(lambda: proxy.metric("endpoint_probes_total") > 10, proxy.log_tail)
    assert link.accepted == 1


def test_a_rejected_proxy_backs_off_however_many_calls_wait(link, start, tmp_path):
    pair = Authority(tmp_path / "stranger").issue("proxy")
    proxy = start([link], certificate=pair.certificate, key=pair.key).wait_for_all(0)
    with Client(proxy.endpoint) as client, concurrent.futures.ThreadPoolExecutor(5) as pool:
        calls = [client.start("KV/Range", range_request(b"a")) for _ in range(50)]
        posts = pool.map(lambda _: web.request(proxy.port, "/v3/kv/range", "POST", '{"key":"YQ=="}').status, range(5))
        assert set(posts) == {503} and {call.code().name for call in calls} == {"UNAVAILABLE"}
    # About ten each for probes, gRPC and JSON, in the 10 s that the calls wait.
    assert link.accepted < 50
