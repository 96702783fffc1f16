"""A proxy prefers the members of its own zone."""

import json
import subprocess

from harness import web
from harness.client import Client, put_request
from harness.daemon import poll, quorate
from harness.streams import WatchStream
from harness.timing import DEADLINE
from harness.trio import Trio


def test_calls_and_watches_leave_the_zone_only_while_it_is_down(daemons, proxies):
    trio = Trio(daemons, quorate())
    local, remote, _ = trio.members
    for member, zone in ((local, "a"), (remote, "b")):
        member.stop()
        member.flags += ["--zone", zone]
        member.start()
    flags = ["--zone", "a", "--policy", "round-robin", "--rebalance-time", "2s"]
    proxy = proxies(trio.urls, *flags, mode="http").start().wait_for_all()
    document = json.loads(web.request(proxy.pages, "/proxy/endpoints").text)
    assert {each["endpoint"]: each["zone"] for each in document["endpoints"]} == dict(zip(trio.urls, ["a", "b", ""], strict=True))
    command = [local.software.command[0], "proxy", "status", "--data-dir", proxy.folder / "data"]
    lines = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE, check=False).stdout.splitlines()
    assert lines[0].endswith(", zone a")
    assert [line[lines[1].index("ZONE")] for line in lines[2:]] == ["a", "b", "-"]

    with Client(proxy.endpoint) as client:

        def used() -> set[str]:
            """The endpoints that serve a series of reads."""
            before = proxy.answered()
            for _ in range(12):
                client.outcome("KV/Range", b"\x0a\x01a")
            return {url for url, count in proxy.answered().items() if count > before.get(url, 0)}

        poll(lambda: used() == {local.client_url}, used)
        stream = WatchStream(client)
        assert stream.create(b"a")["created"]
        poll(lambda: trio.watchers() == [1, 0, 0], trio.watchers)
        local.kill()
        poll(lambda: used() == set(trio.urls[1:]), used)
        local.start()
        poll(lambda: used() == {local.client_url}, used)
        poll(lambda: trio.watchers() == [1, 0, 0], trio.watchers)
        poll(lambda: isinstance(client.outcome("KV/Put", put_request(b"a", b"1")), bytes), "a write succeeds")
        assert stream.values(1)[0] == b"1"
