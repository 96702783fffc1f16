"""Buckets that require encryption, forbid overwriting, or no longer return some objects."""

import random

import pytest

from harness.backup import Backup, quiet_second
from harness.daemon import poll, quorate
from harness.strict_bucket import StrictBucket

KEEP_NOTHING = ["--keep-hourly=0", "--keep-daily=0", "--keep-weekly=0", "--keep-log=0s"]


@pytest.fixture
def member(daemons):
    return daemons(quorate(), "m").start()


@pytest.fixture
def bucket():
    with StrictBucket().running() as bucket:
        yield bucket


@pytest.fixture
def backup(member, bucket, tmp_path):
    backup = Backup(member, tmp_path)
    backup.environment |= bucket.environment
    backup.place = ["--to=s3://bucket", f"--spool-dir={tmp_path}/backups"]
    return backup


def test_every_upload_asks_for_encryption(member, bucket, backup, tmp_path):
    def refusal(request):
        sent = [request.headers["x-amz-server-side-encryption" + ending] for ending in ("", "-aws-kms-key-id")]
        creates = "uploads" in request.query or request.command == "PUT" and not request.query
        return None if sent == (["aws:kms", "alias/etcd"] if creates else [None, None]) else (403, "AccessDenied")

    bucket.refusal = refusal
    assert "AccessDenied" in backup("create", "--sse=AES256", code=6)
    (tmp_path / "backup.yaml").write_text("sse-kms-key-id: alias/etcd\n")
    with backup.serving("--config-file=backup.yaml"):
        backup.wait("up to")
        backup.write(member, b"k", 1)
    for number in range(17):
        member.client.put(b"%d" % number, random.randbytes(1 << 20))
    backup("create", "--config-file=backup.yaml", "--verify=never")
    assert max(map(len, bucket.objects.values())) > 16 << 20
    for words, reason in [(["--sse=kms"], "expected AES256"), (["--sse=AES256", "--sse-kms-key-id=a"], "requires --sse aws:kms")]:
        assert reason in backup("create", *words, code=128)
    backup.place = [f"--to={tmp_path}/directory"]
    assert "--encrypt-to" in backup("create", "--sse=AES256", code=128)
    assert "there are no backups" in backup("list", "--config-file=backup.yaml", code=1)


@pytest.mark.variation(but="True")
@pytest.mark.parametrize("requires_condition", [False, True])
def test_a_key_that_may_not_overwrite(member, bucket, backup, tmp_path, requires_condition):
    """On Google Cloud Storage for want of the permission to delete, and on AWS because of a policy on If-None-Match."""

    def refusal(request):
        if requires_condition and request.command == "PUT":
            if request.headers["If-None-Match"] != "*":
                return 403, "AccessDenied"
            if request.key in bucket.objects:
                return 412, "PreconditionFailed"
        if request.command == "DELETE" or request.command == "PUT" and request.key in bucket.objects:
            return 403, "AccessDenied"

    bucket.refusal = refusal
    with backup.serving():
        backup.wait("up to")
        backup.write(member, b"a", 1)
    # As after a crash between an upload and the removal of its file.
    (spool,) = tmp_path.glob("backups/.spool-*")
    for name in bucket.names("/changes-"):
        (spool / name).write_bytes(bucket.objects[name])
    with backup.serving():
        backup.write(member, b"b", 1)
        quiet_second()
        idle = quiet_second()
        poll(lambda: "revision 3 " in backup.attempt("restore", "--at", idle, "--output=x", "--dry-run").stdout, idle)
    assert len(bucket.names("/full-")) == 2 and backup.restored_hash() == member.client.hash_kv()[0]
    bucket.refusal = lambda request: None
    backup("prune")
    assert len(bucket.names("/head-")) == 2


def test_archived_objects_affect_only_what_needs_them(member, bucket, backup):
    with backup.serving():
        backup.wait("up to")
        backup.write(member, b"a", 1)
    archived = bucket.names()
    # The compaction ends the timeline.
    member.client.put(b"k", b"v")
    member.client.put(b"k", b"w")
    member.client.compact(member.client.revision())
    newest = backup("create", "--name=new").split()[0]
    bucket.refusal = lambda request: (403, "InvalidObjectState") if request.command == "GET" and request.key in archived else None
    assert "  new  " in backup("list") and backup("list").count("InvalidObjectState") == 2
    assert "InvalidObjectState" in backup.attempt("verify").stderr and backup.restored_hash() == member.client.hash_kv()[0]
    assert "retention keeps" in backup.attempt("prune", *KEEP_NOTHING).stderr and set(archived) <= set(bucket.names())

    backup("create")
    archived += bucket.names("/full-")[-1:]
    for words in (["verify"], ["restore", "--output=x.db"]):
        assert "may be the newest backup" in backup(*words, code=1)
    assert "is intact" in backup("verify", newest)
    # The service replaces the unreadable claim, and takes a backup that `latest` can use.
    with backup.serving():
        backup.wait("up to")
        backup.write(member, b"b", 1)
    assert backup.restored_hash() == member.client.hash_kv()[0]
