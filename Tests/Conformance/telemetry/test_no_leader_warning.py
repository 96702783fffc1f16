"""A member without a quorum logs why."""

import contextlib
import json

import pytest

from harness.daemon import free_ports, poll, quorate
from harness.names import SERVER_FAILURE, NameServer


def test_a_failing_name_server_is_the_reason(daemons, tmp_path) -> None:
    with contextlib.closing(NameServer(tmp_path)) as names:
        names.failure = SERVER_FAILURE
        member = daemons(quorate(), "a", name="a")
        (port,) = free_ports(1)
        member.initial_cluster = f"a=http://127.0.0.1:{member.peer_port},b=http://b.cluster.test:{port}"
        member.spawn([*names.prefix, *member.arguments()])

        def reminders() -> list[dict]:
            return [json.loads(line) for line in member.log_text().split("\n")[:-1] if "this member has no leader" in line]

        first = poll(reminders, member.log_tail, 0.5)[0]
        assert (first["level"], first["quorum"], first["voters"]) == ("warn", 2, 2)
        (reason,) = first["other-voters"]
        # On a stalled machine the request may time out first.
        assert "no response from a name server" in reason or "time" in reason
        assert "no such host" not in member.log_text()


@pytest.mark.variation
def test_a_member_of_another_cluster_is_the_reason(daemons) -> None:
    foreign = daemons(quorate(), "foreign", name="foreign")
    member = daemons(quorate(), "a", name="a")
    member.initial_cluster = f"a=http://127.0.0.1:{member.peer_port},b=http://127.0.0.1:{foreign.peer_port}"
    foreign.start()
    member.spawn()
    poll(lambda: "b: cluster ID mismatch" in member.log_text(), member.log_tail, 0.5, seconds=200)
    assert "b: responds" not in member.log_text()
