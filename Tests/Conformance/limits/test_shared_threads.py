"""One tenant's backlog does not delay another tenant. The tests compare the order of responses, not their times."""

import copy
import http.client
import json
import select
import signal

import pytest

from harness import tenants, web
from harness.client import Client, operation, put_request, range_request, txn_request
from harness.daemon import poll, quorate
from harness.protobuf import message

pytestmark = pytest.mark.exclusive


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


@pytest.fixture
def member(daemons):
    member = daemons(quorate(), "member", flags=["--bcrypt-cost=10"]).start()
    for name in ("root", "web"):
        member.client.call("Auth/UserAdd", message((1, name), (2, name)))
    member.client.call("Auth/UserGrantRole", message((1, "root"), (2, "root")))
    member.client.call("Auth/AuthEnable", b"")
    return member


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
