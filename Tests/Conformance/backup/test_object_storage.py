"""Backups in buckets of real S3 servers."""

import base64
import os
import random
import subprocess

import pytest

from harness import releases
from harness.backup import Backup, metric
from harness.daemon import clean_environment, poll, quorate
from harness.pki import Authority
from harness.storage import SECRET, WITHOUT_DELETION, Moto, Rclone
from harness.timing import DEADLINE

BINARY = os.environ.get("QUORATE_BINARY") or releases.ROOT / ".build" / "release" / "quorate"
PLACE = "s3://bucket/of/this cluster+"


@pytest.fixture
def stores(tmp_path):
    """Makes servers: stores(Rclone). All are gone when the test is."""
    made = []

    def make(kind, *arguments):
        made.append(kind(tmp_path / f"store{len(made)}", *arguments))
        return made[-1]

    yield make
    for store in made:
        store.stop()


def run(member, environment, *words, code=0):
    own = {name: value for name, value in clean_environment().items() if not name.startswith("AWS_") and name != "HOME"}
    spool = [f"--spool-dir={member.folder}/spool"] if words[0] == "backup" else []
    done = subprocess.run(
        [str(BINARY), *map(str, words), *spool], capture_output=True, text=True, timeout=DEADLINE, env=own | environment | {"ETCDCTL_ENDPOINTS": member.endpoint}
    )
    assert done.returncode == code, (words, done)
    assert SECRET not in done.stdout + done.stderr
    return done.stdout if code == 0 else done.stderr


def fill(member, megabytes):
    """With what compresses badly, so that a backup takes more than one part."""
    choose = random.Random(7)
    for number in range(megabytes):
        member.client.put(f"k{number}".encode(), base64.b64encode(choose.randbytes(1 << 20)))


@pytest.mark.variation(but="Rclone")
@pytest.mark.parametrize("kind", [Rclone, Moto])
def test_a_cluster_comes_back(daemons, stores, tmp_path, kind):
    member, store = daemons(quorate(), "m").start(), stores(kind)
    fill(member, 20)
    made = run(member, store.environment, "backup", "create", "--to", PLACE)
    assert "revision 21" in made
    assert "revision 21" in run(member, store.environment, "backup", "list", "--to", PLACE)
    run(member, store.environment, "backup", "verify", "--to", PLACE)
    output = tmp_path / "x.db"
    run(member, store.environment, "backup", "restore", "--to", PLACE, "--output", output)
    assert run(member, {}, "utl", "hashkv", output).split(", ")[0] == str(member.client.hash_kv()[0])


def in_bucket(member, store, folder):
    backup = Backup(member, folder)
    backup.environment |= store.environment
    backup.place = ["--to", PLACE, f"--spool-dir={folder}/backups"]
    return backup


def test_the_service_outlasts_its_bucket(daemons, stores, tmp_path):
    member, store = daemons(quorate(), "m").start(), stores(Rclone)
    backup = in_bucket(member, store, tmp_path)
    with backup.serving("--spool-limit=10KiB"):
        backup.wait("up to")
        backup.write(member, b"a", 1)
        store.stop()
        for revision, size in [(3, 1), (4, 20_000)]:
            member.client.put(b"k", random.randbytes(size))
            poll(lambda: backup.files(f"changes-*0{revision}"), "the change waits on this host")
            backup.wait("FAILED")
        member.client.put(b"k", b"too much")
        backup.wait("spool-limit")
        assert metric(backup.port, "quorate_backup_stored_revision") == 2
        store.start(*store.words)
        backup.wait("up to revision 5")
    assert not backup.files("changes-*") and backup.restored_hash() == member.client.hash_kv()[0]


@pytest.mark.slow
def test_a_killed_upload_is_not_listed(daemons, stores, tmp_path):
    member, store = daemons(quorate(), "m").start(), stores(Moto)
    backup = in_bucket(member, store, tmp_path)
    fill(member, 20)
    for request in ["?uploads", "partNumber=", "?uploadId="]:
        before = store.log.read_text().count(request)
        create = backup.spawn("create")
        try:
            poll(lambda: store.log.read_text().count(request) > before, request, 0.002)
        finally:
            create.kill()
            create.wait()
        for line in backup.listed().splitlines():
            assert "is intact" in backup("verify", line.split()[0])
    backup("create")
    assert backup.restored_hash() == member.client.hash_kv()[0]


def test_a_key_that_may_not_delete(daemons, stores):
    member, store = daemons(quorate(), "m").start(), stores(Moto)
    store.allow(*WITHOUT_DELETION)
    settings = ["--to", PLACE, "--keep-hourly=1", "--keep-daily=1", "--keep-weekly=1", "--keep-log=0s"]
    for number in range(2):
        member.client.put(b"k", str(number).encode())
        run(member, store.environment, "backup", "create", *settings)
    told = run(member, store.environment, "backup", "prune", *settings, code=6)
    assert "s3://bucket/of/this cluster+/" in told and "AccessDenied" in told
    store.check_rights(False)
    assert sum(name.endswith(".json") for name in store.names()) == 2


def test_what_is_wrong_is_named(daemons, stores):
    member, store = daemons(quorate(), "m").start(), stores(Rclone)
    create = ["backup", "create", "--to"]
    assert "s3://nothing: NoSuchBucket" in run(member, store.environment, *create, "s3://nothing", code=6)
    wrong = store.environment | {"AWS_SECRET_ACCESS_KEY": "wrong"}
    assert "s3://bucket: SignatureDoesNotMatch" in run(member, wrong, *create, "s3://bucket", code=6)
    without = {"AWS_ENDPOINT_URL": store.url}
    assert "s3://bucket: no access key: AWS_ACCESS_KEY_ID is not set" in run(member, without, *create, "s3://bucket", code=128)


def test_a_profile_of_systemd_and_an_authority_of_its_own(daemons, stores, tmp_path):
    authority = Authority(tmp_path / "ca")
    member, store = daemons(quorate(), "m").start(), stores(Rclone, authority.issue("store"))
    lines = [f"aws_access_key_id = {store.environment['AWS_ACCESS_KEY_ID']}", f"aws_secret_access_key = {SECRET}", f"endpoint_url = {store.url}"]
    (tmp_path / "aws-credentials").write_text("\n".join(["[default]", *lines, ""]))
    environment = {"CREDENTIALS_DIRECTORY": str(tmp_path)}
    list_them = ["backup", "list", "--to", PLACE]
    assert "certificate" in run(member, environment, *list_them, code=6)
    environment["AWS_CA_BUNDLE"] = str(authority.certificate)
    member.client.put(b"k", b"v")
    run(member, environment, "backup", "create", "--to", PLACE)
    assert "revision 2" in run(member, environment, *list_them)
