"""The backup service is healthy only while a restore would work."""

import re
import time

import pytest

from harness.backup import Backup, metric
from harness.daemon import poll, quorate
from harness.faults import library
from harness.hosts import run
from harness.notify_socket import NotifySocket
from harness.strict_bucket import StrictBucket


@pytest.fixture
def member(daemons):
    return daemons(quorate(), "m").start()


def await_restorable(backup, member):
    expected = member.client.hash_kv()[0]

    def is_restorable():
        (backup.folder / "tried.db").unlink(missing_ok=True)
        revision = f"--revision={member.client.revision()}"
        return backup.attempt("restore", revision, "--output=tried.db").returncode == 0 and "FAILED" not in backup.health()

    poll(is_restorable, backup.health, 0.5)
    assert backup.restored_hash() == expected


@pytest.mark.parametrize("loss", ["delete *", "delete full-*.json", "delete full-*.zst", "delete changes-*", "empty full-*.zst"])
def test_lost_files_lead_to_a_new_full_backup(member, tmp_path, loss):
    action, pattern = loss.split()
    backup = Backup(member, tmp_path)
    with backup.serving():
        backup.wait("up to")
        backup.write(member, b"before", 3)
        first = backup.health().partition(",")[0]
        for file in backup.files(pattern):
            if action == "delete":
                file.unlink(missing_ok=True)
            else:
                file.write_bytes(b"")
        member.client.put(b"after", b"v")
        poll(lambda: (line := backup.health()).startswith("newest") and first not in line, backup.health, 0.2)
        await_restorable(backup, member)
        assert metric(backup.port, "quorate_backup_last_gap_age_seconds") < float("inf")


def test_a_backup_that_prunes_the_services_own_is_no_loss(member, tmp_path):
    backup = Backup(member, tmp_path)
    with backup.serving():
        backup.wait("up to")
        backup.write(member, b"key", 3)
        old = backup.files("full-*")
        backup("create")
        (newer,) = set(backup.files("full-*.json")) - set(old)
        for file in old:
            file.unlink()
        backup.wait(newer.stem.removeprefix("full-"))
        await_restorable(backup, member)
        assert backup.files("full-*.json") == [newer]


@pytest.mark.variation
def test_an_emptied_bucket_is_noticed_with_few_listings(member, tmp_path):
    with StrictBucket().running() as bucket:
        backup = Backup(member, tmp_path)
        backup.environment |= bucket.environment
        backup.place = ["--to=s3://bucket", f"--spool-dir={tmp_path}/backups"]
        listings = []
        with backup.serving():
            backup.wait("up to")
            backup.write(member, b"key", 3)
            bucket.refusal = lambda request: listings.append(request.query) if not request.key else None
            bucket.objects.clear()
            poll(lambda: bucket.names("full-"), backup.health, 0.2)
            assert len(listings) < 15, listings
            await_restorable(backup, member)


def test_changes_without_a_full_backup_are_named_as_such(member, tmp_path):
    backup = Backup(member, tmp_path)
    with backup.serving():
        backup.wait("up to")
        backup.write(member, b"key", 1)
    for file in backup.files("full-*"):
        file.unlink()
    for command in "list", "verify", "restore --output=restored.db":
        assert "the full backup was deleted" in backup(*command.split(), code=1)


@pytest.mark.variation(but="200ms")
@pytest.mark.parametrize("interval", ["200ms", "0s"])
def test_a_disk_that_hangs_is_reported_and_silences_the_watchdog(member, tmp_path, interval):
    backup, systemd, faults = Backup(member, tmp_path), NotifySocket(tmp_path / "notify", 1), tmp_path / "faults"
    faults.mkdir()
    backup.environment |= systemd.environment | {"LD_PRELOAD": str(library(tmp_path)), "FAULTS": str(faults)}
    with backup.serving(f"--log-interval={interval}"):
        backup.wait("newest full backup")
        (faults / "hang").write_text("")
        if interval == "0s":
            # This service writes nothing until it needs a full backup.
            backup.files("full-*.zst")[0].unlink()
        systemd.wait(lambda message: re.match("FAILED: .* not respond", message.get("STATUS", "")))
        assert "not respond" in backup.health() and metric(backup.port, "quorate_backup_failed") == 1
        assert "not respond" in run("status", f"http://127.0.0.1:{backup.port}", code=1).stdout
        # With a message that was on its way, and then for longer than the time between two.
        pings = len(systemd.times("WATCHDOG")) + 1
        time.sleep(2)
        assert 1 < len(systemd.times("WATCHDOG")) <= pings
        (faults / "hang").unlink()
        poll(lambda: backup.health().startswith("newest") and len(systemd.times("WATCHDOG")) > pings, backup.health, 0.2)
    systemd.close()
