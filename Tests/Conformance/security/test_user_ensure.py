"""`ctl user ensure` writes only what differs."""

import pytest

from harness.daemon import etcd, quorate
from harness.hosts import run
from harness.reports import report
from harness.timing import DEADLINE_FLAGS


@pytest.mark.parametrize("server", ["quorate", "jwt", "etcd"])
def test_a_repeated_run_changes_nothing(server, daemons, proxies, reference, tmp_path):
    (tmp_path / "secret").write_text("s" * 32)
    tokens = f"jwt,sign-method=HS256,priv-key={tmp_path / 'secret'},ttl=1h" if server == "jwt" else "simple"
    software = etcd(reference) if server == "etcd" else quorate()
    member = daemons(software, "m", flags=["--bcrypt-cost", "4", "--auth-token", tokens]).start()
    endpoint = proxies([member.endpoint], mode="http").start().endpoint if server == "quorate" else member.endpoint

    def ctl(*words, code=0):
        return run("ctl", "--endpoints", endpoint, "--user", "root:one", *DEADLINE_FLAGS, *words, code=code)

    def ensure(user, password, prefix="/app/"):
        (tmp_path / "password").write_text(password)
        return "user", "ensure", user, "--new-password-file", tmp_path / "password", "--readwrite", prefix

    def changes(*arguments):
        return {field for field, value in report(ctl, *ensure(*arguments)).items() if value is True}

    for user, password in ("root", "one"), ("app", "zero"), ("app", "one"):
        ctl(*ensure(user, password))
    # etcd cannot compare passwords while authentication is disabled.
    if server != "etcd":
        before = ctl("auth", "status").stdout
        ctl(*ensure("app", "one"))
        assert ctl("auth", "status").stdout == before
    ctl("auth", "enable")
    with member.client.as_user("app", "one") as app:
        ctl(*ensure("app", "one"))
        app.put(b"/app/a", b"1")
    assert changes("app", "one") == changes("root", "one") == set()
    assert changes("new", "one") == {"changed", "created", "permissions_changed"}
    assert changes("app", "one", "/other/") == {"changed", "permissions_changed"}
    ctl("user", "ensure", "certified")
    before = ctl("auth", "status").stdout
    assert "cannot have one" in ctl(*ensure("certified", "one"), code=1).stderr
    assert ctl("auth", "status").stdout == before
    for user in ("app", "root"):
        assert changes(user, "two", "/other/") == {"changed", "password_changed"}
        assert member.client.log_in(user, "two")
