"""Which members the proxy in http mode chooses: by how quickly they answer, by where they are, and by what is wrong with them."""

import collections
import contextlib

import pytest
from harness.client import Client
from harness.daemon import etcd, poll, quorate, retry
from harness.protobuf import message
from harness.trio import Trio
from harness.upstreams import Slow

#: One event loop, so that one memory of latencies and one turn decide.
ALONE = ["--threads", "1", "--refresh-interval", "0"]


@pytest.fixture
def trio(daemons, reference):
    return Trio(daemons, etcd(reference))


def shares(proxy, requests, read):
    """How many of so many reads each endpoint answered."""
    before = proxy.answered()
    for _ in range(requests):
        read()

    def difference():
        return collections.Counter(proxy.answered()) - collections.Counter(before)

    poll(lambda: sum(difference().values()) == requests, difference)
    return difference()


def test_a_slow_member_gets_less_to_do(trio, proxies):
    """40 ms on the way back from one of them; a policy that does not look at that is there for comparison."""
    slow = Slow(trio.members[0].client_port, 0.04)
    urls = [slow.url, *trio.urls[1:]]

    def shares_under(policy, requests):
        proxy = proxies(urls, "--policy", policy, *ALONE, mode="http", folder=policy).start().wait_for_all()
        with Client(proxy.endpoint) as client:
            got = shares(proxy, requests, lambda: client.range(b"a", serializable=True))
        proxy.kill()
        return got

    def is_avoided():
        got = shares_under("least-loaded", 150)
        return got[slow.url] <= 15 < min(got[url] for url in urls[1:])

    assert shares_under("round-robin", 30)[slow.url] == 10
    # A stall of the machine makes a fast member look slow for a while.
    retry(is_avoided, "the slow member gets a tenth at most, and the others more")


@pytest.mark.parametrize("pattern", ["localhost", "127.0.0.0/8"])
def test_near_members_come_first_and_the_others_when_there_is_none(trio, proxies, pattern, reference):
    """By name and by network."""
    etcd(reference).require_sound_kills()
    member = trio.members[1]
    # A name is in no network, and the address has no name: either way one of them matches.
    hosts = ["127.0.0.1", "localhost"] if pattern == "localhost" else ["localhost", "127.0.0.1"]
    urls = [f"http://{hosts[each is member]}:{each.client_port}" for each in trio.members]
    near = urls[1]
    proxy = proxies(urls, "--policy", "round-robin", "--prefer-endpoints", pattern, *ALONE, mode="http")
    proxy.start().wait_for_all()
    with Client(proxy.endpoint) as client, contextlib.ExitStack() as stack:
        read = lambda: client.range(b"a")  # noqa: E731
        assert shares(proxy, 12, read) == {near: 12}
        watch = stack.enter_context(client.watch(b"a"))
        assert next(watch)["created"]
        member.kill()
        # None of them fails, and they are spread over those that are left.
        for _ in range(12):
            read()
        poll(lambda: proxy.states()[near] == "down", proxy.states)
        left = shares(proxy, 12, read)
        assert left == {url: 6 for url in (urls[0], urls[2])}, left
        client.put(b"a", b"1")
        assert [event["kv"]["value"] for event in next(watch)["events"]] == [b"1"]
        member.spawn()
        poll(lambda: proxy.states()[near] == "serving", proxy.states)
        assert shares(proxy, 12, read) == {near: 12}


@pytest.mark.parametrize("software", ["etcd", "quorate"])
def test_a_member_with_corrupt_data_is_left(daemons, proxies, reference, software):
    """The alarm is one member's: streams go elsewhere, nothing new comes to it, and the others go on."""
    trio = Trio(daemons, etcd(reference) if software == "etcd" else quorate())
    victim = trio.members[1]
    direct = trio.members[0].client
    victim_id = victim.client.status()["header"]["member_id"]
    proxy = proxies(trio.urls, "--policy", "round-robin", "--coalesce-watches=false", *ALONE, mode="http").start()
    proxy.wait_for_all()

    def alarm(action):
        return direct.call("Maintenance/Alarm", message((1, action), (2, victim_id), (3, 2)))

    with Client(proxy.endpoint) as client, contextlib.ExitStack() as stack:
        watches = [stack.enter_context(client.watch(b"a")) for _ in range(6)]
        for watch in watches:
            assert next(watch)["created"]
        poll(lambda: proxy.in_flight()[victim.client_url] == 2, proxy.in_flight)
        alarm(1)
        poll(lambda: proxy.states()[victim.client_url] == "corrupt", proxy.states)
        # The alarm is in everybody's status, and one member's.
        poll(lambda: sorted(proxy.states().values()) == ["corrupt", "serving", "serving"], proxy.states)
        poll(lambda: proxy.in_flight() == {**dict.fromkeys(trio.urls, 3), victim.client_url: 0}, proxy.in_flight)
        got = shares(proxy, 12, lambda: client.range(b"a"))
        assert got == {url: 6 for url in trio.urls if url != victim.client_url}, got
        alarm(2)
        poll(lambda: proxy.states()[victim.client_url] == "serving", proxy.states)
        revision = client.put(b"a", b"1")["header"]["revision"]
        for watch in watches:
            assert [event["kv"]["mod_revision"] for event in next(watch)["events"]] == [revision]
        assert shares(proxy, 12, lambda: client.range(b"a"))[victim.client_url] == 4
