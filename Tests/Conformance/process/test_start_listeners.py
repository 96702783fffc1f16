"""What a member answers, and to whom, before it has anything to answer from."""

import concurrent.futures
import json
import socket
import urllib.error
import urllib.request

import pytest

from harness import web
from harness.client import Outcome, put_request, range_request
from harness.daemon import free_ports, poll, quorate
from harness.timing import DEADLINE

CANNOT_LISTEN = 69
SLOW = {"QUORATE_TEST_SLOW_REPLAY": "600"}


def page(port, path):
    """Status and text, or None where nobody listens."""
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=DEADLINE) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError:
        return None


@pytest.mark.parametrize("kind", ["peer", "client", "metrics"])
def test_a_port_that_is_taken_is_found_before_the_directory_is_touched(daemons, kind):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        member = daemons(quorate(), "member")
        if kind == "metrics":
            member.flags = ["--listen-metrics-urls", f"http://127.0.0.1:{port}"]
        else:
            setattr(member, kind + "_port", port)
        member.spawn()
        assert member.wait_exit() == CANNOT_LISTEN
    assert f":{port}" in member.log_text() and "address already in use" in member.log_text().lower()
    assert not member.data_dir.exists()


def test_during_a_long_start_all_listeners_answer(daemons):
    """Proxies between members give addresses up that refuse them, and a probe must not end a process that reads its log."""
    (metrics,) = free_ports(1)
    member = daemons(quorate(), "member", environment=SLOW, flags=["--listen-metrics-urls", f"http://127.0.0.1:{metrics}"])
    member.spawn()
    poll(lambda: page(metrics, "/livez"), "the process listens", 0.02)
    for port in (metrics, member.client_port):
        assert page(port, "/livez") == (200, "ok\n")
        assert page(port, "/health?serializable=true") == (200, '{"health":"true","reason":""}')
        for path in ("/health", "/readyz", "/metrics", "/version"):
            status, text = page(port, path)
            assert status == 503 and "member is starting" in text
    assert page(member.peer_port, "/members")[0] == 503
    outcome = member.client.outcome("KV/Range", range_request(b"a"))
    assert isinstance(outcome, Outcome) and outcome.code == "UNAVAILABLE", outcome
    member.stop()
    member.environment = {}
    member.start()
    assert json.loads(page(member.client_port, "/version")[1]).keys() <= {"etcdserver", "etcdcluster", "storage"}
    assert "quorate" in json.loads(page(member.peer_port, "/version")[1])


@pytest.mark.variation
def test_a_member_without_its_cluster_serves_nobody_until_it_has_joined(daemons):
    """One of three that are founded, alone; and later, when it has been among them."""
    members = [daemons(quorate(), f"m{n}", name=f"m{n}") for n in range(3)]
    for each in members:
        each.initial_cluster = ",".join(f"{other.name}={other.peer_url}" for other in members)
    first = members[0].spawn()
    calls = {
        "KV/Range": range_request(b"a", serializable=True), "Maintenance/Status": b"", "Maintenance/HashKV": b"",
        "Maintenance/Hash": b"", "Cluster/MemberList": b"",
    }  # fmt: skip
    poll(lambda: page(first.client_port, "/livez") == (200, "ok\n"), "it lives")

    def texts():
        # Each waits for the member before it fails.
        with concurrent.futures.ThreadPoolExecutor(len(calls)) as pool:
            found = list(pool.map(first.client.outcome, calls, calls.values()))
        assert all(isinstance(each, Outcome) and each.code == "UNAVAILABLE" for each in found), found
        return all("has not joined" in each.text for each in found)

    poll(texts, "there is a member that has not joined")
    assert page(first.client_port, "/health?serializable=true")[0] == 200
    status, text = page(first.client_port, "/readyz")
    assert status == 503 and "has not joined its cluster yet" in text
    for each in members[1:]:
        each.spawn()
    for each in members:
        each.wait_ready()
    poll(lambda: isinstance(first.client.outcome("KV/Put", put_request(b"a", b"1")), bytes), "a write")
    for each in members:
        each.stop()
    first.spawn()
    poll(lambda: isinstance(first.client.outcome(*list(calls.items())[0]), bytes), "it answers alone")
    assert first.client.range(b"a", serializable=True)["kvs"][0]["value"] == b"1"
    # It waits for a leader as long as a read does.
    assert web.request(first.client_port, "/readyz", timeout=DEADLINE).status == 503
