"""One tenant's backlog does not delay another tenant. The tests compare the order of responses, not their times."""

import contextlib
import copy
import http.client
import json
import os
import select
import selectors
import signal

import pytest

from harness import tenants, web
from harness.client import Client, operation, put_request, range_request, txn_request
from harness.daemon import poll, quorate
from harness.protobuf import message
from harness.v2 import Keys

pytestmark = pytest.mark.exclusive

CORES = len(os.sched_getaffinity(0))


def fill(client, prefix, count):
    for first in range(0, count, 100):
        client.txn(
            [],
            [
                operation(put=put_request(b"%s%05d" % (prefix, n), b"a value %d" % (n * 7919 % 997)))
                for n in range(first, first + 100)
            ],
        )


def overtaken(member, flood, request):
    """The share of the flood that is answered after a request that was sent behind it."""
    order = []
    member.process.send_signal(signal.SIGSTOP)
    try:
        calls = [*flood, request()]
        for call in calls:
            call.add_done_callback(order.append)
    finally:
        member.process.send_signal(signal.SIGCONT)
    calls[-1].result()
    poll(lambda: calls[-1] in order, "the callback")
    for call in calls:
        call.cancel()
    return 1 - order.index(calls[-1]) / len(calls)


def highest(end):
    return range_request(b"/batch/", end, limit=1) + message((5, 2), (6, 4))


def version_above(number):
    return message((1, 1), (3, b"/batch/")) + bytes([0x20, number]) + message((64, b"/batch0"))


READS = {
    "pool": ("KV/Txn", txn_request([], [operation(range=highest(b"/batch0"))] * 2)),
    "loop": ("KV/Range", highest(b"/batch/01000")),
    "compares": ("KV/Txn", txn_request([version_above(0)] * 20)),
    "write": ("KV/Txn", txn_request([], [operation(put=put_request(b"/batch/k", b"v")), operation(range=highest(b"/batch0"))])),
}


@pytest.mark.variation(but="pool")
@pytest.mark.parametrize("kind", READS)
def test_a_list_overtakes_another_users_reads_on_its_connection(hosts, kind):
    first, proxy = tenants.shared_proxy(hosts, "")
    with first.connect() as batch, Client(proxy.endpoint) as anonymous:
        fill(batch, b"/batch/", 4000)
        fill(batch, b"/shop/", 1100)
        shop = copy.copy(batch)
        shop.metadata, batch.metadata = ([("token", anonymous.log_in(name, name))] for name in ("shop", "batch"))
        flood = (batch.start(*READS[kind]) for _ in range(600))
        if kind == "write":
            flood = list(flood)
            flood[0].result()
        assert overtaken(first, flood, lambda: shop.start("KV/Range", range_request(b"/shop/", b"/shop0"))) > 0.5


def test_compares_in_steps_choose_the_right_branch(daemons):
    client = daemons(quorate(), "member").start().client
    fill(client, b"/batch/", 1100)
    read = operation(range=range_request(b"k"))
    for versions in ((0, 0, 0), (1, 0, 0), (0, 0, 1)):
        reply = client.txn(map(version_above, versions), [read], [read, read])
        assert ("succeeded" in reply, len(reply["responses"])) == ((False, 2) if any(versions) else (True, 1))


@pytest.mark.parametrize("end", [b"/batch0", b"\0"])
def test_a_compare_in_steps_sees_the_keys_at_each_boundary(daemons, end):
    client = daemons(quorate(), "member").start().client
    fill(client, b"/batch/", 6000)
    values_are_not_empty = [message((1, 3), (2, 3), (3, b"/batch/"), (64, end))]
    for number in (0, 1999, 2000, 2001, 4000, 5999):
        for value in (b"", b"v"):
            client.put(b"/batch/%05d" % number, value)
            assert ("succeeded" in client.txn(values_are_not_empty, [])) == bool(value), number


@pytest.fixture
def member(daemons):
    member = daemons(quorate(), "member", flags=["--bcrypt-cost=10"]).start()
    for name in ("root", "web"):
        member.client.call("Auth/UserAdd", message((1, name), (2, name)))
    member.client.call("Auth/UserGrantRole", message((1, "root"), (2, "root")))
    member.client.call("Auth/AuthEnable", b"")
    return member


@pytest.fixture
def proxy(member, proxies):
    proxy = proxies([member.endpoint], "--v2-prefix", "/v2", mode="http")
    proxy.start_without_waiting()
    return proxy.wait_for_all(1)


@pytest.mark.parametrize("name, password", [("root", "wrong {}"), ("web", "outdated")])
def test_a_login_overtakes_a_flood_on_its_connection(member, name, password):
    def login(name, password):
        return member.client.start("Auth/Authenticate", message((1, name), (2, password)))

    assert overtaken(member, (login(name, password.format(n)) for n in range(200)), lambda: login("web", "web")) > 0.5


@pytest.mark.variation
@pytest.mark.parametrize("source, headers", [("127.0.0.2", {}), ("127.0.0.1", {"X-Forwarded-For": "127.0.0.2"})])
def test_a_login_overtakes_guesses_of_its_password_from_another_address(member, source, headers):
    links = [http.client.HTTPConnection("127.0.0.1", member.client_port, source_address=(source, 0)) for _ in range(200)]
    for number, link in enumerate(links):
        link.request("POST", "/v3/auth/authenticate", json.dumps({"name": "web", "password": str(number)}), headers)
    reply = web.request(member.client_port, "/v3/auth/authenticate", "POST", json.dumps({"name": "web", "password": "web"}))
    answered = select.select([link.sock for link in links], [], [], 0)[0]
    for link in links:
        link.close()
    assert reply.status == 200 and len(answered) < 100


def test_a_login_overtakes_guesses_of_its_password_by_another_client_of_its_proxy(proxy):
    with contextlib.ExitStack() as stack:
        guessers = [stack.enter_context(Client(proxy.endpoint)) for _ in range(50 * CORES)]
        flood = [each.start("Auth/Authenticate", message((1, "web"), (2, str(n)))) for n, each in enumerate(guessers)]
        poll(lambda: sum(call.done() for call in flood) > 4 * CORES, "the flood has begun")
        body = json.dumps({"name": "web", "password": "web"})
        assert web.request(proxy.port, "/v3/auth/authenticate", "POST", body, source=("127.0.0.2", 0)).status == 200
        assert sum(call.done() for call in flood) < len(flood) / 2


def guesses(port, api, source):
    """Waits until one guess has been answered, and returns the connections of the others."""
    links = [http.client.HTTPConnection("127.0.0.1", port, source_address=(source, 0)) for _ in range(100 * CORES)]
    for number, link in enumerate(links):
        if api == "v2":
            link.request("GET", "/v2/keys/", headers=Keys(port, f"root:{number}").headers)
        else:
            link.request("POST", "/v3/auth/authenticate", json.dumps({"name": "root", "password": str(number)}))
    # Several event loops read the connections, so the first guess that was sent may be far back in the queue.
    with selectors.DefaultSelector() as selector:
        for link in links:
            selector.register(link.sock, selectors.EVENT_READ, link)
        first = poll(lambda: selector.select(0), "the first answer")[0][0].data
    with contextlib.closing(first):
        assert first.getresponse().status in (400, 401)
    return [link for link in links if link is not first]


def test_a_v2_login_overtakes_guesses_of_its_password_from_another_address(proxy):
    links = guesses(proxy.port, "v2", "127.0.0.2")
    status = Keys(proxy.port, "root:root").get("/").status
    answered = select.select([link.sock for link in links], [], [], 0)[0]
    for link in links:
        link.close()
    assert status == 200 and len(answered) < 50 * CORES


@pytest.mark.parametrize("api", ["member", "proxy", "v2"])
def test_logins_of_closed_http_connections_are_dropped(member, proxy, api):
    for link in guesses(member.client_port if api == "member" else proxy.port, api, "127.0.0.1"):
        link.close()

    def handled():
        counts = web.metrics(member.client_port)["grpc_server_handled_total"][2]
        return {labels: count for labels, count in counts.items() if "Authenticate" in labels}

    poll(lambda: sum(handled().values()) >= 100 * CORES, "all logins have ended")
    assert sum(count for labels, count in handled().items() if "Canceled" in labels) > 50 * CORES
