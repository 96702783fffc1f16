"""quorate cert adopt."""

import shutil
import signal
import ssl
import subprocess

import pytest

from harness.daemon import clean_environment, poll
from harness.hosts import run, writing
from harness.pki import Authority, Pair, openssl
from harness.timing import AS_SHIPPED, DEADLINE
from harness.tls import passes_peer_port


def configure(host, members, client, peer, settings="", peer_settings="", peer_name=None):
    """As kubeadm does: a certificate for each port, with the host's name."""
    names = f"DNS:{host.name},DNS:*.etcd.test,IP:{host.address},IP:127.0.0.1"
    text = f"""# Written by hand.
name: {host.name}
data-dir: {host.folder}/data
listen-client-urls: https://{host.endpoint}
advertise-client-urls: https://{host.endpoint}
listen-peer-urls: https://{host.address}:{host.peer_port}
initial-advertise-peer-urls: https://{host.address}:{host.peer_port}
initial-cluster: {",".join(f"{each.name}=https://{each.address}:{each.peer_port}" for each in members)}
{settings}
"""
    for side, authority, name in (("client", client, host.name), ("peer", peer, peer_name or host.name)):
        pair = authority.issue(f"{host.name}-{side}", name, names=names)
        text += f"""{side}-transport-security:
    cert-file: {pair.certificate}
    key-file: {pair.key}
    trusted-ca-file: {authority.certificate}
    client-cert-auth: true
"""
    host.folder.mkdir()
    (host.folder / "member.yaml").write_text(text + peer_settings)


def spawned_by_hand(hosts, authority):
    """Three members with one CA for both ports."""
    members = [hosts.new() for _ in range(3)]
    for host in members:
        configure(host, members, authority, authority)
        host.spawn()
    return members


def ca_flags(authority, prefix=""):
    return [f"--{prefix}ca-cert", authority.certificate, f"--{prefix}ca-key", authority.key]


def ctl(host, authority, pair, *words, code=0):
    files = ["--cacert", authority.certificate, "--cert", pair.certificate, "--key", pair.key]
    return run("ctl", "--endpoints", f"https://{host.endpoint}", f"--command-timeout={DEADLINE}s", *files, *words, code=code)


def issued(host, name, folder):
    host("cert", "issue", f"--client={name}", "--out", folder)
    return Pair(folder / "cert.pem", folder / "key.pem")


def names(file):
    subject = openssl("x509", "-in", file, "-noout", "-subject", "-nameopt", "multiline")
    alternatives = openssl("x509", "-in", file, "-noout", "-ext", "subjectAltName").splitlines()[1].strip()
    return subject.split()[-1], set(alternatives.split(", "))


def test_a_cluster_with_one_ca_is_adopted_under_load(hosts, reference, tmp_path):
    hosts.timing = AS_SHIPPED
    authority = Authority(tmp_path / "ca")
    app = authority.issue("app", usages="clientAuth", names=None)
    members = first, second, third = spawned_by_hand(hosts, authority)
    old_proxy, pair = hosts.new(), authority.issue("proxy", subject="/O=proxy", usages="clientAuth", names=None)
    old_proxy.folder.mkdir()
    (old_proxy.folder / "proxy.yaml").write_text(
        f"endpoints: {','.join(f'https://{host.endpoint}' for host in members)}\n"
        f"listen-client-urls: http://{old_proxy.endpoint}\ndata-dir: {old_proxy.folder}/data\n"
        f"cacert: {authority.certificate}\ncert: {pair.certificate}\nkey: {pair.key}\n"
    )
    ctl(first, authority, app, "wait", "--healthy", "--members", 3, "--timeout", f"{DEADLINE}s")
    assert "quorate cert adopt" in first("invite", "member", code=1).stderr

    with writing(old_proxy.start("proxy")) as writes:
        first("cert", "adopt", *ca_flags(authority), "--yes")
        # The members that are not adopted yet are protected too.
        client = issued(first, "node2", tmp_path / "client")
        assert not [host.name for host in members if passes_peer_port(host, client)]
        assert "run quorate cert adopt on" in hosts.new().join(first.invite(), "--timeout=1s", code=1).stderr
        for host in (second, third):
            writes.await_more()
            host("cert", "adopt", *ca_flags(authority), "--yes")
        fourth = hosts.joined(third)
        first.await_members(*members, fourth)
    assert len(writes.errors) <= 3, "at most the write that is in flight at each restart"

    proxy = hosts.proxy(fourth)
    poll(lambda: run("ctl", "--endpoints", proxy.endpoint, "put", "a", "b", code=None).returncode == 0, proxy.log_text)
    for new, old in (("server.pem", "node1-client.crt"), ("peer.pem", "node1-peer.crt")):
        assert names(first.pki / new) == names(authority.folder / old)
    for host, pair in ((first, app), (fourth, app), (second, client)):
        files = [f"--cacert={authority.certificate}", f"--cert={pair.certificate}", f"--key={pair.key}"]
        command = [
            reference.etcdctl,
            f"--endpoints=https://{host.endpoint}",
            f"--command-timeout={DEADLINE}s",
            *files,
            "get",
            "a",
        ]
        assert subprocess.check_output(command, env=clean_environment()) == b"a\nb\n"

    assert not passes_peer_port(fourth, app)
    unusual = ["root", "Quorate member", "x/O=Quorate member", "x,O=Quorate member", "x\nO=Quorate member", "127.0.0.1", "ü" * 64]
    refused = [Pair(proxy.folder / "proxy/pki/cert.pem", proxy.folder / "proxy/pki/key.pem")]
    refused += [issued(fourth, name, tmp_path / f"client{index}") for index, name in enumerate(unusual)]
    for host in (first, fourth):
        for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
            assert passes_peer_port(host, Pair(second.pki / "peer.pem", second.pki / "member.key"), version)
            assert not [pair for pair in refused if passes_peer_port(host, pair, version)]
        poll(lambda host=host: "certificate on the peer port" in host.log_text(), host.log_text)
    etcd = ["--member", "etcd", "--address", "127.0.0.99", "--out", tmp_path / "etcd"]
    assert "one CA serves both ports" in fourth("cert", "issue", *etcd, code=1).stderr


@pytest.mark.variation
def test_a_member_of_a_half_adopted_cluster_moves_after_its_address_is_gone(hosts, tmp_path):
    hosts.timing = AS_SHIPPED
    authority = Authority(tmp_path / "ca")
    app = authority.issue("app", usages="clientAuth", names=None)
    first, second, _ = spawned_by_hand(hosts, authority)
    ctl(first, authority, app, "wait", "--healthy", "--members", 3, "--timeout", f"{DEADLINE}s")
    first("cert", "adopt", *ca_flags(authority), "--yes")
    assert "run quorate cert adopt on its host" in first("cert", "revoke", "app", "--yes", code=1).stderr
    assert "run quorate cert adopt on its host" in first("cert", "rotate-ca", "--yes", code=1).stderr

    # Connections come from 127.0.0.1, so without that name the certificate is one for an address that the host has lost.
    first.kill()
    kept = first.pki / "names.json"
    kept.write_text(kept.read_text().replace('"node1","*.etcd.test",', "").replace(',"127.0.0.1"', ""))
    (tmp_path / "names").write_text(f"subjectAltName=IP:{first.address}")
    request = openssl("req", "-new", "-key", first.pki / "member.key", "-subj", "/O=Quorate member/CN=node1")
    signer = ["-CA", authority.certificate, "-CAkey", authority.key, "-extfile", tmp_path / "names"]
    openssl("x509", "-req", *signer, "-out", first.pki / "peer.pem", text=request)
    refused = first("move", "--address", "127.0.0.77", "--yes", code=1).stderr
    assert "rejects the peer certificate for 127.0.0.77" in refused
    assert "recover" not in refused

    first("move", "--address", "127.0.0.1", "--yes")
    assert not list(first.pki.glob("*probe*"))
    first.address = "127.0.0.1"
    first.spawn()
    poll(
        lambda: f"https://127.0.0.1:{first.peer_port}" in ctl(second, authority, app, "member", "list").stdout,
        first.log_text,
    )


def test_two_cas_users_and_an_allow_list_survive_interruptions_and_renewal(hosts, tmp_path):
    client, peer, first = Authority(tmp_path / "client"), Authority(tmp_path / "peer", "peer-ca"), hosts.new()
    configure(first, [first], client, peer, "certificate-lifetime: 30s", "    allowed-cn: [member]\n", "member")
    root = client.issue("root", usages="clientAuth", names=None)
    first.start()
    for words in ("user add root --no-password", "user grant-role root root", "auth enable"):
        ctl(first, client, root, *words.split())
    file, adopt = first.folder / "member.yaml", ["cert", "adopt", *ca_flags(client), *ca_flags(peer, "peer-")]
    file.chmod(0o640)
    original, before = file.read_text(), sorted(first.folder.iterdir())

    assert "--peer-ca-cert" in first("cert", "adopt", *ca_flags(client), "--yes", code=1).stderr
    assert "fewer than three voters" in first(*adopt, "--dry-run").stdout
    assert "add --yes" in first(*adopt, code=1).stderr
    assert (file.read_text(), sorted(first.folder.iterdir())) == (original, before)
    # Killed after the certificates, after the configuration, and after the restart.
    for step in (1, 2, 1):
        first(*adopt, "--yes", code=-signal.SIGKILL, env={"QUORATE_TEST_KILL_AT_STEP": str(step)})
        ctl(first, client, root, "put", "a", "b")
    assert "now renews" in first(*adopt, "--yes").stdout
    assert "already issues" in first(*adopt, "--yes").stdout
    assert (first.folder / "member.yaml.before-cert-adopt").read_text() == original
    assert file.read_text().startswith("# Written by hand.\n")
    assert file.stat().st_mode & 0o777 == 0o640

    second = hosts.joined(first, "--voter")
    first.await_members(first, second)
    assert "member" in (second.folder / "member.yaml").read_text().partition("allowed-cn:")[2].splitlines()[0]
    files = [first.pki / "server.pem", first.pki / "peer.pem", second.pki / "peer.pem"]
    for each, (text, kept) in [(each, (each.read_text(), names(each))) for each in files]:
        poll(lambda each=each, text=text: each.read_text() != text, f"{each} is renewed", 0.2)
        assert names(each) == kept
    assert names(second.pki / "peer.pem")[0] == "member"
    assert "root" in second.ctl("user", "list").stdout
    assert "permission denied" in ctl(second, client, issued(first, "app", tmp_path / "app"), "get", "a", code=1).stderr


@pytest.fixture(scope="module")
def authorities(tmp_path_factory):
    folder = tmp_path_factory.mktemp("authorities")
    return Authority(folder / "own"), Authority(folder / "other", "other-ca")


def refusal(host, *flags):
    before = (host.folder / "member.yaml").read_text(), sorted(host.folder.iterdir())
    done = host("cert", "adopt", *flags, "--yes", code=None)
    assert done.returncode > 0
    assert ((host.folder / "member.yaml").read_text(), sorted(host.folder.iterdir())) == before
    return done.stderr


def test_unusable_settings_and_keys_are_refused(hosts, authorities, tmp_path):
    (own, other), host = authorities, hosts.new()
    configure(host, [host], own, own)
    encrypted = tmp_path / "encrypted.key"
    openssl("pkey", "-in", own.key, "-aes256", "-passout", "pass:secret", "-out", encrypted)
    assert "without the CA's key" in refusal(host)
    assert "--ca-key must be given together" in refusal(host, "--ca-cert", own.certificate)
    for key, cause in ((tmp_path / "missing.key", "missing.key"), (other.key, "belongs to none"), (encrypted, "encrypted")):
        assert cause in refusal(host, "--ca-cert", own.certificate, "--ca-key", key).replace("encrypted.key", "")
    assert "was not issued by" in refusal(host, *ca_flags(other))
    assert "start the member first" in refusal(host, *ca_flags(own))
    file = host.folder / "member.yaml"
    file.write_text(file.read_text().partition("client-transport-security")[0].replace("https:", "http:"))
    assert "does not use TLS" in refusal(host, *ca_flags(own))


def test_the_file_from_before_the_adoption_is_refused_until_the_keys_are_moved_away(hosts, authorities):
    (own, _), host = authorities, hosts.new()
    configure(host, [host], own, own)
    host.start()("cert", "adopt", *ca_flags(own), "--yes")
    shutil.copy(host.folder / "member.yaml.before-cert-adopt", host.folder / "member.yaml")
    assert "pki-dir is not set" in host("restart", code=1).stderr
    host.pki.rename(host.folder / "pki.unused")
    host("restart")
    assert not host.pki.exists()
    host.kill()
    (host.folder / "pki.unused").rename(host.pki)
    assert host.spawn().wait(DEADLINE) == 1


def test_a_member_that_ignores_the_edited_file_is_reported(hosts, authorities, tmp_path):
    (own, _), host = authorities, hosts.new()
    configure(host, [host], own, own)
    folder, host.folder = host.folder, shutil.copytree(host.folder, tmp_path / "copy")
    host.start()
    host.folder = folder
    assert "does not accept joins" in host("cert", "adopt", *ca_flags(own), "--yes", code=1).stderr


def test_a_member_that_runs_etcd_or_is_down_is_named(hosts, authorities, reference):
    own, _ = authorities
    members = first, second = hosts.new(), hosts.new()
    for host in members:
        configure(host, members, own, own)
    with second.log.open("wb") as log:
        command = [reference.etcd, "--config-file", second.folder / "member.yaml"]
        second.process = subprocess.Popen(command, stdout=log, stderr=log, env=clean_environment())
    first.start()
    assert "node2 runs etcd or an older release" in refusal(first, *ca_flags(own))
    second.kill()
    assert "cannot connect to node2" in refusal(first, *ca_flags(own))
