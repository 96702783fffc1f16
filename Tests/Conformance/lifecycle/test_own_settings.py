"""The commands and the operator share the configuration files."""

import json
import re
import shutil

import pytest

from harness import releases
from harness.daemon import poll
from harness.timing import DEADLINE

QUOTA = 8 << 30


def prepared(hosts, text, role="member"):
    host = hosts.new()
    host.folder.mkdir()
    (host.folder / f"{role}.yaml").write_text(text)
    return host


def edit(host, pattern, replacement, role="member"):
    file = host.folder / f"{role}.yaml"
    text, count = re.subn(pattern, replacement, file.read_text())
    assert count
    file.write_text(text)


def quota(host):
    return int(json.loads(host.ctl("endpoint", "status", "-w", "json").stdout)[0]["Status"]["dbSizeQuota"])


def pending(host):
    return re.findall(r"not in effect until a (\w+): ([\w -]+)", host("status", code=None).stdout)


@pytest.mark.parametrize(
    ("pattern", "replacement", "reason"),
    [
        (r"pki-dir.*", "", "pki-dir is not set"),
        (r"(pki-dir.*)", r"\1-other", "pki-other"),
        (r"pki/server.pem", "server.pem", "never be renewed"),
        (r"(?s).*(data-dir[^\n]*).*(listen-client-urls[^\n]*\n[^\n]*).*", r"\1\n\2\n", "pki-dir is not set"),
    ],
    ids=["missing", "elsewhere", "copied-certificate", "plaintext"],
)
def test_a_member_refuses_to_stop_managing_its_certificates(hosts, pattern, replacement, reason):
    host = hosts.first()
    shutil.copy(host.pki / "server.pem", host.folder)
    edit(host, pattern, replacement)
    if "cert-file" not in (host.folder / "member.yaml").read_text():
        edit(host, "https", "http")
        host.configure(f"listen-peer-urls: http://{host.address}:{host.peer_port}")
    assert reason in host("restart", code=1).stderr
    assert reason in host("status", code=None).stdout
    host.ctl("put", "k", "v")
    host.kill()
    assert host.spawn().wait(DEADLINE) == 1
    assert reason in host.log_text()


def test_another_pki_dir_must_have_the_certificates_and_the_revoked_names(hosts):
    host, other = hosts.first(), hosts.new()
    other.init()
    shutil.copytree(other.pki, host.folder / "moved")
    edit(host, r"(pki-dir.*)/pki", r"\1/moved")
    assert "are managed in" in host("restart", code=1).stderr
    edit(host, "/moved", "/pki")
    for file in [*host.pki.glob("*.pem"), *host.pki.glob("*.key")]:
        shutil.copy(file, host.folder / "moved")
    host("cert", "revoke", "app", "--yes")
    edit(host, re.escape(str(host.pki)), f"{host.folder}/moved")
    assert "are managed in" in host("restart", code=1).stderr
    shutil.copy(host.pki / "revoked.json", host.folder / "moved")
    host("restart")


def test_a_repeated_init_keeps_edits_and_warns_of_mistakes(hosts):
    host = prepared(hosts, "keep-log: 1h\n", "backup")
    assert "backup.yaml names no cluster" in host.init().stderr
    host.configure(f"quota-backend-bytes: {QUOTA}\nmax-txn-op: 5")
    assert "did you mean max-txn-ops" in host.init().stderr
    assert quota(host.start()) == QUOTA


def test_certificates_are_renewed_however_the_file_names_them(hosts):
    host = hosts.new()
    host.init("--certificate-lifetime", "15s")
    edit(host, r"(pki-dir.*)", r"\1/")
    edit(host, r"  client-(cert|key)-file.*\n", "")
    issued = {file: file.read_text() for file in (host.pki / f"{use}.pem" for use in ("server", "peer", "admin"))}
    host.start()
    poll(lambda: all(file.read_text() != text for file, text in issued.items()), host.log_text)


def test_the_template_of_the_manual_is_complete(hosts):
    host = hosts.first()
    host("cert", "revoke", "app", "--yes")
    text = (releases.ROOT / "docs/configuration.md").read_text().partition("```yaml\n")[2].partition("```")[0]
    for sample, own in {
        "/var/lib/quorate": host.folder,
        ",https://127.0.0.1:2379": "",
        "10.0.8.1:2379": host.endpoint,
        "10.0.8.1:2380": f"{host.address}:{host.peer_port}",
        "systemd/journal": "default",
    }.items():
        text = text.replace(sample, str(own))
    (host.folder / "member.yaml").write_text(text)
    ((_, names),) = pending(host)
    assert set(names.split()) - {"heartbeat-interval", "election-timeout"} == {"quota-backend-bytes", "auto-promote"}
    host("restart")
    assert "WARNING" not in host("status").stdout
    host.configure("client-cert-optional: true")
    assert "revoked clients can use it" in host("status").stdout


def test_init_and_join_keep_the_settings_of_the_host(hosts, tmp_path):
    first = prepared(hosts, f"# Ours.\nquota-backend-bytes: {QUOTA}\nmax-txn-ops: 200\nmax-learners: 1\n")
    own = {"max-txn-ops": 300, "data-dir": f"{tmp_path}/ssd", "wal-dir": f"{tmp_path}/wal", "zone": "b"}
    second = prepared(hosts, json.dumps(own))
    first.init()
    text = (first.folder / "member.yaml").read_text()
    assert "# Ours." in text and re.findall("max-learners.*", text) == ["max-learners: 1"]
    assert "differ from the cluster's: max-txn-ops\n" in second.join(first.start().invite()).stderr
    assert quota(first) == quota(second.start()) == QUOTA
    assert (tmp_path / "ssd/member").is_dir() and list((tmp_path / "wal").glob("*.wal"))
    second("leave")
    assert "were not copied: max-txn-ops\n" in second.join(first.invite()).stderr
    assert "settings differ" not in second.start()("status", code=None).stdout
    assert (tmp_path / "ssd/member").is_dir() and not (second.folder / "member").exists()


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("force-new-cluster: true", "force-new-cluster"),
        ("proxy: on", "instead of a member"),
        ("data-dir: /nonexistent/ssd", "mount its disk"),
        ("client-crl-file: /nonexistent/crl", "/nonexistent/crl"),
        ("listen-metrics-urls: http://192.0.2.1:2381", "192.0.2.1"),
        ("listen-client-http-urls: http://127.0.0.1:1", "without a certificate"),
        ("peer-transport-security: {allowed-cn: [other]}", "allowed-cn"),
        ("heartbeat-interval: 900", "election-timeout"),
        ("max-txn-ops: many", "member.yaml:1"),
    ],
)
def test_a_conflict_is_refused_and_changes_nothing(hosts, text, reason):
    host = prepared(hosts, text)
    assert reason in host.init(code=1).stderr
    assert {file.name: file.read_text() for file in host.folder.iterdir()} == {"member.yaml": text}


def test_backups_carry_the_settings_but_no_key(hosts, tmp_path):
    key = tmp_path / "signing.key"
    key.write_text("a-secret-that-signs-tokens")
    text = f"quota-backend-bytes: {QUOTA}\nauto-replace: false\nlimits: {{prefixes: {{k: {{keys: 1}}}}}}\n"
    old = prepared(hosts, text + f"auth-token: jwt,sign-method=HS256,priv-key={key}\nunsafe-no-fsync: true\n")
    old.init()
    old.start().ctl("put", "k", "v")
    old.backup("create")
    old.kill()
    (record,) = old.folder.glob("backup/*/record-*.json")
    assert key.read_text() not in record.read_text()
    key.unlink()
    (tmp_path / "wal/lost+found").mkdir(parents=True)
    new, small = prepared(hosts, f"wal-dir: {tmp_path}/wal\n"), prepared(hosts, "quota-backend-bytes: 1\n")
    assert (
        "auth-token is set in the cluster, but was not copied" in new.init("--from", old.folder / "backup", "--successor").stderr
    )
    text = (new.folder / "member.yaml").read_text()
    assert "auto-replace: false" in text and "limits:" in text and "unsafe" not in text
    assert (quota(new.start()), new.value()) == (QUOTA, "v")
    assert "raise quota-backend-bytes" in small.init("--from", old.folder / "backup", "--copy").stderr


def test_status_names_what_the_member_has_not_applied(hosts):
    host = hosts.first()
    assert pending(host) == []
    host.configure(f"quota-backend-bytes: {QUOTA}\naudit-log: stdout\ninitial-cluster-state: existing")
    assert pending(host) == [("reload", "audit-log"), ("restart", "quota-backend-bytes")]
    host.reload()
    assert pending(host) == [("restart", "quota-backend-bytes")]
    host("restart")
    assert pending(host) == []
    edit(host, r"(listen-client-urls.*:)\d+", r"\g<1>1")
    assert pending(host) == [("restart", "listen-client-urls")]


def test_a_proxy_keeps_its_settings_and_reports_changes(hosts):
    first, worker = hosts.first(), prepared(hosts, "namespace: /app/\nendpoints-file: /old\n", "proxy")
    worker.join(first.invite("proxy"))
    worker.start("proxy")
    assert pending(worker) == []
    edit(worker, "namespace: /app/", "log-level: debug", "proxy")
    edit(worker, r"(data-dir.*)", r"\1-moved", "proxy")
    assert pending(worker) == [("reload", "log-level"), ("restart", "data-dir namespace")]
    worker.reload()
    assert pending(worker) == [("restart", "data-dir namespace")]


def test_status_names_what_the_backup_service_has_not_applied(hosts, tmp_path):
    host = hosts.first()
    host.configure_backups(to=tmp_path / "first")
    with host.backing_up():
        poll(lambda: "newest full backup" in host("status", code=None).stdout, host.log_text)
        host.configure_backups(keep_log="168h", log_interval="10s")
        assert pending(host) == []
        host.configure_backups(to=tmp_path / "second", keep_daily=1, password="sesame")
        assert pending(host) == [("restart", "to keep-daily password")]
        host.configure_backups(misspelled=1)
        assert "cannot read its changed configuration" in host("status", code=None).stdout
