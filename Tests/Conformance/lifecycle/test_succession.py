"""What a joining host, a successor and a copy inherit from a cluster."""

import json
import shutil
import subprocess

import pytest

from harness.backup import age_key
from harness.daemon import poll
from harness.hosts import run
from harness.pki import Authority
from harness.storage import Rclone
from harness.timing import AS_SHIPPED, DEADLINE, DEADLINE_FLAGS, QUICK


@pytest.fixture
def bucket(tmp_path):
    store = Rclone(tmp_path / "store")
    yield store
    store.stop()


def record(host):
    return json.loads((host.pki / "cluster.json").read_text())


def put(host, files, *, code=0):
    flags = ["--cacert", files / "ca.pem", "--cert", files / "cert.pem", "--key", files / "key.pem"]
    limit = DEADLINE_FLAGS if code == 0 else ["--command-timeout=1s"]
    run("ctl", "--endpoints", f"https://{host.endpoint}", *flags, *limit, "put", "a", "b", code=code)


def source(tmp_path):
    return ["--from-backup", "s3://bucket/b", "--identity", tmp_path / "key"]


def read(proxy):
    return run(
        "ctl", "--endpoints", proxy.endpoint, "--command-timeout=1s", "get", "k", "--print-value-only", code=None
    ).stdout.strip()


def test_a_successor_stops_the_old_members_and_proxies_never_go_back(hosts):
    hosts.timing = AS_SHIPPED
    one, two, three = members = hosts.three()
    proxy = hosts.proxy(one)
    one.ctl("put", "k", "old")
    one.backup("create")
    poll(lambda: len(record(one)["members"]) == 3, one.log_text)
    old = record(one)["cluster"]
    restore = ["--from-backup", one.folder / "backup"]
    one.kill()
    one("leave", "--force")
    assert "COPY, because the old member" in one.init(*restore, "--dry-run").stdout
    assert "two clusters" in one.init(*restore, "--successor", code=1).stdout
    for host in members:
        host.kill()
    # Shows the outage to the proxy, because it could otherwise be over between two probes.
    assert read(proxy) == ""
    one.init(*restore, code=-9, env={"QUORATE_TEST_KILL_AT_STEP": "4"})
    assert "SUCCESSOR" in one.init(*restore).stdout
    one.start().ctl("put", "k", "new")
    poll(lambda: read(proxy) == "new", proxy.log_text)
    joined = hosts.joined(one)
    origin = joined.folder / "member/member/rebuild.json"
    assert json.loads(origin.read_text())["predecessors"] == [old]
    origin.write_bytes(bytes(100))
    poll(lambda: old in origin.read_text(), "the damaged record is written anew")

    for host in (one, joined, proxy):
        host.kill()
    two.spawn()
    assert three.start().value() == "old"
    proxy.start("proxy")
    assert read(proxy) == ""
    poll(lambda: "a recovery or restore has replaced" in proxy.log_text(), proxy.log_text)
    proxy.kill()
    with (proxy.folder / "proxy.yaml").open("a") as file:
        file.write(f'cluster-id: "{old}"\n')
    proxy.start("proxy")
    poll(lambda: read(proxy) == "old", proxy.log_text)
    one.start()
    assert [host.process.wait(DEADLINE) for host in (two, three)] == [76, 76]


def test_a_proxy_identifies_the_cluster_before_the_first_request_after_an_outage(hosts, tmp_path):
    one, proxy = hosts.first(), hosts.new()
    proxy.join(one.invite("proxy"))
    with (proxy.folder / "proxy.yaml").open("a") as file:
        file.write(f"probe-interval: 1h\nidle-probe-interval: 1h\nprobe-timeout: {DEADLINE}s\nprobe-rise: 1\n")
    proxy.start("proxy")
    poll(lambda: "pinned the cluster ID" in proxy.log_text(), proxy.log_text)
    one.ctl("put", "k", "old")
    one.backup("create")
    old = record(one)["cluster"]

    def outage():
        seen = len(proxy.log_text())
        one.kill()
        poll(lambda: read(proxy) == "" and "connection refused" in proxy.log_text()[seen:], proxy.log_text)

    outage()
    subprocess.run(["cp", "-a", one.folder, tmp_path / "image"], check=True)
    one("leave", "--force")
    one.init("--from-backup", one.folder / "backup", "--successor")
    one.start()
    run("ctl", "--endpoints", proxy.endpoint, *DEADLINE_FLAGS, "put", "k", "new")
    assert json.loads((proxy.folder / "proxy/members.json").read_text())["replaced"] == [old]

    # The host is rolled back, so the old cluster answers at the successor's address.
    outage()
    shutil.rmtree(one.folder)
    (tmp_path / "image").rename(one.folder)
    assert one.start().value() == "old"
    assert read(proxy) == ""


def test_the_bucket_alone_brings_back_the_newest_cas_and_revocations(hosts, bucket, tmp_path):
    hosts.environment = bucket.environment
    one = hosts.first("--cluster-name", "production")
    recipient = age_key(tmp_path / "key")
    one.configure_backups(to="s3://bucket/b", spool_dir=one.folder / "backup", store_ca_keys="true")
    assert "requires --encrypt-to" in one.backup("create", code=128).stderr
    one.configure_backups(encrypt_to=recipient)
    one.ctl("put", "k", "v")
    one("cert", "issue", "--client", "retired", "--out", tmp_path / "retired")
    one.backup("create")
    one("cert", "rotate-ca", "--yes")
    one("cert", "rotate-ca", "--finish", "--yes")
    for name in ("app", "stolen"):
        one("cert", "issue", "--client", name, "--out", tmp_path / name)
    shutil.copy(tmp_path / "app/ca.pem", tmp_path / "retired")
    with one.backing_up():
        # Only the service can reach the bucket.
        one("cert", "revoke", "stolen", "--yes", env={"AWS_SECRET_ACCESS_KEY": "wrong"})
        poll(lambda: '"stolen"' in hosts.new().init(*source(tmp_path), "--dry-run").stdout, "the revocation is stored", 1)
    one.kill()
    shutil.rmtree(one.folder)
    assert not [file for file in bucket.objects.rglob("*.json") if "PRIVATE KEY" in file.read_text()]

    copy = hosts.first(*source(tmp_path))
    put(copy, tmp_path / "app", code=1)
    copy.backup("create")
    assert list(copy.folder.glob("backup/*/*.age"))
    assert (record(copy)["name"], record(copy)["origin"]) == ("copy-of-production", None)

    successor = hosts.first(*source(tmp_path), "--successor")
    assert successor.value() == "v"
    put(successor, tmp_path / "app")
    for name in ("stolen", "retired"):
        put(successor, tmp_path / name, code=1)
    successor.backup("create")
    assert list(bucket.objects.glob(f"bucket/b/{record(successor)['cluster']}/*.age"))
    assert "2 keys" in hosts.new().init(*source(tmp_path), "--cluster-id", "production", "--dry-run").stdout


def test_commands_without_credentials_use_those_of_the_backup_service(hosts, bucket):
    """No service runs, so only the command can store the revocation before the host is lost."""
    one = hosts.first()
    one.configure_backups(to="s3://bucket/b", spool_dir=one.folder / "backup")
    one.environment = {"HOME": str(one.folder)}
    assert "no access key" in one.backup("create", code=128).stderr
    lines = [f"{name.lower().replace('aws_endpoint', 'endpoint')} = {value}" for name, value in bucket.environment.items()]
    (one.folder / "aws-credentials").write_text("\n".join(["[default]", *lines, ""]))
    one.backup("create")
    one("cert", "revoke", "stolen", "--yes")
    assert [file for file in bucket.objects.rglob("record-*.json") if '"stolen"' in file.read_text()]
    one.environment |= bucket.environment | {"AWS_SECRET_ACCESS_KEY": "wrong"}
    assert "SignatureDoesNotMatch" in one.backup("list", code=6).stderr


def test_a_name_stays_revoked_with_the_operators_ca(hosts, tmp_path):
    authority = Authority(tmp_path / "ca")
    flags = ["--ca-cert", authority.certificate, "--ca-key", authority.key]
    one = hosts.first(*flags)
    one.backup("create")
    for name in ("app", "stolen"):
        one("cert", "issue", "--client", name, "--out", tmp_path / name)
    one("cert", "revoke", "stolen", "--yes")
    copy = hosts.first(*flags, "--from-backup", one.folder / "backup")
    put(copy, tmp_path / "app")
    put(copy, tmp_path / "stolen", code=1)
    for file in one.folder.glob("backup/*/record-*.json"):
        file.unlink()
    assert "revoke them again" in hosts.new().init(*flags, "--from-backup", one.folder / "backup", "--dry-run").stdout


def test_a_successor_asks_whether_the_copy_or_the_original_is_meant(hosts, tmp_path):
    one = hosts.first("--cluster-name", "production")
    with (one.folder / "member.yaml").open("a") as file:
        file.write("quota-backend-bytes: 123456789\n")
    one("cert", "issue", "--client", "app", "--out", tmp_path / "app")
    restore = ["--from-backup", one.folder / "backup"]
    one.backup("create")
    one.kill()
    one("leave", "--force")
    one.init(*restore, "--copy")
    one.start().backup("create")
    one.kill()
    one("leave", "--force")
    assert "set --cluster-id" in one.init(*restore, "--successor", code=1).stderr
    assert "quota-backend-bytes" in one.init(*restore, "--successor", "--cluster-id", "production").stderr
    put(one.start(), tmp_path / "app")


def test_leave_undoes_the_settings_of_a_copy_that_was_killed(hosts, tmp_path):
    one = hosts.first()
    one.configure_backups(to=tmp_path / "store")
    one.backup("create")
    one.kill()
    one("leave", "--force")
    one.init("--from-backup", tmp_path / "store", "--copy", code=-9, env={"QUORATE_TEST_KILL_AT_STEP": "3"})
    one("leave", "--force")
    assert f"Backups go to {tmp_path / 'store'}" in one.init("--from-backup", tmp_path / "store", "--successor").stdout


@pytest.mark.parametrize("shared", ["true", "false"])
def test_a_copy_made_by_mistake_does_not_hide_the_old_cas(hosts, tmp_path, shared):
    one = hosts.first()
    one.configure_backups(to=tmp_path / "store", shared=shared)
    one("cert", "issue", "--client", "app", "--out", tmp_path / "app")
    one.backup("create")
    one.address = "127.0.0.31"
    for flags, code, destination in (([], 1, one.folder / "backup"), (["--successor"], 0, tmp_path / "store")):
        one.kill()
        one("leave", "--force")
        assert f"Backups go to {destination}" in one.init("--from-backup", tmp_path / "store", *flags).stdout
        put(one.start(), tmp_path / "app", code=code)


def test_a_successor_from_a_snapshot_finds_an_original_without_a_record(hosts, tmp_path):
    one = hosts.first()
    one("cert", "issue", "--client", "app", "--out", tmp_path / "app")
    one.ctl("snapshot", "save", tmp_path / "saved.db")
    one.kill()
    # As Quorate 0.4.0 leaves it.
    (one.pki / "cluster.json").unlink()
    for flag, code in (("--copy", 1), ("--successor", 0)):
        one.kill()
        one("leave", "--force")
        one.init("--from-backup", tmp_path / "saved.db", flag)
        put(one.start(), tmp_path / "app", code=code)


def test_a_successor_from_a_snapshot_inherits_from_the_original_and_not_from_a_copy(hosts, tmp_path):
    one = hosts.first()
    one.configure_backups(to=tmp_path / "store")
    for client in ("app", "stolen"):
        one("cert", "issue", "--client", client, "--out", tmp_path / client)
    one.backup("create")
    one.ctl("snapshot", "save", tmp_path / "saved.db")
    one.kill()
    stale = hosts.clone(one)
    one.start()("cert", "revoke", "stolen", "--yes")
    one.kill()
    for flag, code in (("--copy", 1), ("--successor", 0)):
        stale.kill()
        stale("leave", "--force")
        stale.init("--from-backup", tmp_path / "saved.db", flag)
        put(stale.start(), tmp_path / "app", code=code)
    put(stale, tmp_path / "stolen", code=1)


def test_a_restore_rewrites_corrupt_files_from_the_backups(hosts):
    one = hosts.first("--cluster-name", "production")
    one("cert", "revoke", "stolen", "--yes")
    one.backup("create")
    # The member's last write would replace the damage.
    poll(lambda: one.endpoint in (one.pki / "cluster.json").read_text(), one.log_text)
    (one.pki / "cluster.json").write_text("")
    assert "cluster.json is corrupt" in one("status").stdout
    one.kill()
    (one.pki / "revoked.json").write_text("")
    one("restore", "latest", "--yes")
    restored = record(one.start())
    assert (restored["name"], restored["revoked"], len(restored["origin"]["predecessors"])) == ("production", ["stolen"], 1)


def test_an_unfinished_rotation_whose_file_is_lost_comes_from_the_backups(hosts, tmp_path):
    one = hosts.first()
    one.configure_backups(encrypt_to=age_key(tmp_path / "key"), store_ca_keys="true")
    one("cert", "issue", "--client", "app", "--out", tmp_path / "app")
    one.backup("create")
    one("cert", "rotate-ca", "--yes")
    poll(lambda: record(one)["retiredCAs"], one.log_text)
    one.kill()
    (one.pki / "rotation.json").unlink()
    one("leave", "--force")
    one.init("--from-backup", one.folder / "backup", "--identity", tmp_path / "key", "--successor")
    put(one.start(), tmp_path / "app")


@pytest.mark.parametrize("name", ["cluster.json", "revoked.json"])
def test_a_corrupt_file_neither_stops_a_restore_nor_loses_a_revocation(hosts, tmp_path, name):
    hosts.timing = QUICK
    one = hosts.first()
    for client in ("app", "stolen"):
        one("cert", "issue", "--client", client, "--out", tmp_path / client)
    one.ctl("snapshot", "save", tmp_path / "saved.db")
    one("cert", "revoke", "stolen", "--yes")
    poll(lambda: record(one)["revoked"], one.log_text)
    for is_lost in (False, True):
        one.kill()
        (one.pki / name).write_bytes(bytes(100))
        if is_lost:
            one("leave", "--force")
            result = one.init("--from-backup", tmp_path / "saved.db")
        else:
            result = one("restore", "latest", "--from", tmp_path / "saved.db", "--yes")
        assert f"{name} is corrupt" in result.stderr
        put(one.start(), tmp_path / "app")
        put(one, tmp_path / "stolen", code=1)


def test_a_member_with_a_corrupt_record_admits_others_and_takes_theirs(hosts):
    one = hosts.first("--cluster-name", "production")
    two = hosts.joined(one, "--voter")
    (one.pki / "cluster.json").write_text("{")
    three = hosts.joined(one)
    one.await_members(one, two, three)
    for host in (one, three):
        poll(lambda host=host: '"production"' in (host.pki / "cluster.json").read_text(), host.log_text)


@pytest.mark.parametrize("kind", ["client", "peer"])
def test_a_corrupt_ca_key_is_not_stored_and_the_stored_one_replaces_it(hosts, tmp_path, kind):
    one = hosts.first()
    one.configure_backups(encrypt_to=age_key(tmp_path / "key"), store_ca_keys="true")
    one("cert", "issue", "--client", "app", "--out", tmp_path / "app")
    one.backup("create")
    one.ctl("snapshot", "save", tmp_path / "saved.db")
    (key,) = one.pki.glob(f"{kind}-ca*key*")
    key.write_bytes(bytes(100))
    assert key.name in one.backup("create", code=1).stderr
    assert key.name in one("status", code=None).stdout
    one.kill()
    one("leave", "--force")
    assert "away to create new CAs" in one.init("--from-backup", tmp_path / "saved.db", code=1).stderr
    one.init("--from-backup", one.folder / "backup", "--identity", tmp_path / "key", "--successor")
    put(one.start(), tmp_path / "app")


def test_a_host_that_missed_a_rebuild_and_a_rotation_catches_up(hosts, tmp_path):
    hosts.timing = QUICK
    one = hosts.first()
    one.configure_backups(to=tmp_path / "store")
    one.backup("create")
    one.ctl("snapshot", "save", tmp_path / "saved.db")
    one.kill()
    stale = hosts.clone(one)
    stale.address = one.address
    one.start()("restore", "latest", "--yes")
    one("cert", "rotate-ca", "--yes")
    one.ctl("put", "k", "after the restore")
    one.backup("create")
    one.kill()
    stale("leave", "--force")
    assert "Create new CAs" in stale.init("--from-backup", tmp_path / "saved.db", "--dry-run").stdout
    stale.init("--from-backup", tmp_path / "store")
    assert stale.start().value() == "after the restore"


def test_a_repeated_init_keeps_its_recovery_point_and_refuses_other_arguments(hosts):
    one, copy = hosts.first(), hosts.new()
    restore = ["--from-backup", one.folder / "backup"]
    for value in ("chosen", "later"):
        one.ctl("put", "k", value)
        one.backup("create")
        copy.init(*restore, code=-9, env={"QUORATE_TEST_KILL_AT_STEP": "3"})
    copy.init(*restore)
    assert "has already restored" in copy.init(*restore, "--successor", code=1).stderr
    assert copy.start().value() == "chosen"


def test_a_joining_host_inherits_the_backup_settings_but_no_credentials(hosts, bucket, tmp_path):
    hosts.environment = {"HOME": str(tmp_path), "AWS_ENDPOINT_URL": bucket.url}
    one = hosts.first()
    two = hosts.joined(one, "--voter")
    recipient = age_key(tmp_path / "key")
    one.configure_backups(to="s3://bucket/b", encrypt_to=f"[{recipient}]", keep="{daily: 3}", password="secret")
    poll(lambda: record(two)["backup"], two.log_text)
    assert record(two)["backup"] == {"to": "s3://bucket/b", "encrypt-to": recipient, "keep-daily": "3"}
    three = hosts.joined(two)
    one.await_members(one, two, three)
    three.environment = bucket.environment | {"AWS_SECRET_ACCESS_KEY": "wrong"}
    with three.backing_up():
        poll(lambda: "FAILED" in three("status", code=None).stdout, "the service has tried the bucket")
        assert "there is no backup" not in three("status", code=1).stdout
    assert "credentials for s3://bucket/b were not copied" in three("status", code=1).stdout
    three.environment = bucket.environment
    with three.backing_up():
        poll(lambda: list(bucket.objects.rglob("*.age")), "an encrypted backup")
        poll(lambda: three("status", code=None).returncode == 0, "the host is healthy")

    own = hosts.new()
    own.folder.mkdir()
    (own.folder / "backup.yaml").write_text("to: /srv/own\n")
    assert recipient in own.join(one.invite()).stderr
    assert (own.folder / "backup.yaml").read_text() == "to: /srv/own\n"
