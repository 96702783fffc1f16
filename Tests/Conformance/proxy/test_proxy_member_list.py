"""A proxy that cannot read the member list says so, and names the remedy."""

import json
import subprocess

import pytest

from harness import web
from harness.client import Client
from harness.daemon import clean_environment, etcd, poll, quorate
from harness.protobuf import message
from harness.timing import DEADLINE
from harness.trio import enable_root


def document(proxy):
    return json.loads(web.request(proxy.pages, "/proxy/endpoints").text)


def problem(proxy):
    return document(proxy)["member_list_problem"]


def test_the_status_asks_for_a_user_while_authentication_is_enabled(daemons, proxies):
    member = daemons(quorate(), "member", flags=["--bcrypt-cost", "4"]).start()
    proxy = proxies([member.client_url], mode="http", probes=[]).start().wait_for_all(1)
    assert problem(proxy) is None
    enable_root(member.client)
    poll(lambda: problem(proxy), proxy.log_tail)
    command = [quorate().command[0], "proxy", "status", "--data-dir", proxy.folder / "data"]
    status = subprocess.check_output(command, text=True, timeout=DEADLINE, env=clean_environment())
    assert "warning: cannot follow the members" in status and "--user and --password-file" in status
    with Client(member.endpoint, metadata=[("token", member.client.log_in("root", "pw"))]) as root:
        root.call("Auth/AuthDisable", b"")
    poll(lambda: problem(proxy) is None, lambda: problem(proxy))


@pytest.mark.parametrize("software", ["quorate", "etcd"])
def test_the_status_names_a_wrong_password_until_it_is_corrected(daemons, proxies, reference, tmp_path, software):
    member = daemons(quorate() if software == "quorate" else etcd(reference), "member", flags=["--bcrypt-cost", "4"]).start()
    member.client.call("Auth/UserAdd", message((1, "proxy"), (2, "pw")))
    enable_root(member.client)
    password = tmp_path / "password"
    password.write_text("wrong\n")
    proxy = proxies([member.client_url], "--user", "proxy", "--password-file", password, mode="http", probes=[])
    proxy.start_without_waiting()
    proxy.wait_for_all(1)
    assert "authentication failed" in poll(lambda: problem(proxy), proxy.log_tail)
    password.write_text("pw\n")
    poll(lambda: document(proxy)["member_list_age_seconds"] is not None, lambda: problem(proxy))
    assert problem(proxy) is None
