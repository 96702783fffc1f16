"""`ETCDCTL_API=2 etcdctl backup`, as kubespray runs it: on a live member, without endpoints, into an existing directory."""

import pytest

from harness import releases, tls
from harness.daemon import etcd, quorate
from harness.hosts import run
from harness.pki import Authority


@pytest.fixture
def backup(tmp_path):
    (tmp_path / "etcdctl").symlink_to(quorate().command[0])

    def back_up(member, name, *flags, code=0):
        (tmp_path / name).mkdir(exist_ok=True)
        words = ["backup", "--data-dir", member.data_dir, "--backup-dir", tmp_path / name, *flags]
        return run(*words, code=code, env={"ETCDCTL_API": "2"}, program=str(tmp_path / "etcdctl")).stderr

    return back_up


@pytest.mark.parametrize("server", ["quorate", "etcd"])
def test_a_member_starts_from_the_backup(server, backup, daemons, reference, tmp_path):
    software = etcd(reference) if server == "etcd" else quorate()
    authority = Authority(tmp_path / "ca")
    pair = authority.issue("member")
    files = [f"--cert-file={pair.certificate}", f"--key-file={pair.key}", f"--trusted-ca-file={authority.certificate}"]
    member = daemons(software, "m", flags=[*files, "--client-cert-auth"])
    assert tls.Member(member, reference).start().etcdctl("put", "a", "1", ca=authority.certificate, pair=pair)[0] == 0
    assert backup(member, "live") == ""
    assert "is not empty" in backup(member, "live", code=1)
    member.stop()
    backup(member, "stopped")
    for name in ("live", "stopped"):
        client = daemons(software, f"from-{name}", data_dir=tmp_path / name, flags=["--force-new-cluster"]).start().client
        assert client.get(b"a") == b"1"
        client.put(b"b", b"2")


def test_without_access_to_the_keys_it_warns(backup, daemons):
    member = daemons(quorate(), "m", flags=["--bcrypt-cost", "4"]).start()
    for words in ("user add root:secret", "user grant-role root root", "auth enable"):
        run("ctl", "--endpoints", member.endpoint, *words.split())
    assert "has no v3 keys" in backup(member, "empty")
    assert "gave no snapshot" in backup(member, "full", "--with-v3", code=1)
    assert backup(member, "full", "--user", "root:secret") == ""


def test_the_v2_keys_of_a_running_etcd_are_kept(backup, daemons, tmp_path):
    def v2(member, *words):
        return run("--endpoints", member.client_url, *words, env={"ETCDCTL_API": "2"}, program=str(release.etcdctl)).stdout

    release = releases.newest("3.4") or pytest.skip("no etcd 3.4 in ETCD_REFERENCE_DIR")
    member = daemons(etcd(release), "m", flags=["--enable-v2"]).start()
    v2(member, "set", "a", "1")
    # The log records that an entry is committed only with the next one.
    v2(member, "set", "b", "2")
    assert "v2 keys" in backup(member, "live")
    copy = daemons(etcd(release), "copy", data_dir=tmp_path / "live", flags=["--enable-v2", "--force-new-cluster"]).start()
    assert v2(copy, "get", "a") == "1\n"
