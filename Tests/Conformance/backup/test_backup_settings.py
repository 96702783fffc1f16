"""The backup service after a change of settings, when it is far behind, and when users change."""

import json
import os
import pathlib
import random
import shutil
import subprocess
import tempfile
import time

import pytest

from harness import releases
from harness.backup import Backup, age_key, metric
from harness.daemon import etcd, poll, quorate
from harness.faults import Faults, library
from harness.notify_socket import NotifySocket
from harness.storage import Rclone
from harness.timing import DEADLINE

needs_age = pytest.mark.skipif(not shutil.which("age-keygen"), reason="age is not installed")


@pytest.fixture
def member(daemons):
    return daemons(quorate(), "m").start()


@pytest.fixture
def backup(member, tmp_path):
    return Backup(member, tmp_path)


@needs_age
def test_moving_to_a_bucket_leaves_local_backups_alone(member, backup, tmp_path):
    with backup.serving():
        backup.wait("up to")
        backup.write(member, b"a", 2)
    files, listed, local = backup.files("[cfh]*"), backup("list"), backup.place
    store = Rclone(tmp_path / "store")
    try:
        backup.environment |= store.environment
        backup.place = ["--to=s3://bucket/etcd", f"--spool-dir={tmp_path}/backups"]
        with backup.serving(f"--encrypt-to={age_key(tmp_path / 'key')}"):
            backup.wait("up to")
            backup.write(member, b"b", 1)
        assert backup.restored_hash("--identity=key") == member.client.hash_kv()[0]
    finally:
        store.stop()
    assert {json.loads(file.read_bytes().split(b"\n")[0])["format"] for file in store.objects.rglob("changes-*")} == {2}
    backup.place = local
    assert (backup.files("[cfh]*"), backup("list")) == (files, listed)
    assert backup.restored_hash("--revision", 2) == member.client.hash_kv(2)[0]


@needs_age
def test_each_recipient_alone_restores(member, backup, tmp_path):
    first, second = (f"--encrypt-to={age_key(tmp_path / name)}" for name in "ab")
    # The order of recipients is no change.
    for flags, identities, fulls in [
        ([first], "a", 1),
        ([second], "b", 2),
        ([first, second], "ab", 3),
        ([second, first], "ab", 3),
        ([], "", 4),
    ]:
        with backup.serving(*flags):
            backup.wait("up to")
            backup.write(member, b"k", 1)
        assert len(backup.files("full-*.json")) == fulls
        for words in [[f"--identity={name}"] for name in identities] or [[]]:
            assert backup.restored_hash(*words) == member.client.hash_kv()[0]


def test_an_empty_recipient_is_refused(backup, tmp_path):
    key, file = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p", tmp_path / "backup.yaml"
    for flags in (["--encrypt-to="], ["--encrypt-to=,"], ["--encrypt-to=", f"--encrypt-to={key}"]):
        assert "a recipient is empty" in backup("create", *flags, code=128)
    for value in ('[""]', '""', f'[{key}, " "]'):
        file.write_text(f"encrypt-to: {value}")
        assert "a recipient is empty" in backup("create", "--config-file", file, code=128)
    file.write_text(f"encrypt-to: {key}\nencrypt-to: {key}")
    assert "given twice" in backup("create", "--config-file", file, code=128)
    file.write_text(f"encrypt-to: {key}")
    backup.environment["ETCDCTL_ENCRYPT_TO"] = ""
    backup("create", "--config-file", file)
    assert backup.files("*.age") and not backup.files("*.zst")


@pytest.mark.variation(but="quorate")
@pytest.mark.parametrize("kind", ["etcd", "quorate"])
def test_catching_up_writes_bounded_files(daemons, tmp_path, reference, kind):
    member = daemons(etcd(reference) if kind == "etcd" else quorate(), "m").start()
    backup, choose = Backup(member, tmp_path), random.Random(1)
    with backup.serving():
        backup.wait("up to")
        backup.write(member, b"first", 1)
    for number in range(36):
        member.client.put(b"%d" % number + choose.randbytes(1 << 17), choose.randbytes(7 << 17))
    # etcd's response is too long by now, so this one revision of 4.5 MiB comes in several fragments.
    member.client.delete(b"0", b":")
    with backup.serving():
        backup.write(member, b"last", 1)
    assert max(file.stat().st_size for file in backup.files("changes-*")) < 15 << 20
    assert len(backup.files("full-*.json")) == 1 and backup.restored_hash() == member.client.hash_kv()[0]


@pytest.mark.parametrize("kind", ["3.4", "quorate"])
def test_a_change_of_users_starts_a_full_backup(daemons, tmp_path, kind):
    """etcd 3.4 has no AuthStatus, and in later releases `auth enable` leaves the revision there as it is."""
    if kind == "3.4" and not releases.newest("3.4"):
        pytest.skip("etcd 3.4 is not installed")
    member = daemons(quorate() if kind == "quorate" else etcd(releases.newest("3.4")), "m", flags=["--bcrypt-cost=4"]).start()
    backup, root = Backup(member, tmp_path), "--user=root:secret"
    backup.ctl("user", "add", "root:secret")
    backup.ctl("user", "grant-role", "root", "root")
    backup("create")
    for change in (["auth", "enable"], ["user", "add", "app:secret"]):
        # As if the hour between two such backups had passed.
        for file in backup.files("full-*.json"):
            manifest = json.loads(file.read_text())
            file.write_text(json.dumps(manifest | {"time": manifest["time"] - 7_200}))
        known = set(backup.files("full-*.json"))
        with backup.serving(root):
            backup.wait("up to")
            assert set(backup.files("full-*.json")) == known
            backup.ctl(root, *change)
            poll(lambda known=known: set(backup.files("full-*.json")) - known, f"a full backup after {change}")


def test_a_claim_that_nobody_renews_is_a_failure(member, backup):
    backup("create")
    claim = backup.files("full-*.json")[0].with_name("claim.json")
    claim.write_text(json.dumps({"host": "gone", "count": 1, "time": int(time.time()) - 600}))
    with backup.serving("--shared"):
        backup.wait("FAILED: no host is known to make backups: gone")
        assert metric(backup.port, "quorate_backup_stands_by") == 0


def test_without_space_for_a_test_restore_the_backup_is_stored(member, backup):
    (backup.folder / "backups").mkdir()

    def on_small_disk(script):
        return ["unshare", "--mount", "sh", "-c", f"mount -t tmpfs -o size=8m backups backups && {script}", "sh"]

    with backup.serving(before=on_small_disk('exec "$@"')):
        backup.wait("up to")
        assert metric(backup.port, "quorate_backup_last_rehearsal_age_seconds") == float("inf")
    words = [*on_small_disk('"$1" backup create "$2" && "$1" backup verify --rehearse "$2"'), *backup.words(*backup.place)]
    done = subprocess.run(words, env=backup.environment, cwd=backup.folder, capture_output=True, text=True, timeout=DEADLINE)
    assert done.returncode == 6 and "a test restore needs" in done.stderr, done


def test_create_waits_for_the_services_backup(member, backup, tmp_path, tmp_path_factory):
    beside, faults = Backup(member, tmp_path), Faults(backup, library(tmp_path_factory.getbasetemp()))
    faults.begin("hang", "/db.part")
    with backup.serving():
        poll(lambda: faults.content("hung"), "the service makes its first backup")
        with subprocess.Popen(
            beside.words("backup", "create", "--name=n", *beside.place), env=beside.environment, stderr=subprocess.PIPE, text=True
        ) as create:
            try:
                assert "waiting" in create.stderr.readline()
            finally:
                faults.end()
            assert create.wait(DEADLINE) == 0
    assert len(backup.files("full-*.json")) == 2


def test_systemd_hears_ready_with_the_first_backup(backup, tmp_path):
    systemd = NotifySocket(tmp_path / "notify")
    backup.environment |= systemd.environment
    try:
        with backup.serving():
            systemd.wait(lambda message: "READY" in message)
            assert backup.files("full-*.json")
    finally:
        systemd.close()


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_backups_that_root_creates_belong_to_the_owner_of_the_directory(member):
    # The owner cannot reach pytest's own directories.
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        folder.chmod(0o755)
        (folder / "backups").mkdir(mode=0o700)
        os.chown(folder / "backups", 1234, 5678)
        backup = Backup(member, folder)
        backup("create", "--name", "manual")
        backup("create")
        assert "manual" in backup("list")
        assert {(path.stat().st_uid, path.stat().st_gid) for path in (folder / "backups").rglob("*")} == {(1234, 5678)}
