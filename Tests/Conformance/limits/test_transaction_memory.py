"""A transaction with very many operations is refused before it is decoded, which would take many times its size."""

import grpc
import pytest

from harness import web
from harness.daemon import quorate
from harness.measuring import peak_mib
from harness.protobuf import embedded

BUDGET_MIB = 32
EMPTY = embedded(2, b"")


def tree(*widths):
    """Each level is within the limit that the levels above leave to it."""
    return embedded(2, embedded(4, tree(*widths[1:]))) * widths[0] if widths[1:] else EMPTY * widths[0]


@pytest.mark.variation(but="json-False")
@pytest.mark.parametrize("has_limits", [False, True])
@pytest.mark.parametrize("form", ["json", "grpc", "compares", "nested", "tree"])
def test_a_refused_transaction_stays_within_the_budget(daemons, form, has_limits):
    flags = [
        f"--client-memory-bytes={BUDGET_MIB << 20}",
        *(["--limits={default: {requests-per-second: 1000}}"] if has_limits else []),
    ]
    member = daemons(quorate(), "m", flags=flags).start()
    before = peak_mib(member.process.pid)
    if form == "json":
        body = '{"success":[' + ",".join(["{}"] * 1_000_000) + "]}"
        assert "too many operations" in web.request(member.client_port, "/v3/kv/txn", "POST", body).text
    else:
        requests = {
            "grpc": EMPTY * 900_000,
            "compares": embedded(1, b"") * 900_000,
            "nested": tree(1, 900_000),
            "tree": tree(30, 30, 30, 30),
        }
        with pytest.raises(grpc.RpcError, match="memory" if form == "tree" else "too many operations"):
            member.client.call("KV/Txn", requests[form])
    assert peak_mib(member.process.pid) - before < BUDGET_MIB
