"""Calls that last, after their user has got a new password or lost a permission."""

import contextlib
import subprocess

import grpc
import pytest

from harness import web
from harness.client import Client
from harness.daemon import clean_environment, poll, quorate
from harness.pki import openssl
from harness.protobuf import embedded, message

ENDED = (grpc.StatusCode.UNAVAILABLE, "etcdserver: invalid auth token")


@pytest.fixture
def member(request, daemons, tmp_path):
    flags = ["--bcrypt-cost", "4"]
    if getattr(request, "param", "") == "jwt":
        openssl("genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", tmp_path / "jwt.key")
        flags += ["--auth-token", f"jwt,sign-method=ES256,priv-key={tmp_path}/jwt.key"]
    made = daemons(quorate(), "member", flags=flags).start()
    made.client.call("Auth/RoleAdd", message((1, "app")))
    made.client.call("Auth/RoleGrantPermission", message((1, "app")) + embedded(2, message((1, 2), (2, b"a"), (3, b"b"))))
    for user in ("root", "app"):
        made.client.call("Auth/UserAdd", message((1, user), (2, "old")))
        made.client.call("Auth/UserGrantRole", message((1, user), (2, user)))
    made.client.call("Auth/AuthEnable", b"")
    return made


@pytest.fixture
def proxy(member, proxies):
    made = proxies([member.client_url], mode="http")
    made.start_without_waiting()
    poll(lambda: "serving clients" in made.log.read_text(), made.log_tail)
    return made


def as_root(member, method, *fields):
    with member.client.as_user("root", "old") as root:
        return root.call(method, message(*enumerate(fields, 1)))


def ending(responses):
    with pytest.raises(grpc.RpcError) as failure:
        next(responses)
    return failure.value.code(), failure.value.details()


@pytest.mark.parametrize("member", ["simple", "jwt"], indirect=True)
def test_a_new_password_ends_watches_and_observers(member, proxy):
    as_root(member, "KV/Put", b"a/leader", b"first")
    with contextlib.ExitStack() as stack:
        streams = []
        for endpoint in (member.endpoint, proxy.endpoint):
            app = stack.enter_context(stack.enter_context(Client(endpoint)).as_user("app", "old"))
            streams += [stack.enter_context(app.watch(b"a/leader")) for _ in range(6)]
            streams.append(app.stream("v3electionpb.Election/Observe", iter([message((1, b"a"))])))
        assert all(next(stream) for stream in streams)
        as_root(member, "Auth/UserChangePassword", "app", "new")
        as_root(member, "KV/Put", b"a/leader", b"secret")
        assert [ending(stream) for stream in streams] == [ENDED] * len(streams)
    ejections = web.metrics(proxy.pages)["quorate_proxy_endpoint_ejections_total"][2]
    assert not any(ejections.values())


@pytest.mark.parametrize("program", ["etcdctl", pytest.param("ctl", marks=pytest.mark.variation)])
def test_a_client_that_knows_the_password_resumes_without_a_gap(member, proxy, reference, program, tmp_path):
    command = [reference.etcdctl] if program == "etcdctl" else [quorate().command[0], "ctl"]
    for endpoint in (member.endpoint, proxy.endpoint):
        key, output = f"a/{endpoint}", tmp_path / "output"
        words = [*command, "--endpoints", endpoint, "--user", "app:old", "watch", key, "--rev", "1"]
        with output.open("w") as file, subprocess.Popen(words, stdout=file, env=clean_environment()) as watch:
            try:
                for count in range(1, 4):
                    as_root(member, "KV/Put", key, str(count))
                    poll(lambda count=count, output=output: len(output.read_text().split()) >= 3 * count, output.read_text)
                    as_root(member, "Auth/UserChangePassword", "app", "old")
            finally:
                watch.kill()
        assert output.read_text().split()[2::3] == ["1", "2", "3"]


@pytest.mark.parametrize(
    "change", [("UserChangePassword", "app", "new"), ("UserDelete", "app"), ("UserRevokeRole", "app", "app")]
)
def test_a_waiter_whose_access_has_ended_does_not_get_the_lock(member, change):
    with member.client.as_user("root", "old") as root, member.client.as_user("app", "old") as app:
        root.put(b"a/holder", b"")
        waiter = app.start("v3lockpb.Lock/Lock", message((1, b"a")))
        poll(lambda: len(root.range(b"a/", b"a0")["kvs"]) == 2, "it waits")
        as_root(member, f"Auth/{change[0]}", *change[1:])
        root.delete(b"a/holder")
        assert waiter.exception().details() in (ENDED[1], "etcdserver: permission denied")
        poll(lambda: "kvs" not in root.range(b"a/", b"a0"), "its key is withdrawn")
