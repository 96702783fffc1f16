"""`quorate debug`: what its archive contains, what it never contains, and that it works while daemons do not."""

import contextlib
import gzip
import io
import json
import os
import pathlib
import signal
import socket
import subprocess
import tarfile
import time

import pytest

from harness import releases
from harness.daemon import clean_environment, etcd, free_ports, poll, quorate
from harness.hosts import run

BINARY = quorate().command[0]
#: Every planted value and credential contains this, and none contains a word that the command looks for.
PLANTED = "Xq7planted"
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


class Archive:
    """Runs the command, and checks what holds for every archive."""

    def __init__(
        self, folder: pathlib.Path, *words: object, before: tuple[object, ...] = (), absent: tuple[str, ...] = ()
    ) -> None:
        command = [*map(str, before), BINARY, "debug", "-w", "json", *map(str, words)]
        done = subprocess.run(
            command, capture_output=True, text=True, timeout=200, cwd=folder, env=clean_environment(), check=False
        )
        assert done.returncode == 0, done
        summary = json.loads(done.stdout)
        path = folder / summary["path"]
        assert path.stat().st_mode & 0o777 == 0o600
        with tarfile.open(path, "r:gz") as tar:
            self.files = {each.name.partition("/")[2]: tar.extractfile(each).read().decode() for each in tar}
            listed = subprocess.run(["tar", "-tzf", path], capture_output=True, text=True, check=True)
            assert (listed.stdout.split(), listed.stderr) == (tar.getnames(), "")
        path.unlink()
        assert list(self.files) == summary["files"]
        self.missing = {each["name"]: each["reason"] for each in summary["not_collected"]}
        assert all(f"not collected: {name}: {reason}\n" in self["manifest.txt"] for name, reason in self.missing.items())
        for name, text in [*self.files.items(), ("output", done.stdout + done.stderr)]:
            leaks = [
                line for line in text.splitlines() if any(word in line for word in (PLANTED, "PRIVATE KEY", "\x1b", *absent))
            ]
            assert not leaks, name

    def __getitem__(self, name: str) -> str:
        assert name in self.files, self.missing
        return self.files[name]


def log_line(message: str, **fields: str) -> str:
    line = {"level": "info", "ts": "0", "caller": "A/B.swift:1", "msg": message} | fields
    return json.dumps(line, separators=(",", ":")) + "\n"


def stopped_proxy(folder: pathlib.Path, log: object) -> None:
    (folder / "proxy.yaml").write_text(f"data-dir: {folder}/proxy\nlog-outputs: [{log}]\n")


def key_lines(folder: pathlib.Path) -> tuple[str, ...]:
    texts = [path.read_text() for path in folder.glob("**/pki/*") if path.is_file()]
    lines = tuple(text.partition("PRIVATE KEY-----\n")[2].split()[0] for text in texts if "PRIVATE KEY" in text)
    assert lines
    return lines


def test_a_running_host_is_described_and_nothing_confidential_is(hosts, tmp_path):
    host, log = hosts.new(), tmp_path / "member.log"
    host.init()
    (token,) = [
        line.split()[1].strip('"') for line in (host.folder / "member.yaml").read_text().splitlines() if "cluster-token" in line
    ]
    host.configure(
        f"log-outputs: [stderr, {log}]\nlog-level: debug\nwarning-apply-duration: 1ns\nwarning-unary-request-duration: 1ns"
    )
    host.configure(f"# root's login is {PLANTED}1\nmisspelled: {PLANTED}2")
    host.configure(f"discovery-config:\n  client:\n    auth:\n      username: me:{PLANTED}3\n      password: {PLANTED}4")
    with (host.folder / "backup.yaml").open("a") as file:
        file.write(f"user: root:{PLANTED}5\npassword: {PLANTED}6\nauth-jwt-token: {PLANTED}7\nidentity: {PLANTED}8\n")
        file.write(f"encrypt-to: AGE-SECRET-KEY-1{PLANTED}9\nkeep-daily: 11\n")
    host.start()
    host.ctl("put", "a", PLANTED)
    host.ctl("put", "/registry/secrets/default/token", PLANTED)
    host.ctl("user", "add", f"root:{PLANTED}")
    host.ctl("auth", "enable")
    host.ctl("--user", f"root:{PLANTED}", "put", "b", PLANTED)
    host.ctl("--user", f"root:{PLANTED}wrong", "get", "b", code=None)
    invitation = host.invite()
    (host.folder / "member" / "name\x1b[2J").write_text(PLANTED)
    poll(lambda: token in log.read_text(), log.read_text)

    archive = Archive(tmp_path, "--dir", host.folder, absent=(token, invitation, "$2a$", *key_lines(host.folder)))
    version = run("version").stdout.partition("Quorate Version: ")[2].split()[0]
    assert archive["host.txt"].startswith(f"Quorate {version}\n") and os.uname().release in archive["host.txt"]
    assert archive["member/version.txt"] == f"Quorate {version}\n"
    assert archive["status.txt"].startswith("healthy   member")
    assert "\nlog-level: debug\n" in archive["member/settings.txt"]
    assert "\ninitial-cluster-token: (removed)\n" in archive["member/settings.txt"]
    assert "\nkeep-daily: 11\n" in archive["backup/settings.txt"]
    assert "\netcd_server_has_leader 1\n" in archive["member/metrics.txt"]
    assert json.loads(archive["member/health.txt"])["health"] == "true"
    assert [each["name"] for each in json.loads(archive["member/members.json"])] == [host.name]
    assert "/member/snap/db\n" in archive["member/files.txt"] and "name\\u001b[2J" in archive["member/files.txt"]
    assert "client-ca.pem: CN=" in archive["member/certificates.txt"]
    assert "ready to serve client requests" in archive["member/log-1.txt"]
    lines = [json.loads(line) for line in archive["member/log-1.txt"].splitlines()[1:]]
    (start,) = [line for line in lines if line["msg"] == "starting an etcd server"]
    assert start["initial-cluster-token"] == "(removed)" and start["config-file"].endswith("member.yaml")
    assert any("/registry/secrets/default/token" in line.get("request content", "") and "sending" in line for line in lines)
    assert "key names" in archive["manifest.txt"]
    assert not [name for name in archive.missing if name.startswith("member/")]


@pytest.mark.variation
def test_no_quorum_is_needed(hosts, tmp_path):
    first, *others = hosts.three()
    proxy = hosts.proxy(first)
    for host in others:
        host.kill()
    poll(lambda: "no leader" in first("status", code=None).stdout, first.log_text, 0.2)
    archive = Archive(tmp_path, "--dir", first.folder, absent=key_lines(first.folder))
    assert archive["status.txt"].startswith("UNHEALTHY member")
    assert "\netcd_server_has_leader 0\n" in archive["member/metrics.txt"]
    assert archive["member/health.txt"].startswith("# HTTP status 503\n")
    assert len(json.loads(archive["member/members.json"])) == 3
    archive = Archive(tmp_path, "--dir", proxy.folder, absent=key_lines(proxy.folder))
    assert first.endpoint in archive["proxy/endpoints.json"] and first.endpoint in archive["proxy/settings.txt"]


@pytest.mark.parametrize(("sent", "reason"), [(signal.SIGSTOP, "no response within"), (signal.SIGKILL, "connection refused")])
def test_a_daemon_that_hangs_or_is_stopped(hosts, tmp_path, sent, reason):
    host = hosts.first()
    host.process.send_signal(sent)
    os.waitid(os.P_PID, host.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
    archive = Archive(tmp_path, "--dir", host.folder)
    assert reason in archive.missing["member/pages"].lower() and reason in archive.missing["member/members.json"].lower()
    assert archive["status.txt"].startswith("no answer member")
    assert f"\nname: {host.name}\n" in archive["member/settings.txt"] and ".wal\n" in archive["member/files.txt"]


def test_invalid_settings_lose_only_themselves(hosts, tmp_path):
    host, log = hosts.new(), tmp_path / "member.log"
    host.init()
    host.configure(f"log-outputs: [stderr, {log}]")
    host.start()
    path = host.folder / "member.yaml"
    valid = path.read_text()
    for lines, cause in [
        (f"max-wals: {PLANTED}", "max-wals: invalid value (removed) for max-wals: parse error"),
        (f"zone: [{PLANTED}\nmax-wals: 9\nmax-snapshots: 9", "zone: did not find expected"),
        (f"\tmax-wals: {PLANTED}", "max-wals: found"),
        (f"{PLANTED}\nmax-wals: 9", "could not find expected"),
        (f"listen-metrics-urls: http://me:a {PLANTED}@localhost:1", "listen-metrics-urls: invalid value"),
        (f"log-format: {PLANTED}", "log-format: --log-format: unknown log format: (removed)"),
        (f"discovery-config: {{token: {PLANTED}}}\nmax-wals: -1\nmax-wals: -1", "token: both --discovery-token and"),
    ]:
        path.write_text(f"{valid}{lines}\n")
        archive = Archive(tmp_path, "--dir", host.folder)
        assert archive["status.txt"].startswith("healthy   member") and "ready to serve" in archive["member/log-1.txt"], lines
        assert "quorate_build_info" in archive["member/metrics.txt"] and host.name in archive["member/settings.txt"]
        assert f"{path}:{len(valid.splitlines()) + 1}: {cause}" in archive.missing["member/invalid settings"]

    path.write_text(valid.replace("listen-client-urls: ", "listen-client-urls: [") + "\n")
    assert Archive(tmp_path, "--dir", host.folder)["status.txt"].startswith("healthy   member")


def test_invalid_settings_of_the_other_daemons(tmp_path):
    (tmp_path / "proxy.yaml").write_text(f"data-dir: {tmp_path}/proxy\nendpoints: me:{PLANTED}@host\n")
    (tmp_path / "backup.yaml").write_text(f"to: {tmp_path}/backup\npasword: {PLANTED}\n{PLANTED}: 1\nkeep: {{daily: 11}}\n")
    archive = Archive(tmp_path, "--dir", tmp_path)
    assert "data-dir" in archive["proxy/settings.txt"] and "\nkeep-daily: 11\n" in archive["backup/settings.txt"]
    assert "proxy.yaml:2: endpoints: invalid value" in archive.missing["proxy/invalid settings"]
    notes = archive.missing["backup/invalid settings"]
    assert "backup.yaml:2: pasword: unknown setting" in notes and "backup.yaml:3: unknown setting" in notes


def test_only_secrets_are_removed_from_log_lines(tmp_path):
    harmless = [
        log_line("found peer from discovery service", error="Invalid argument", member="a"),
        log_line("the token is unknown", hint="--user and --password-file", key="/app/password", took="1s"),
        log_line("refused", url="https://a:1", user="me@example.com"),
    ]
    secret = [
        log_line("start", **{"initial-cluster-token": f'a", {PLANTED}', "last": "kept"}),
        log_line("used", **{"variable-name": "ETCD_DISCOVERY", "variable-value": f"https://a/{PLANTED}", "last": "kept"}),
        log_line("failed", error=f'{{"password": "a {PLANTED}"}}', last="kept"),
        log_line(f"token={PLANTED} --password {PLANTED} AGE-SECRET-KEY-1{PLANTED}", last="kept"),
        f'0\tinfo\tA/B.swift:1\tstart\t{{"initial-cluster-token": "a {PLANTED}", "last": "kept"}}\n',
    ]
    reload = log_line("failed", error=f'invalid value "{PLANTED}" for a: b: {PLANTED}')
    (tmp_path / "a.log").write_text("".join([*harmless, *secret, reload]))
    stopped_proxy(tmp_path, tmp_path / "a.log")
    text = Archive(tmp_path, "--dir", tmp_path)["proxy/log-1.txt"]
    assert "".join(harmless) in text and text.count('"kept"}') == len(secret)


def test_rotated_logs(tmp_path):
    names = ["a.log.10.gz", "a.log.2", "a-2026-01-01T00-00-00.000.log.gz", "a-2026-01-02T00-00-00.000.log", "a.log"]
    for name in [*names, "a-2.log", "a.log.11.xz"]:
        line = log_line(name, token=PLANTED).encode()
        (tmp_path / name).write_bytes(gzip.compress(line) if name.endswith(".gz") else line)
    (tmp_path / "a.log.12.gz").write_bytes(gzip.compress(log_line("cut").encode())[:-12])
    stopped_proxy(tmp_path, tmp_path / "a.log")
    archive = Archive(tmp_path, "--dir", tmp_path)
    assert [line.partition('"msg":"')[2].split('"')[0] for line in archive["proxy/log-1.txt"].splitlines()[1::2]] == names
    assert all(word in archive.missing["part of proxy/log-1.txt"] for word in ("a.log.11.xz", "damaged", "a.log.12.gz"))


def test_crash_text_is_kept_and_other_text_is_counted(tmp_path):
    crash = (
        "Swift/ContiguousArrayBuffer.swift:690: Fatal error: Index out of range\n"
        "*** Program crashed: Illegal instruction at 0x000055d0c1a2b3c4 ***\n"
        'Thread 0 "quorate" crashed:\n'
        "0      0x000055d0c1a2b3c4 Member.apply() + 20 in quorate\n"
        "free(): invalid pointer\n"
    )
    other = f"rax 0x0000000000000001 {PLANTED}\npanic: {PLANTED}\n2026-01-01 00:00:00 W | etcdserver: Fatal error: {PLANTED}\n"
    (tmp_path / "a.log").write_text(f"{log_line('last')}{crash}{other}Fatal error: found A with contents {PLANTED}\n")
    stopped_proxy(tmp_path, tmp_path / "a.log")
    archive = Archive(tmp_path, "--dir", tmp_path)
    assert crash in archive["proxy/log-1.txt"] and archive.missing["part of proxy/log-1.txt"].startswith("3 lines")


def test_logs_that_are_redirected_or_relative(tmp_path):
    folder = tmp_path / "host"
    folder.mkdir()
    for path in (tmp_path / "here.log", folder / "there.log"):
        path.write_text(log_line(f"in {path.name}", token=PLANTED))
    stopped_proxy(folder, "here.log, nowhere.log, there.log")
    archive = Archive(tmp_path, "--dir", folder)
    assert "in here.log" in archive["proxy/log-1.txt"] and "in there.log" in archive["proxy/log-3.txt"]
    assert "--log FILE" in archive.missing["proxy/log-2.txt"]
    stopped_proxy(folder, "stdout")
    assert "--log FILE" in Archive(tmp_path, "--dir", folder).missing["proxy/log"]
    archive = Archive(tmp_path, "--dir", folder, "--log", "here.log", "--log", folder / "there.log")
    assert "in here.log" in archive["log-1.txt"] and "in there.log" in archive["log-2.txt"] and "proxy/log" not in archive.missing


def test_keys_and_credentials_in_the_wrong_setting(tmp_path):
    pem = f"-----BEGIN PRIVATE KEY-----\n{PLANTED}\n-----END PRIVATE KEY-----\n"
    url = f"https://127.0.0.1:{free_ports(1)[0]}"
    member = {"listen-client-urls": url, "advertise-client-urls": url, "listen-peer-urls": f"http://127.0.0.1:{free_ports(1)[0]}"}
    member["client-transport-security"] = {"cert-file": pem, "key-file": PLANTED, "trusted-ca-file": pem}
    (tmp_path / "member.yaml").write_text(json.dumps(member))
    (tmp_path / "backup.yaml").write_text(json.dumps({"to": f"https://id:{PLANTED}/x@bucket", "endpoints": f"me:{PLANTED}@host"}))
    archive = Archive(tmp_path, "--dir", tmp_path)
    assert "\nkey-file: (removed)\n" in archive["member/settings.txt"] and "\nto: (removed)\n" in archive["backup/settings.txt"]


@pytest.mark.parametrize("layout", ["json", "console"])
def test_logs_of_etcd_are_left_out(daemons, reference, tmp_path, layout):
    log = tmp_path / "shared.log"
    member = daemons(etcd(reference), "m", flags=["--log-outputs", str(log), "--log-level", "debug"]).start()
    member.client.put(PLANTED.encode(), PLANTED.encode())
    poll(lambda: PLANTED in log.read_text(), "etcd logs the request")
    settings = {"listen-client-urls": member.client_url, "advertise-client-urls": member.client_url, "log-outputs": [str(log)]}
    (tmp_path / "member.yaml").write_text(json.dumps(settings | {"listen-peer-urls": member.peer_url}))
    archive = Archive(tmp_path, "--dir", tmp_path)
    assert archive["member/version.txt"] == f"etcd {reference.version}\n"
    assert "etcd's logs can contain values" in archive.missing["member/log-1.txt"]
    assert member.peer_url in archive["member/members.json"]

    member.flags += ["--log-format", layout, "--initial-cluster-token", PLANTED]
    member.become(quorate()).start().stop()
    archive = Archive(tmp_path, "--dir", tmp_path)
    assert "are omitted" in archive.missing["part of member/log-1.txt"] and "quorate-version" in archive["member/log-1.txt"]


def test_only_the_end_of_a_long_log_is_read(tmp_path):
    log, pipe = tmp_path / "long.log", tmp_path / "pipe"
    with log.open("wb") as file:
        file.seek(1 << 32)
        file.write(b'\n{"level":"info","ts":"0","caller":"A/B.swift:1","msg":"the last line"}\n')
    (tmp_path / "long.log.1").write_text(log_line("older"))
    os.mkfifo(pipe)
    stopped_proxy(tmp_path, f"{log}, {pipe}")
    archive = Archive(tmp_path, "--dir", tmp_path)
    assert "long.log.1" in archive.missing["part of proxy/log-1.txt"]
    assert "the last line" in archive["proxy/log-1.txt"] and "not a regular file" in archive.missing["proxy/log-2.txt"]


def test_daemons_at_urls(daemons, tmp_path):
    old = daemons(etcd(releases.newest("3.4")), "old").start()
    member = daemons(quorate(), "m").start()
    archive = Archive(tmp_path, member.client_url, old.client_url)
    assert "quorate_build_info" in archive["url-1/metrics.txt"] and "--dir" in archive.missing["url-1/settings.txt"]
    assert "the member is etcd 3.4" in archive.missing["url-2/readyz.txt"]


def test_a_proxy_at_a_url_whose_member_hangs(daemons, proxies, tmp_path):
    member = daemons(quorate(), "m").start()
    proxy = proxies([member.endpoint], mode="http").start()
    member.process.send_signal(signal.SIGSTOP)
    archive = Archive(tmp_path, proxy.url)
    assert "quorate_proxy_client_connections" in archive["url-1/metrics.txt"]
    assert member.endpoint in archive["url-1/endpoints.json"] and "of 1 endpoints serving" in archive["status.txt"]


@pytest.mark.variation
def test_many_urls_that_hang(tmp_path):
    with contextlib.ExitStack() as stack:
        ports = [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(16)]
        urls = [f"http://127.0.0.1:{port}" for port in ports]
        archive = Archive(tmp_path, *urls)
    assert [line.split()[:3] for line in archive["status.txt"].splitlines()] == [["no", "answer", url] for url in urls]


@pytest.mark.variation(but="False")
@needs_root
@pytest.mark.parametrize("hangs", [False, True])
def test_a_packaged_host(daemons, tmp_path, hangs):
    """/etc, systemctl and journalctl are the test's own. A pipe without a writer stands for a disk that hangs."""
    member = daemons(quorate(), "m", environment={"ETCD_INITIAL_CLUSTER_TOKEN": PLANTED}).start()
    poll(lambda: "ready to serve client requests" in member.log_text(), member.log_tail)
    etc, pipe = tmp_path / "etc", tmp_path / "pipe"
    (etc / "default").mkdir(parents=True)
    (etc / "quorate").mkdir()
    os.mkfifo(pipe)
    (etc / "quorate/backup.yaml").write_text(f"to: s3://bucket\nspool-dir: {tmp_path}/spool\ncacert: {pipe if hangs else ''}\n")
    (etc / "default/quorate-member").write_text(
        f'# {PLANTED}\nDAEMON_ARGS="{" ".join(member.arguments()[2:])} --discovery-password {PLANTED}1 {PLANTED}6 --nme a"\n'
        f"ETCD_INITIAL_CLUSTER_TOKEN={PLANTED}2\nAWS_SECRET_ACCESS_KEY={PLANTED}3\n{PLANTED}4==\nETCD_MAX_WALS=9\n"
        f"ETCD_MAX_SNAPSHOTS={PLANTED}7\n"
    )
    journal = [
        f"unexpected {PLANTED}1",
        f'"{PLANTED}6" is not a valid flag',
        f"starting initial-cluster-token={PLANTED}8 quota-backend-bytes=1",
        f'invalid value "{PLANTED}5" for --max-wals',
        f"dial https://me:{PLANTED}token@host failed",
    ]
    (tmp_path / "journal").write_text(member.log_text() + "\n".join(journal))
    programs = {
        "systemctl": f'[ "$2" = --property ] || echo Environment={PLANTED}; echo "ActiveState=active"',
        "journalctl": f"exec cat {pipe}" if hangs else f"cat {tmp_path}/journal",
    }
    for name, script in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    mount = f'mount --bind {etc} /etc && PATH={tmp_path}:$PATH exec "$@"'
    archive = Archive(tmp_path, before=("unshare", "--mount", "sh", "-c", mount, "sh"))
    assert "\nmax-wals: 9\n" in archive["member/settings.txt"] and "\nto: s3://bucket\n" in archive["backup/settings.txt"]
    assert archive["member/unit.txt"] == "ActiveState=active\n" and "quorate_build_info" in archive["member/metrics.txt"]
    notes = archive.missing["member/invalid settings"]
    assert "quorate-member:2: nme: flag provided but not defined" in notes and "quorate-member:7: ETCD_MAX_SNAPSHOTS: " in notes
    if hangs:
        assert "finish" in archive.missing["member/journal.txt"]
        assert archive.missing["backup/certificates.txt"] == "not finished within 30 seconds"
    else:
        assert "ready to serve client requests" in archive["member/journal.txt"]
        assert "initial-cluster-token=(removed) quota-backend-bytes=1" in archive["member/journal.txt"]
        assert "dial https://(removed)@host failed" in archive["member/journal.txt"]


def test_the_archive_is_new_and_complete_or_absent(tmp_path):
    url, path = f"unix:{tmp_path}/nobody", tmp_path / "report.tar.gz"
    limited = ["prlimit", "--fsize=100", BINARY, "debug", url, "--output", path]
    done = subprocess.run(limited, capture_output=True, text=True, timeout=200, check=False)
    assert done.returncode == 1 and "File too large" in done.stderr and not path.exists()
    assert f"Wrote {path} " in run("debug", url, "--output", path).stdout
    before = path.read_bytes()
    assert "File exists" in run("debug", url, "--output", path, code=1).stderr and path.read_bytes() == before


def test_a_default_name_that_is_taken(tmp_path):
    now = int(time.time())
    taken = [tmp_path / time.strftime("quorate-debug-%Y%m%dT%H%M%SZ.tar.gz", time.gmtime(now + each)) for each in range(3600)]
    for path in taken:
        path.touch()
    assert "host.txt" in Archive(tmp_path, f"unix:{tmp_path}/nobody").files
    assert not any(path.stat().st_size for path in taken)


def test_standard_output(tmp_path):
    command = [BINARY, "debug", f"unix:{tmp_path}/nobody", "--output", "-"]
    done = subprocess.run(command, capture_output=True, timeout=200, cwd=tmp_path, check=True)
    assert b"Wrote the archive" in done.stderr and not list(tmp_path.iterdir())
    with tarfile.open(fileobj=io.BytesIO(gzip.decompress(done.stdout))) as tar:
        assert any(name.endswith("/manifest.txt") for name in tar.getnames())
    outer, inner = os.openpty()
    with open(outer, "rb"), open(inner, "wb") as terminal:
        done = subprocess.run(command, stdout=terminal, stderr=subprocess.PIPE, timeout=200, cwd=tmp_path, check=False)
    assert done.returncode == 2 and b"is a terminal" in done.stderr


@pytest.mark.parametrize(
    ("words", "reason"),
    [
        ("--dir .", "has no member.yaml"),
        ("--dir . unix:nobody", "--dir cannot be used with URLs"),
        ("--dir . --cacert ca.pem", "TLS flags require a URL"),
        ("--dir a --dir b", "--dir may be given only once"),
        ("unix:nobody -w table", "expected text or json"),
        ("unix:nobody " * 17, "at most 16 URLs"),
        # The second word is invalid too, so that no name is ever looked up.
        ("out.tgz ftp://a", "use --output"),
        ("unixs:nobody --cert no.pem --key no.key", "no.pem: no such file"),
        ("unixs:nobody --cert no.pem", "must both be present"),
        ("unixs:nobody --cacert no.pem", "no.pem: no such file"),
        ("unix:nobody --log no.log", "no.log: No such file"),
        ("unix:nobody" + " --log a" * 5, "at most 4 times"),
    ],
)
def test_invalid_arguments(tmp_path, monkeypatch, words, reason):
    monkeypatch.chdir(tmp_path)
    assert reason in run("debug", *words.split(), code=2).stderr
    assert not list(tmp_path.iterdir())
