"""Watches through the JSON gateway go on at another member."""

import json
import signal

import pytest

from harness.client import missing, operation, put_request, txn_request
from harness.daemon import etcd, poll, quorate
from harness.streams import JSONWatch, WebSocket, encoded, json_events
from harness.timing import QUICK
from harness.trio import QUICK_PROBES, Trio


@pytest.mark.variation(but="quorate-/app/")
@pytest.mark.parametrize(("software", "namespace"), [("quorate", "/app/"), ("etcd", "")])
def test_a_watch_survives_members_that_stop_crash_and_hang(daemons, proxies, reference, software, namespace):
    trio = Trio(daemons, quorate() if software == "quorate" else etcd(reference), timing=QUICK)
    proxy = proxies(trio.urls, "--namespace", namespace, "--policy", "sticky", mode="http", probes=QUICK_PROBES)
    proxy.start().wait_for_all()
    with JSONWatch(proxy.port) as post, WebSocket(proxy.port) as socket:
        for watch in (post, socket):
            watch.send(json.dumps({"create_request": {"key": encoded(b"k"), "range_end": encoded(b"l")}}))
            assert json.loads(watch.receive())["result"]["created"]
        for sent in (signal.SIGTERM, signal.SIGKILL, signal.SIGSTOP):
            serving = poll(lambda: [url for url, count in proxy.in_flight().items() if count == 2], proxy.in_flight)
            victim = next(member for member in trio.members if member.client_url == serving[0])
            other = next(member for member in trio.members if member is not victim).client
            victim.process.send_signal(sent)
            key = b"k%d" % sent
            # With a condition, because a write that fails during an election may have been applied.
            request = txn_request(
                [missing(namespace.encode() + key)], [operation(put=put_request(namespace.encode() + key, b"v"))]
            )
            poll(lambda client=other, request=request: isinstance(client.outcome("KV/Txn", request, 2), bytes), "a write")
            assert json_events(post, 1) == json_events(socket, 1) == [(key, b"v")]
            victim.kill()
            victim.start()
            proxy.wait_for_all()
