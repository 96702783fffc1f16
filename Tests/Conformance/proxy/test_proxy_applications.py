"""What applications with default settings need of the proxy, over gRPC and JSON alike."""

import concurrent.futures
import contextlib
import http.client
import json
import signal
import time

import grpc
import pytest

from harness import web
from harness.client import Client
from harness.daemon import Software, poll, quorate, retry
from harness.faults import Faults, library
from harness.hosts import run
from harness.streams import WatchStream, WebSocket, encoded
from harness.timing import DEADLINE_FLAGS, QUICK
from harness.trio import QUICK_PROBES, Trio

ROUND_ROBIN = ("--policy", "round-robin")


def post(port, path, headers=None, **body):
    return web.request(port, "/v3/" + path, "POST", json.dumps(body), headers).text


def test_a_joined_proxy_lists_itself_and_an_older_one_logs_the_setting(hosts):
    first = hosts.first()
    worker = hosts.proxy(first)

    def listed():
        text = run("ctl", "--endpoints", worker.endpoint, *DEADLINE_FLAGS, "member", "list", "-w", "json").stdout
        return [url for member in json.loads(text)["members"] for url in member["clientURLs"]]

    assert listed() == [f"http://{worker.endpoint}"]
    worker.kill()
    file, setting = worker.folder / "proxy.yaml", f"advertise-client-url: http://{worker.endpoint}"
    file.write_text(file.read_text().replace(setting, ""))
    worker.join(first.invite("proxy"))
    worker.start("proxy")
    assert listed() == [f"https://{first.endpoint}"]
    poll(lambda: setting in worker.log_text(), worker.log_text)


@pytest.mark.variation(but="2-SIGKILL")
@pytest.mark.parametrize(("count", "sent"), [(2, "SIGKILL"), (3, "SIGKILL"), (2, "SIGSTOP"), (3, "SIGSTOP")])
def test_a_watch_that_requires_a_leader_learns_that_there_is_none(daemons, proxies, count, sent):
    trio = Trio(daemons, quorate(), timing=QUICK)
    proxy = proxies(trio.urls, mode="http", probes=QUICK_PROBES).start().wait_for_all()
    with Client(proxy.endpoint, metadata=[("hasleader", "true")]) as client, concurrent.futures.ThreadPoolExecutor() as pool:
        watch = WatchStream(client)
        watch.create(b"k")
        lines = pool.submit(post, proxy.port, "watch", {"Grpc-Metadata-Hasleader": "true"}, create_request={"key": encoded(b"j")})
        poll(lambda: sum(trio.watchers()) == 2 or lines.done(), "both watch")
        for member in trio.members[:count]:
            member.process.send_signal(signal.Signals[sent])
        with pytest.raises(grpc.RpcError) as error:
            watch.receive()
        assert (error.value.code(), error.value.details()) == (grpc.StatusCode.UNAVAILABLE, "etcdserver: no leader")
        assert json.loads(lines.result().splitlines()[-1])["error"]["message"] == "etcdserver: no leader"


def test_json_reads_see_earlier_writes_on_any_connection(daemons, proxies, tmp_path):
    behind, _, leader = Trio(daemons, quorate()).members
    behind.stop()
    disk = Faults(behind, library(tmp_path))
    behind.start()
    proxy = proxies([behind.client_url, leader.client_url], *ROUND_ROBIN, "--prefer-leader-for-writes", mode="http")
    proxy.start().wait_for_all()
    disk.begin("hang", ".wal")
    read = {"key": encoded(b"k"), "serializable": True}

    def sees_its_write():
        """The guarantee lasts for a second."""
        began, value = time.monotonic(), encoded(b"%d" % time.monotonic_ns())
        post(proxy.port, "kv/put", key=read["key"], value=value)
        texts = [post(proxy.port, "kv/range", **read) for _ in range(3)]
        texts += [post(proxy.port, "kv/txn", success=[{"request_range": read}]) for _ in range(3)]
        if time.monotonic() - began >= 1:
            return False
        assert all(value in text for text in texts), texts
        return True

    retry(sees_its_write, "seven requests take less than a second")


def test_json_renewals_leave_a_member_that_hangs(daemons, proxies):
    trio = Trio(daemons, quorate())
    proxy = proxies(trio.urls, *ROUND_ROBIN, mode="http", probes=QUICK_PROBES).start().wait_for_all()
    trio.members[-1].client.grant(3600, id=7)
    with contextlib.ExitStack() as stack:
        streams = [stack.enter_context(WebSocket(proxy.port, "/v3/lease/keepalive")) for _ in range(3)]

        def renew(stream):
            if not stream:
                return json.loads(post(proxy.port, "lease/keepalive", ID=7))["result"]["TTL"]
            stream.send('{"ID": 7}')
            return json.loads(stream.receive())["result"]["TTL"]

        assert set(map(renew, streams)) == {"3600"}
        trio.members[0].process.send_signal(signal.SIGSTOP)
        with concurrent.futures.ThreadPoolExecutor(12) as pool:
            assert set(pool.map(renew, streams + [None] * 6)) == {"3600"}


def test_etcds_command_line_keeps_member_calls_at_its_endpoint(daemons):
    given = Trio(daemons, quorate()).members[0]
    proxy = daemons(Software("proxy", []), "proxy")
    flags = ["--listen-addr", proxy.endpoint, "--endpoints", given.client_url, "--client-crl-file", "unused.crl"]
    proxy.spawn([quorate().command[0], "grpc-proxy", "start", *flags]).wait_ready()

    def states():
        return [each["state"] for each in json.loads(web.request(proxy.client_port, "/proxy/endpoints").text)["endpoints"]]

    poll(lambda: states() == ["serving"] * 3, states)
    poll(lambda: "the listener is plaintext" in proxy.log_text(), proxy.log_tail)
    own = given.client.status()["header"]["member_id"]
    for _ in range(10):
        assert proxy.client.status()["header"]["member_id"] == own
        assert json.loads(post(proxy.client_port, "maintenance/status"))["header"]["member_id"] == str(own)
    given.kill()
    assert proxy.client.get(b"k") is None
    assert not isinstance(proxy.client.outcome("Maintenance/Defragment", b"", 2), bytes)


@pytest.mark.parametrize("setting", ["--advertise-client-url", "--namespace"])
def test_repair_never_takes_the_proxy_for_the_whole_cluster(daemons, proxies, setting):
    trio = Trio(daemons, quorate())
    proxy = proxies(trio.urls, mode="http")
    proxy.flags += [setting, proxy.url]
    trio.members[0].kill()
    done = run("repair", "--endpoints", proxy.start().endpoint, code=1)
    assert "lists a proxy" in done.stderr if setting == "--namespace" else "m0" in done.stdout


def test_an_observer_that_leaves_is_forgotten(daemons, proxies):
    member = daemons(quorate(), "member").start()
    proxy = proxies([member.client_url], mode="http").start()
    with contextlib.closing(http.client.HTTPConnection(proxy.endpoint)) as connection:
        connection.request("POST", "/v3/election/observe", json.dumps({"name": encoded(b"nobody")}))
        poll(lambda: proxy.metric("endpoint_in_flight") == 1, "it waits")
    poll(lambda: proxy.metric("endpoint_in_flight") == 0, "it ends before the connection's timeout of 60 s", seconds=45)
