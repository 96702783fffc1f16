"""A joining member gets the cluster's settings, and status reports those that differ."""

from harness.daemon import poll
from harness.hosts import run
from harness.pki import Authority, Pair, openssl


def test_a_new_member_refuses_a_revoked_client(hosts, tmp_path):
    first, second = hosts.new(), hosts.new()
    first.init()
    gone, kept = (Pair(tmp_path / name / "cert.pem", tmp_path / name / "key.pem") for name in ("gone", "kept"))
    for pair in (gone, kept):
        first("cert", "issue", "--client", "app", "--out", pair.key.parent)
    authority = Authority(tmp_path / "ca")
    authority.certificate, authority.key = first.pki / "client-ca.pem", first.pki / "client-ca.key"
    openssl("genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", tmp_path / "signing.key")
    first.configure(f"  allowed-cn: [{first.name}, {second.name}]\nclient-crl-file: {authority.revoke(gone)}")
    first.configure(f"auth-token: jwt,sign-method=ES256,priv-key={tmp_path}/signing.key\nunsafe-no-fsync: true")
    first.configure("grpc-keepalive-timeout: 7s\nfeature-gates: CompactHashCheck=false\npre-vote: false")
    token = first.start().invite()
    assert "add it to peer-cert-allowed-cn" in hosts.new().join(token, code=1).stderr
    assert "unsafe-no-fsync is set on node1, but was not copied" in second.join(token).stderr
    assert (second.pki / "jwt.key").read_text() == (tmp_path / "signing.key").read_text()
    second.start()

    def read(pair):
        files = ["--cacert", authority.certificate, "--cert", pair.certificate, "--key", pair.key]
        return run("ctl", "--endpoints", f"https://{second.endpoint}", *files, "get", "a", "--consistency=s", code=None)

    poll(lambda: read(kept).returncode == 0, second.log_text)
    poll(lambda: read(gone).returncode != 0 and "revoked" in second.log_text(), second.log_text)

    def await_differences(text):
        poll(lambda: first("status", code=None).stdout.endswith(f"differ on other members: {text}\n"), text, 0.2)

    await_differences("unsafe-no-fsync (node2)")
    authority.revoke(kept)
    await_differences("client-crl-file (node2), unsafe-no-fsync (node2)")

    first.ctl("snapshot", "save", tmp_path / "saved.db")
    second.kill()
    (second.folder / "member").rename(tmp_path / "before")
    assert "client-crl-file" in second.init("--from-backup", tmp_path / "saved.db").stderr
    assert (second.pki / "client.crl").exists()
