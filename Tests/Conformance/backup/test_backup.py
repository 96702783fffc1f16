"""Backups of etcd and of Quorate come back as they were at any revision."""

import json
import random
import re
import shutil
import signal
import subprocess

import pytest

from harness.backup import Backup, age_key, metric, page, quiet_second
from harness.client import message
from harness.daemon import etcd, free_ports, poll, quorate
from harness.timing import DEADLINE


def busy(backup, count, seed):
    """Changes of all kinds; some of several keys at one revision."""
    choose = random.Random(seed)
    lease = backup.ctl("lease", "grant", "600").split()[1]
    for number in range(count):
        keys = choose.sample(range(30), choose.randrange(1, 6))
        lines = [f"put k{key:02} {number}" + (f" --lease={lease}" if key % 7 == 0 else "") if key % 5 else f"del k{key:02}" for key in keys]
        backup.ctl("txn", typed="\n" + "\n".join([*lines, f"put n {number}"]) + "\n\n\n")


def state(backup, *words):
    found = json.loads(backup.ctl("get", "", "--prefix", "-w", "json", *words))
    return found.get("kvs", []), found["header"]["revision"]


@pytest.mark.variation(but="quorate")
@pytest.mark.parametrize("kind", ["etcd", "quorate"])
def test_any_revision_comes_back(daemons, tmp_path, reference, kind):
    member = daemons(etcd(reference) if kind == "etcd" else quorate(), "m").start()
    backup = Backup(member, tmp_path)
    busy(backup, 10, 1)
    service = backup.serve()
    try:
        poll(lambda: "revision" in backup.listed(), "the first full backup")
        busy(backup, 25, 2)
        newest = state(backup)[1]
        poll(lambda: f"up to {newest}" in backup("list"), "all changes")
    finally:
        service.send_signal(signal.SIGTERM)
        service.wait(DEADLINE)
    first = int(re.search(r"revision (\d+)", backup("list"))[1])
    for revision in sorted({first, newest, *random.Random(3).sample(range(first, newest), 3)}):
        output = tmp_path / f"{revision}.db"
        assert f"revision {revision}" in backup("restore", "--revision", revision, "--output", output)
        hashed = subprocess.run(backup.words("utl", "hashkv", output), capture_output=True, text=True, check=True).stdout.split(", ")
        told = json.loads(backup.ctl("endpoint", "hashkv", "--rev", revision, "-w", "json"))[0]["HashKV"]
        assert int(hashed[0]) == told["hash"], revision
    # Real etcdutl takes it, and a member goes on with it at a higher revision.
    subprocess.run([str(reference.etcdutl), "snapshot", "status", str(output)], check=True, capture_output=True)
    before, _ = state(backup)
    backup("restore", "--data-dir", tmp_path / "restored")
    again = daemons(etcd(reference) if kind == "etcd" else quorate(), "again", data_dir=tmp_path / "restored")
    again.peer_port = 2380
    again.start()
    after, revision = state(Backup(again, tmp_path))
    assert [(pair["key"], pair["value"]) for pair in after] == [(pair["key"], pair["value"]) for pair in before]
    assert revision > 1_000_000_000


@pytest.mark.variation
@pytest.mark.parametrize("kind", ["etcd", "quorate"])
def test_a_busy_cluster_comes_back_compacted_as_it_was(daemons, tmp_path, reference, kind):
    """With the hash that the cluster told, and no larger, though it wrote its data anew many times."""
    member = daemons(etcd(reference) if kind == "etcd" else quorate(), "m").start()
    client, backup, choose = member.client, Backup(member, tmp_path), random.Random(5)
    client.put(b"k", b"first")
    service = backup.serve()
    told, compact = {}, 0
    try:
        poll(lambda: "revision" in backup.listed(), "the first full backup")
        first = client.revision()
        for _ in range(15):
            for _ in range(choose.randrange(20, 80)):
                key = b"k%d" % choose.randrange(20)
                client.delete(key) if choose.random() < 0.2 else client.put(key, choose.randbytes(4_000))
            newest = client.revision()
            for revision in range(max(told, default=first) + 1, newest + 1):
                told[revision] = (client.hash_kv(revision)[0], compact)
            poll(lambda: [*tmp_path.rglob(f"changes-*{newest}")], "all changes are stored")
            compact = choose.randrange(compact + 1, newest + 1)
            client.compact(compact)
    finally:
        service.send_signal(signal.SIGTERM)
        service.wait(DEADLINE)
    for revision in [newest, *choose.sample(sorted(told), 20)]:
        output = tmp_path / f"{revision}.db"
        backup("restore", "--revision", revision, "--output", output)
        found = json.loads(subprocess.run(backup.words("utl", "hashkv", output, "-w", "json"), capture_output=True, text=True, check=True).stdout)
        assert found["hashRevision"] == revision and (found["hash"], max(found["compactRevision"], 0)) == told[revision], revision
        # The member's file may never have held all of these rows at once.
        rows = revision - told[revision][1] + 20
        assert output.stat().st_size <= max(client.status()["db_size"] + 32, rows * 5_000)


def test_a_moment_is_found(daemons, tmp_path):
    backup = Backup(daemons(quorate(), "m").start(), tmp_path)
    service = backup.serve()
    try:
        poll(lambda: "revision" in backup.listed(), "the first full backup")
        moments = []
        for value in range(3):
            backup.ctl("put", "k", value)
            poll(lambda: f"up to {value + 2}" in backup("list"), "the change")
            moments.append(quiet_second())
    finally:
        service.kill()
        service.wait()
    for value, moment in enumerate(moments[:2]):
        backup("restore", "--at", moment, "--output", tmp_path / f"at{value}.db")
        shown = subprocess.run(backup.words("ctl", "diff", tmp_path / f"at{value}.db", f"@{value + 2}"), capture_output=True, text=True, env=backup.environment)
        assert shown.returncode == 0, shown
    assert "is newer than" in backup("restore", "--at", "2001-01-01T00:00Z", "--output", tmp_path / "x", code=1)


def test_damage_and_bad_input_are_named(daemons, tmp_path):
    backup = Backup(daemons(quorate(), "m").start(), tmp_path)
    assert "there are no backups" in backup("verify", code=1)
    backup.ctl("put", "k", "v")
    name = backup("create", "--name", "before-upgrade").split()[0]
    assert "before-upgrade" in backup("list") and "is intact" in backup("verify", "before-upgrade")
    (file,) = (tmp_path / "backups").rglob("*.zst")
    bytes_ = bytearray(file.read_bytes())
    bytes_[len(bytes_) // 2] ^= 1
    file.write_bytes(bytes_)
    assert name in backup("verify", code=1)
    (tmp_path / "there").write_text("")
    assert "already exists" in backup("restore", "--output", tmp_path / "there", code=1)
    assert "twenty" in backup("prune", "--keep-daily", "twenty", code=128)
    assert "minute" in backup("list", "--schedule", "daily", code=128)
    assert backup("prune", "--dry-run") == ""


def test_what_zstd_unpacks_etcdutl_restores(daemons, tmp_path, reference):
    """Without Quorate: the files outlive it."""
    backup = Backup(daemons(etcd(reference), "m").start(), tmp_path)
    backup.ctl("put", "k", "v")
    backup("create")
    (file,) = (tmp_path / "backups").rglob("*.zst")
    if subprocess.run(["sh", "-c", "command -v zstd"], capture_output=True).returncode:
        pytest.skip("zstd is not installed")
    subprocess.run(["zstd", "-q", "-d", str(file), "-o", str(tmp_path / "plain.db")], check=True)
    subprocess.run([str(reference.etcdutl), "snapshot", "restore", str(tmp_path / "plain.db"), "--data-dir", str(tmp_path / "r")], check=True, capture_output=True)


def test_the_service_tells_how_it_does(daemons, tmp_path):
    (port,) = free_ports(1)
    backup = Backup(daemons(quorate(), "m").start(), tmp_path)
    backup.ctl("put", "k", "v")
    service = backup.serve(f"--listen-metrics-urls=http://127.0.0.1:{port}")
    try:
        poll(lambda: "newest full backup" in page(port, "/health"), "the first full backup")
        poll(lambda: metric(port, "quorate_backup_stored_revision") == 2, "changes are stored")
        backup.ctl("put", "k", "w")
        poll(lambda: metric(port, "quorate_backup_stored_revision") == 3, "one more")
        poll(lambda: metric(port, "quorate_backup_last_success_age_seconds") < 60 > metric(port, "quorate_backup_last_rehearsal_age_seconds"), "the backup and its test restore are exported")
        poll(lambda: metric(port, "quorate_backup_last_verification_age_seconds") < 60, "the verification is exported")
        socket = f"unix:{tmp_path}/backups/backup.sock"
        shown = subprocess.run(backup.words("status", socket), capture_output=True, text=True, env=backup.environment)
        assert shown.returncode == 0 and "changes up to revision 3" in shown.stdout, shown
        # New users are in full backups only; the next one is due in an hour, and the old one still counts.
        backup.ctl("user", "add", "alice", "--no-password")
        assert metric(port, "quorate_backup_failed") == 0
    finally:
        service.send_signal(signal.SIGTERM)
        service.wait(DEADLINE)


def test_one_host_works_and_the_other_stands_by(daemons, tmp_path):
    backup = Backup(daemons(quorate(), "m").start(), tmp_path)
    ports = free_ports(2)
    services = []
    try:
        # Two processes of one host would take themselves for one: each has a name of its own.
        for number, port in enumerate(ports):
            words = ["unshare", "--uts", "sh", "-c", f'hostname host{number}; exec "$@"', "sh", *backup.words("backup", "run")]
            words += [f"--to=file://{tmp_path}/backups", "--log-interval=200ms", "--shared", f"--listen-metrics-urls=http://127.0.0.1:{port}"]
            services.append(subprocess.Popen(words, env=backup.environment))
            poll(lambda port=port: page(port, "/health"), "its pages")
            poll(lambda port=port: "newest" in page(port, "/health") or "another" in page(port, "/health"), "it works or stands by", seconds=170)
        poll(lambda: [metric(port, "quorate_backup_stands_by") for port in ports] == [0, 1], "the second service stands by")
    finally:
        for service in services:
            service.kill()
            service.wait()


def test_one_application_comes_back(daemons, tmp_path):
    """Into the running cluster, without touching the others."""
    backup = Backup(daemons(quorate(), "m").start(), tmp_path)
    for key in ["/app/a", "/app/b", "/app/c", "/other"]:
        backup.ctl("put", key, "old")
    lease = backup.ctl("lease", "grant", "600").split()[1]
    backup.ctl("put", "/app/leased", "old", f"--lease={lease}")
    backup("create", "--name", "good")
    backup.ctl("put", "/app/a", "new")
    backup.ctl("del", "/app/b")
    backup.ctl("put", "/app/d", "new")
    backup.ctl("put", "/other", "new")
    backup.ctl("lease", "revoke", lease)
    restore = ["restore", "good", "--into-cluster", "--prefix", "/app/"]
    before = state(backup)
    assert "1 added, 1 changed, 1 deleted (dry run)" in backup(*restore, "--dry-run") and state(backup) == before
    assert "1 skipped: attached to a lease" in backup(*restore)
    assert backup.ctl("get", "", "--prefix").split() == ["/app/a", "old", "/app/b", "old", "/app/c", "old", "/other", "new"]
    backup(*restore, "--with-leased")
    assert "/app/leased" in backup.ctl("get", "/app/", "--prefix")
    assert "--prefix is required" in backup("restore", "good", "--into-cluster", code=128)


def test_a_backup_is_rehearsed(daemons, tmp_path):
    backup = Backup(daemons(quorate(), "m").start(), tmp_path)
    backup.ctl("put", "k", "v")
    backup("create")
    assert "test restore succeeded" in backup("verify", "--rehearse")
    assert not [*tmp_path.rglob("*.part")]


@pytest.mark.skipif(not shutil.which("age") or not shutil.which("zstd"), reason="age or zstd is not installed")
def test_hosts_cannot_read_what_they_encrypted(daemons, tmp_path, reference):
    backup = Backup(daemons(quorate(), "m").start(), tmp_path)
    key = tmp_path / "backup.key"
    subprocess.run(["age-keygen", "-o", key], check=True, capture_output=True)
    recipient = subprocess.run(["age-keygen", "-y", key], check=True, capture_output=True, text=True).stdout.strip()
    backup.ctl("put", "secret", "GOODGOODGOOD")
    service = backup.serve(f"--encrypt-to={recipient}")
    try:
        poll(lambda: "revision 2" in backup.listed(), "the first full backup")
        backup.ctl("put", "secret", "BETTERBETTER")
        poll(lambda: "up to 3" in backup("list"), "the change")
    finally:
        service.send_signal(signal.SIGTERM)
        service.wait(DEADLINE)
    for file in (tmp_path / "backups").rglob("*-*"):
        assert file.is_dir() or b"secret" not in file.read_bytes()
    assert "--identity FILE to decrypt" in backup("verify")
    assert "encrypted" in backup("restore", "--output", tmp_path / "x.db", code=1)
    backup("restore", "--identity", key, "--output", tmp_path / "all.db")
    assert b"BETTERBETTER" in (tmp_path / "all.db").read_bytes()
    # Without Quorate: the files outlive it.
    (file,) = (tmp_path / "backups").rglob("*.age")
    subprocess.run(f"age -d -i {key} {file} | zstd -qd > {tmp_path}/plain.db", shell=True, check=True)
    subprocess.run([str(reference.etcdutl), "snapshot", "restore", str(tmp_path / "plain.db"), "--data-dir", str(tmp_path / "r")], check=True, capture_output=True)


def test_a_host_that_cannot_continue_encrypted_changes_says_so(daemons, tmp_path):
    backup = Backup(daemons(quorate(), "m").start(), tmp_path)
    settings = ["--shared", f"--encrypt-to={age_key(tmp_path / 'key')}"]
    with backup.serving(*settings):
        poll(lambda: "revision 1" in backup.listed(), "the first full backup")
        backup.ctl("put", "k", "v")
        poll(lambda: "up to 2" in backup.listed(), "the change")
    assert "only if you give its ID" not in backup.attempt("create", *settings).stderr
    # With a bucket, only the active host has this file.
    (mark,) = (tmp_path / "backups").rglob(".mark")
    mark.unlink()
    done = backup.attempt("create", *settings)
    assert done.returncode == 0 and "only if you give its ID" in done.stderr


def test_what_restore_takes(daemons, tmp_path):
    member = daemons(quorate(), "m").start()
    backup = Backup(member, tmp_path)
    with backup.serving():
        backup.wait("up to")
        backup.write(member, b"a", 2)
        backup("create", "--name", "n")
        backup.write(member, b"b", 3)
    assert "would hold revision 6 of 2" in backup("restore", "latest", "--output", "x.db", "--dry-run") and not (tmp_path / "x.db").exists()
    assert backup.restored_hash("n", "--revision", 5) == member.client.hash_kv(5)[0]
    assert "are mutually exclusive" in backup("restore", "--at", "2030-01-01T00:00Z", "--revision", 3, "--output", "x.db", code=128)
    assert "are stored up to" in backup("restore", "--at", "2999-01-01T00:00Z", "--output", "x.db", code=1)
    assert "wait and try again" in backup("restore", "--revision", 99, "--output", "x.db", code=1)
    backup("restore", "--data-dir", "no/parent/", "--name", "x", "--initial-cluster", "x=http://localhost:2380", "--wal-dir", "log", "--bump-revision", 5)
    hashed = subprocess.run(backup.words("utl", "hashkv", tmp_path / "no/parent/member/snap/db", "-w", "json"), capture_output=True, check=True)
    assert json.loads(hashed.stdout)["hashRevision"] == 11 and [*tmp_path.glob("log/*.wal")]


def test_alarms(daemons, tmp_path):
    """A snapshot has them and a new directory has not; a member that is accused of wrong data gives no backup."""
    member = daemons(quorate(), "m").start()
    backup, id = Backup(member, tmp_path), member.client.status()["header"]["member_id"]
    activate, no_space, corrupt = 1, 1, 2
    member.client.call("Maintenance/Alarm", message((1, activate), (2, id), (3, no_space)))
    backup("create")
    backup("restore", "--output", "as-it-was.db")
    subprocess.run(backup.words("snapshot", "restore", "as-it-was.db", "--data-dir", "old"), check=True, cwd=tmp_path)
    backup("restore", "--data-dir", "new")
    for name in ("old", "new"):
        again = daemons(quorate(), f"from-{name}", data_dir=tmp_path / name).start()
        assert ("NOSPACE" in Backup(again, tmp_path).ctl("alarm", "list")) == (name == "old")
    member.client.call("Maintenance/Alarm", message((1, activate), (2, id), (3, corrupt)))
    assert "has a CORRUPT alarm" in backup("create", code=1)


def test_the_configuration_file(daemons, tmp_path):
    backup, file = Backup(daemons(quorate(), "m").start(), tmp_path), tmp_path / "backup.yaml"
    backup("create")
    usual = 'endpoints: []\nschedule: "0 */6 * * *"\nlog-interval: 10s\nkeep: {hourly: 24, log: 7d}\nencrypt-to: []\nspool-limit: 1GiB'
    for text in [usual, "", "keep:", "encrypt-to: null", "shared: yes", "log-interval: 0", "password-file: elsewhere"]:
        file.write_text(text)
        backup("list", "--config-file", file)
    # With this status the unit is not started again.
    for text in ["log-interval: -5s", "keep: {log: -1h}", "kept: 1", "shared: perhaps", "[", "user: root\npassword-file: none", "dial-timeout: soon"]:
        file.write_text(text)
        backup("run", "--config-file", file, code=128)
    file.write_text("identity: none")
    assert "--identity none" in backup("verify", "--config-file", file, code=128)
