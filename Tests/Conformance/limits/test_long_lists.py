"""A request with a very long list is refused while it is read, because the elements would take many times their size."""

import grpc
import pytest

from harness import web
from harness.client import Client
from harness.daemon import quorate
from harness.measuring import peak_mib
from harness.protobuf import embedded, message
from harness.streams import WatchStream

BUDGET_MIB = 32
BUDGET = f"--client-memory-bytes={BUDGET_MIB << 20}"
MOST_FILTERS = 8192
NO_PUT, NO_DELETE = b"\0", b"\1"


def repeated(element, count):
    return "[" + ",".join([element] * count) + "]"


@pytest.fixture
def member(daemons):
    return daemons(quorate(), "m", flags=[BUDGET]).start()


@pytest.mark.variation(but="MemberAdd-1")
@pytest.mark.parametrize(("method", "field"), [("MemberAdd", 1), ("MemberUpdate", 2)])
def test_a_member_refuses_a_million_peer_urls(member, method, field):
    before = peak_mib(member.process.pid)
    with pytest.raises(grpc.RpcError, match="request is too large"):
        member.client.call(f"Cluster/{method}", embedded(field, b"") * 1_000_000)
    assert peak_mib(member.process.pid) - before < BUDGET_MIB / 2


def test_a_watcher_has_a_limited_number_of_filters(member, proxies):
    proxy = proxies([member.client_url], BUDGET, mode="http").start()
    for server in member, proxy:
        with Client(server.endpoint) as client:
            stream = WatchStream(client)
            assert stream.create(b"a", options=message((5, NO_DELETE * MOST_FILTERS)))["created"]
            before = peak_mib(server.process.pid)
            with pytest.raises(grpc.RpcError, match=f"more than {MOST_FILTERS} filters"):
                stream.create(b"a", options=message((5, NO_PUT * 2_000_000)))
            assert peak_mib(server.process.pid) - before < BUDGET_MIB / 2


@pytest.mark.variation(but="compares")
@pytest.mark.parametrize("form", ["compares", "tree", "filters", "filters-without-namespace"])
def test_a_proxy_stays_within_its_budget_with_a_long_json_list(member, proxies, form):
    has_namespace = form != "filters-without-namespace"
    proxy = proxies([member.client_url], BUDGET, *(["--namespace=/app/"] if has_namespace else []), mode="http").start()
    branch = f'{{"request_txn":{{"compare":{repeated("{}", 1000)}}}}}'
    path, body = {
        "compares": ("/v3/kv/txn", f'{{"compare":{repeated("{}", 1_300_000)}}}'),
        "tree": ("/v3/kv/txn", f'{{"success":{repeated(branch, 1200)}}}'),
    }.get(form, ("/v3/watch", f'{{"create_request":{{"key":"YQ==","filters":{repeated("0", 1_900_000)}}}}}'))
    before = peak_mib(proxy.process.pid)
    reply = web.request(proxy.port, path, "POST", body)
    assert ("too many list elements" if has_namespace else f"more than {MOST_FILTERS} filters") in reply.text
    assert peak_mib(proxy.process.pid) - before < BUDGET_MIB


def test_a_namespace_passes_a_response_with_more_elements_than_a_request_may_have(daemons, proxies):
    member = daemons(quorate(), "m", flags=["--max-txn-ops=20000"]).start()
    for batch in range(6):
        puts = (embedded(2, embedded(2, message((1, f"/app/{batch}-{index}")))) for index in range(20_000))
        member.client.call("KV/Txn", b"".join(puts))
    proxy = proxies([member.client_url], "--namespace=/app/", mode="http").start()
    reply = web.request(proxy.port, "/v3/kv/range", "POST", '{"key":"AA==","range_end":"AA=="}')
    assert reply.text.count('"key"') == 120_000
