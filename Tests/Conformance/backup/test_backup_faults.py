"""Backups while clusters, disks and the service itself fail."""

import select
import shutil
import signal
import subprocess

import pytest

from harness.backup import Backup, metric, quiet_second
from harness.daemon import etcd, poll, quorate
from harness.faults import Faults, library
from harness.timing import DEADLINE

# The example of age's manual. Nothing that is encrypted for it is opened here.
ENCRYPTED = "--encrypt-to=age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
KEEP_NOTHING = ["--keep-hourly=0", "--keep-daily=0", "--keep-weekly=0", "--keep-log=0s"]
# The ends of paths that a full backup syncs, in their order.
PHASES = {"snapshot": "/db.part", "rehearsal": "/snap/db", "packing": "full-packed.part"}


@pytest.fixture
def member(daemons):
    return daemons(quorate(), "m").start()


@pytest.fixture
def backup(member, tmp_path):
    return Backup(member, tmp_path)


@pytest.fixture
def faults(backup, tmp_path_factory):
    return Faults(backup, library(tmp_path_factory.getbasetemp()))


def interrupt(backup, faults, ending, *words, sent=signal.SIGKILL):
    """Ends a command while it syncs a file whose path ends so."""
    faults.begin("hang", ending)
    process = backup.spawn(*words)
    try:
        poll(lambda: faults.content("hung"), f"{ending} is synced")
    finally:
        process.send_signal(sent)
        process.wait(DEADLINE)
        faults.end()


def begin_anew(member, *flags):
    """With the same flags a member founds a cluster of the same id, as a restored one has."""
    member.kill()
    shutil.rmtree(member.data_dir)
    member.flags += flags
    member.start()


@pytest.mark.variation(but="running")
@pytest.mark.parametrize("service_was", ["running", "frozen", "down"])
def test_a_cluster_that_was_put_back(member, backup, service_was):
    def go_back(count):
        begin_anew(member)
        for number in range(count):
            member.client.put(b"k%d" % number, b"w")

    with backup.serving() as service:
        backup.wait("up to")
        backup.write(member, b"k", 6)
        old, first = member.client.hash_kv()[0], backup("list").split()[0]
        if service_was == "running":
            go_back(2)
            backup.write(member, b"new", 0)
            backup.write(member, b"new", 7)
        elif service_was == "frozen":
            service.send_signal(signal.SIGSTOP)
            go_back(8)
            service.send_signal(signal.SIGCONT)
            backup.write(member, b"new", 1)
    if service_was == "down":
        go_back(8)
        with backup.serving():
            backup.write(member, b"new", 1)
    backup("prune")
    assert len(backup.files("full-*.json")) == 2
    assert backup.restored_hash() == member.client.hash_kv()[0]
    assert backup.restored_hash(first, "--revision", 7) == old
    if service_was == "running":
        assert "restore all from one file" in backup("restore", first, "--revision", 7, "--data-dir", "r")


@pytest.mark.variation(but="encrypted")
@pytest.mark.parametrize("words", [[], [ENCRYPTED]], ids=["plain", "encrypted"])
def test_the_service_goes_on_where_it_was(member, backup, words):
    with backup.serving(*words):
        backup.wait("up to")
        backup.write(member, b"a", 2)
    member.client.put(b"unseen", b"v")
    unseen = quiet_second()
    with backup.serving(*words):
        backup.write(member, b"b", 1)
        member.stop()
        member.start()
        backup.write(member, b"c", 1)
    assert len(backup.files("full-*.json")) == 1 and "up to revision 6" in backup("verify")
    assert "their times are unknown" in backup("restore", "--at", unseen, "--output", "x.db", code=1)
    first, *_, last = backup.files("changes-*")
    whole = first.read_bytes()
    for content in (last.read_bytes(), b""):
        first.write_bytes(content)
        assert first.name in backup("verify", code=1)
    first.write_bytes(whole)
    last.unlink()
    for command in (["verify"], ["restore", "--output", "x.db"], ["restore", "--prefix", "a", "--into-cluster"]):
        assert "from revision 6 to 6 are missing" in backup(*command, code=1)
    assert "MISSING" in backup("list")


@pytest.mark.variation
def test_another_cluster_answers(member, backup):
    cluster = "%x" % (member.client.status()["header"]["cluster_id"] % (1 << 64))
    with backup.serving():
        backup.wait("up to")
        backup.write(member, b"old", 4)
        old = member.client.hash_kv()[0]
        begin_anew(member, "--initial-cluster-token=second")
        backup.write(member, b"new", 1)
    assert f"cluster {cluster}" in backup("list")
    assert backup.restored_hash() == member.client.hash_kv()[0] and backup.restored_hash("--revision", 5) == old
    begin_anew(member, "--initial-cluster-token=third")
    assert "--cluster-id" in backup("restore", "--prefix", "old", "--into-cluster", code=1)
    assert "4 added" in backup("restore", "--prefix", "old", "--into-cluster", "--cluster-id", cluster)


def test_changes_are_stored_at_a_stop_and_when_the_cluster_dies(member, backup):
    with backup.serving("--log-interval=1h"):
        backup.wait("up to")
        member.client.put(b"a", b"v")
    assert "up to 2" in backup("list")
    with backup.serving("--log-interval=1h", "--command-timeout=1s"):
        backup.wait("up to")
        with member.client.watch(b"b", start_revision=3) as responses:
            member.client.put(b"b", b"v")
            assert any(response.get("events") for response in responses)
        member.stop()
        backup.wait("FAILED: the cluster does not respond")
        poll(lambda: "up to 3" in backup("list"), "the last change")
    assert "no answer" in backup.ctl("top", "--count=1", "--interval=100ms", "--command-timeout=100ms")


@pytest.mark.variation
def test_changes_are_recorded_during_a_full_backup(member, backup, faults):
    faults.begin("hang", PHASES["snapshot"])
    with backup.serving():
        poll(lambda: faults.content("hung"), "the snapshot has come")
        for number in range(3):
            member.client.put(b"k", b"%d" % number)
        told = member.client.hash_kv(3)[0]
        poll(lambda: backup.files("changes-*04"), "the changes are stored")
        member.client.compact(4)
        faults.end()
        backup.write(member, b"later", 1)
    assert len(backup.files("full-*.json")) == 1 and backup.restored_hash("--revision", 3) == told


@pytest.mark.variation
@pytest.mark.parametrize("kind", ["etcd", "quorate"])
def test_watches_log_in_again(daemons, tmp_path, reference, kind):
    member = daemons(etcd(reference) if kind == "etcd" else quorate(), "m", flags=["--bcrypt-cost=4"]).start()
    backup, root = Backup(member, tmp_path), "--user=root:secret"
    for words in (["user", "add", "root:secret"], ["user", "grant-role", "root", "root"], ["auth", "enable"]):
        backup.ctl(*words)
    (tmp_path / "password").touch(0o600)
    (tmp_path / "password").write_text("secret\n")
    watch = subprocess.Popen(backup.words("ctl", root, "watch", "k", "--rev=1"), stdout=subprocess.PIPE, bufsize=0, env=backup.environment)

    def change(value, revision):
        backup.ctl(root, "put", "k", value, f"--command-timeout={DEADLINE}s")
        assert select.select([watch.stdout], [], [], DEADLINE)[0] and value.encode() in watch.stdout.read(100)
        backup.wait(f"up to revision {revision} at")

    try:
        with backup.serving("--user=root", "--password-file=password"):
            backup.wait("up to")
            change("before", 2)
            member.stop()
            member.spawn()
            change("after", 3)
    finally:
        watch.kill()
        watch.communicate()
    assert len(backup.files("full-*.json")) == 1


def test_a_killed_command_leaves_whole_backups_and_nothing_in_the_way(member, backup, faults):
    member.client.put(b"k", b"v")
    backup("create")
    listed = backup("list")
    # What is encrypted is rehearsed each time.
    for ending in [*PHASES.values(), ".json.part"]:
        interrupt(backup, faults, ending, "create", ENCRYPTED)
        assert backup("list") == listed
    interrupt(backup, faults, PHASES["rehearsal"], "verify", "--rehearse")
    backup("create")
    assert not [*backup.folder.rglob("*.part")]
    for words in (["verify", "--rehearse"], ["restore", "--prefix=k", "--into-cluster"], ["restore", "--output=x.db"]):
        interrupt(backup, faults, "/db", *words, sent=signal.SIGTERM)
        assert not [*backup.folder.rglob("*.part")]
    interrupt(backup, faults, backup.files("*.zst")[0].parent.name, "prune", *KEEP_NOTHING)
    assert len(backup("list").splitlines()) == 1 and "is intact" in backup("verify")
    with backup.serving():
        backup.wait("up to")
    assert len(backup.files("full-*")) == 2


def test_the_service_leaves_a_backup_alone_that_is_being_made(member, backup, faults):
    """Its own fails meanwhile, and says so however well changes are stored."""
    faults.begin("hang", ".json.part")
    create, beside = backup.spawn("create"), Backup(member, backup.folder)
    try:
        poll(lambda: faults.content("hung"), "only the manifest is missing")
        with beside.serving():
            beside.wait("FAILED")
            member.client.put(b"k", b"v")
            poll(lambda: backup.files("changes-*02"), "the change is stored")
            assert "another full backup is in progress" in beside.health()
    finally:
        faults.end()
        assert create.wait(DEADLINE) == 0
    assert "is intact" in backup("verify")


def test_a_full_disk_is_told_and_loses_nothing(member, backup, faults):
    with backup.serving():
        backup.wait("up to")
        faults.begin("full")
        member.client.put(b"k", b"v")
        backup.wait("FAILED")
        assert "no space" in backup("create", code=6).lower()
        faults.end()
        backup.write(member, b"later", 1)
    assert backup.restored_hash() == member.client.hash_kv()[0] and not [*backup.folder.rglob("*.part")]


def test_changes_leave_room_for_the_member(member, backup):
    (backup.folder / "backups").mkdir()
    small = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs -o size=8m backups backups && exec "$@"', "sh"]
    with backup.serving("--verify=never", before=small):
        backup.wait("up to")

        def is_refused():
            member.client.put(b"k", bytes(1 << 20))
            return "needs twice its size" in backup.health()

        poll(is_refused, backup.health, 0.2)


@pytest.mark.slow
@pytest.mark.timeout(400)
def test_another_host_takes_over(member, backup):
    def host(name):
        return ["unshare", "--uts", "sh", "-c", f'hostname {name}; exec "$@"', "sh"]

    other = Backup(member, backup.folder)
    with backup.serving("--shared", before=host("first")) as first:
        backup.wait("up to")
        backup.write(member, b"a", 1)
        with other.serving("--shared", before=host("second")):
            other.wait("another host")
            first.kill()
            first.wait()
            member.client.put(b"between", b"v")
            poll(lambda: metric(other.port, "quorate_backup_stands_by") == 0, "it takes over", 1, seconds=220)
            other.write(member, b"b", 1)
    assert len(backup.files("full-*.json")) == 1 and backup.restored_hash() == member.client.hash_kv()[0]


def test_a_gap_in_the_changes_is_reported(member, backup, capfd):
    for prefix in (b"first", b"resumed"):
        member.client.put(b"while stopped", b"v")
        with backup.serving():
            backup.write(member, prefix, 1)
            assert metric(backup.port, "quorate_backup_last_gap_age_seconds") == float("inf")
    stored = member.client.revision()
    for _ in range(3):
        member.client.compact(member.client.put(b"lost", b"v")["header"]["revision"])
    with backup.serving():
        poll(lambda: metric(backup.port, "quorate_backup_last_gap_age_seconds") < 3600, "the gap is reported")
    (warning,) = [line for line in capfd.readouterr().err.splitlines() if "has a gap" in line]
    assert f"between revision {stored} and the next full backup" in warning and "compacted" in warning
