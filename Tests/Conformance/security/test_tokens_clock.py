"""Access ends on time while the wall clock is set back."""

import grpc
import pytest
from test_users import ALICE, prepare

from harness.client import range_request
from harness.daemon import poll, quorate, retry
from harness.faults import Faults, library
from harness.timing import DEADLINE


def is_valid(client, token):
    try:
        client._channel.unary_unary("/etcdserverpb.KV/Range")(range_request(b"a"), timeout=DEADLINE, metadata=[("token", token)])
        return True
    except grpc.RpcError as error:
        assert "invalid auth token" in error.details(), error
        return False


@pytest.mark.parametrize("ttl, rotates", [("3s", False), ("1h", True)], ids=["expiry", "key rotation"])
def test_a_jwt_ends_although_the_clock_is_set_back(daemons, tmp_path, ttl, rotates):
    secret = tmp_path / "secret"
    secret.write_text("s" * 32)
    member = daemons(quorate(), "m", flags=["--auth-token", f"jwt,sign-method=HS256,priv-key={secret},ttl={ttl}"])
    faults = Faults(member, library(tmp_path))
    client = member.start().client
    prepare(client)

    def valid_token():
        """On a busy machine a token may expire before its first use."""
        return retry(lambda: is_valid(client, token := client.log_in(*ALICE)) and token, "a new token is accepted")

    token = valid_token()
    faults.begin("clock", -3600)
    if rotates:
        secret.write_text("t" * 32)
    poll(lambda: not is_valid(client, token), "the token is refused", 0.1)
    valid_token()
