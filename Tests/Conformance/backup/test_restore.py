"""What `backup restore` chooses, how it fetches it, and the directories that it makes."""

import contextlib
import hashlib
import json
import os
import pathlib
import pty
import re
import select
import shutil
import signal
import socket
import struct
import subprocess
import time
import urllib.parse

import pytest

from harness import releases
from harness.backup import Backup
from harness.client import message
from harness.daemon import poll, quorate
from harness.faults import Faults, library
from harness.pki import Authority
from harness.storage import Rclone
from harness.strict_bucket import Handler, serving
from harness.timing import DEADLINE


@pytest.fixture
def member(daemons):
    member = daemons(quorate(), "m").start()
    member.client.put(b"k", b"v")
    return member


@pytest.fixture
def backup(member, tmp_path):
    return Backup(member, tmp_path)


def start_of(printed):
    cluster, revision = re.search(r"Cluster (\w+) starts at revision (\d+)", printed).groups()
    return cluster, int(revision)


def test_the_cluster_id_depends_on_the_data(daemons, member, backup, tmp_path):
    """All of these backups are at the same revision."""

    def restored(name):
        backup("create", "--name", name)
        return start_of(backup("restore", name, "--data-dir", name))

    member.client.put(b"k", b"w")
    first = restored("first")
    member.client.compact(3)
    assert restored("compacted") == first
    member.client.grant(600)
    leased = restored("leased")
    backup.ctl("user", "add", "alice", "--no-password")
    found = [first, leased, restored("user"), start_of(backup("restore", "first", "--data-dir", "b", "--bump-revision", 7))]
    assert len({cluster for cluster, _ in found}) == 4
    again = daemons(quorate(), "again", data_dir=tmp_path / "first").start()
    assert ("%x" % (again.client.status()["header"]["cluster_id"] % (1 << 64)), again.client.revision()) == first


def test_a_second_restore_goes_past_every_revision(daemons, backup, tmp_path):
    backup("create", "--name", "good")
    old = re.search(r"cluster (\w+)", backup("list"))[1]
    assert start_of(backup("restore", "--data-dir", "one"))[1] == 1_000_000_002
    again = daemons(quorate(), "again", data_dir=tmp_path / "one").start()
    again.client.put(b"k", b"w")
    Backup(again, tmp_path)("create")
    printed = backup("restore", "good", "--cluster-id", old, "--data-dir", "two")
    assert "at revision 2000000002 (--bump-revision 2000000000)" in printed
    assert "--bump-revision 2000000000 --mark-compacted" in backup("restore", "good", "--output", "good.db")
    assert "will miss changes" in backup.attempt("restore", "good", "--data-dir", "three", "--bump-revision", 5).stderr


def test_a_restore_does_not_guess(member, backup):
    ids = []
    for value in (b"1", b"2"):
        member.client.put(b"k", value)
        ids.append(backup("create", "--name", "nightly").split()[0])
    ids.append(backup("create").split()[0])
    for words in (
        ["nightly"],
        [""],
        ["weekly"],
        ["--revision", 99],
        ["--revision", 0],
        ["--cluster-id", "abc"],
        ["--at", "1 week ago"],
    ):
        refusal = backup("restore", *words, "--output", "x.db", code=1)
        assert "Available backups" in refusal and ids[0] in refusal and ids[1] in refusal, refusal
    assert "revision 3 " in backup("restore", ids[0], "--output", "x.db")
    backup.files(f"full-{ids[2]}.json")[0].write_text("{")
    assert "may be the newest backup" in backup("restore", "--output", "y.db", code=1)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can change owners")
@pytest.mark.parametrize("command", ["backup", "snapshot"])
def test_a_fresh_volume_of_another_user(backup, tmp_path, command):
    def restore(*words):
        source = ["backup", "restore", *backup.place] if command == "backup" else ["snapshot", "restore", "x.db"]
        return subprocess.run(backup.words(*source, *words), cwd=tmp_path, capture_output=True, text=True, timeout=DEADLINE)

    backup("create")
    backup("restore", "--output", "x.db")
    for name in ("volume", "parent"):
        (tmp_path / name).mkdir()
        os.chown(tmp_path / name, 1234, 5678)
    (tmp_path / "volume/lost+found").mkdir()
    assert restore("--data-dir", "volume", "--wal-dir", "logs/wal").returncode == 0
    assert restore("--data-dir", "parent/a/b", "--wal-dir", tmp_path / "parent/a/b/log").returncode == 0
    assert sorted(os.listdir(tmp_path / "volume")) == ["lost+found", "member"]
    made = [path for name in ("volume/member", "logs", "parent") for path in [tmp_path / name, *(tmp_path / name).rglob("*")]]
    assert [path.suffix for path in made].count(".wal") == 2
    assert {(path.stat().st_uid, path.stat().st_gid) for path in made} == {(1234, 5678)}
    assert (tmp_path / "volume/lost+found").stat().st_uid == 0
    assert "not empty" in restore("--data-dir", "volume").stderr


@pytest.mark.parametrize("sent", [signal.SIGTERM, signal.SIGKILL])
def test_an_interrupted_restore_leaves_no_member(backup, tmp_path, tmp_path_factory, sent):
    faults = Faults(backup, library(tmp_path_factory.getbasetemp()))
    backup("create")
    (tmp_path / "empty").mkdir()
    for name in ("new", "empty"):
        faults.begin("hang", ".wal")
        process = backup.spawn("restore", "--data-dir", name)
        try:
            poll(lambda: faults.content("hung"), "the WAL is synced")
        finally:
            process.send_signal(sent)
            process.wait(DEADLINE)
            faults.end()
        assert not (tmp_path / "new").exists() if name == "new" else not (tmp_path / "empty/member").exists()
        assert sent == signal.SIGKILL or not [*tmp_path.rglob(".quorate-scratch-*")]
        backup("restore", "--data-dir", name)
        assert os.listdir(tmp_path / name) == ["member"] and not [*tmp_path.rglob(".quorate-scratch-*")]


def test_progress_is_shown_on_a_terminal_only(backup, tmp_path):
    backup("create")
    assert backup.attempt("verify").stderr == ""
    for words, shown in [(["verify"], b"unpacking backup"), (["restore", "--data-dir", "d"], b"writing the data directory: ")]:
        ours, theirs = pty.openpty()
        with open(ours, "rb", buffering=0) as terminal, open(theirs, "wb") as errors:
            subprocess.run(
                backup.words("backup", *words, *backup.place), stderr=errors, cwd=tmp_path, timeout=DEADLINE, check=True
            )
            assert select.select([terminal], [], [], DEADLINE)[0] and shown in terminal.read(4096)


def add_changes(folder, count):
    """Appends `count` change files of one put each, a second apart, to the only full backup. Returns its manifest."""
    (path,) = folder.glob("*/full-*.json")
    full = json.loads(path.read_text())
    for step in range(1, count + 1):
        revision = full["revision"] + step
        key, value = (
            struct.pack(">qcq", revision, b"_", 0),
            message((1, b"key%d" % step), (2, revision), (3, revision), (4, 1), (5, b"v")),
        )
        rows = b"".join(struct.pack(">I", len(part)) + part for part in (key, value))
        # A zstd frame with one uncompressed block.
        packed = bytes.fromhex("28b52ffd0058") + (len(rows) << 3 | 1).to_bytes(3, "little") + rows
        header = {"format": 1, "cluster": full["cluster"], "timeline": full["timeline"], "first": revision, "last": revision}
        header |= {"moments": [[full["taken"] + step, revision]], "sha256": hashlib.sha256(packed).hexdigest()}
        (path.parent / f"changes-{full['timeline']}-{revision:019}-{revision:019}").write_bytes(
            json.dumps(header).encode() + b"\n" + packed
        )
    return full


@pytest.mark.parametrize("count, latency", [(300, 0.01), pytest.param(10_000, 0.03, marks=pytest.mark.slow)])
def test_change_files_are_fetched_once_and_concurrently(backup, tmp_path, count, latency):
    backup("create")
    folder = tmp_path / "backups"
    full = add_changes(folder, count)
    names = sorted(str(path.relative_to(folder)) for path in folder.glob("*/*-*"))
    fetched, running, concurrency = [], set(), []

    class Bucket(Handler):
        def do_GET(self):
            running.add(self)
            concurrency.append(len(running))
            time.sleep(latency)
            running.remove(self)
            url = urllib.parse.urlsplit(self.path)
            if name := url.path.removeprefix("/bucket").lstrip("/"):
                fetched.append(name)
                return self.respond(200, (folder / name).read_bytes())
            after = urllib.parse.parse_qs(url.query).get("continuation-token", [""])[0]
            page = [name for name in names if name > after][:1000]
            text = "".join(f"<Contents><Key>{name}</Key><Size>1</Size></Contents>" for name in page)
            if len(page) == 1000:
                text += f"<IsTruncated>true</IsTruncated><NextContinuationToken>{page[-1]}</NextContinuationToken>"
            self.respond(200, f"<ListBucketResult>{text}</ListBucketResult>".encode())

    needed = count - 100
    # The restore does not need this file, though the search among 300 reads it.
    (folder / names[needed + 25]).write_bytes(b"damaged")
    with serving(Bucket) as address:
        backup.environment |= {
            "AWS_ENDPOINT_URL": f"http://{address}",
            "AWS_ACCESS_KEY_ID": "id",
            "AWS_SECRET_ACCESS_KEY": "secret",
        }
        backup.place = ["--to=s3://bucket", f"--spool-dir={tmp_path}/spool"]
        at = time.strftime("%Y-%m-%d %H:%M:%S.5+01:00", time.gmtime(full["taken"] + needed + 3600))
        assert f"revision {full['revision'] + needed} " in backup("restore", "--at", at, "--output", "x.db")
    changes = [name for name in fetched if "changes-" in name]
    assert len(set(changes)) == len(changes) <= needed + count.bit_length() + 1 and max(concurrency) > 1
    status = subprocess.run(backup.words("snapshot", "status", tmp_path / "x.db", "-w", "json"), capture_output=True, check=True)
    assert json.loads(status.stdout)["revision"] == full["revision"] + needed


def test_https_goes_through_a_tunnel(backup, tmp_path):
    tunnels = []

    class Proxy(Handler):
        def do_CONNECT(self):
            if self.headers["Proxy-Authorization"] != "Basic dXNlcjpwQHNz":
                return self.respond(407)
            tunnels.append(self.path)
            self.close_connection = True
            with socket.create_connection(("127.0.0.1", store.port)) as server, contextlib.suppress(OSError):
                self.wfile.write(b"HTTP/1.1 200 Connection established\r\n\r\n")
                other = {server: self.connection, self.connection: server}
                while (ready := select.select(other, [], [], DEADLINE)[0]) and (data := ready[0].recv(65536)):
                    other[ready[0]].sendall(data)

    authority = Authority(tmp_path / "pki")
    store = Rclone(tmp_path / "store", authority.issue("store"))
    try:
        with serving(Proxy) as address:
            backup.environment = {
                name: value for name, value in backup.environment.items() if not name.lower().endswith("_proxy")
            }
            backup.environment |= store.environment | {
                "AWS_CA_BUNDLE": str(authority.certificate),
                "HTTPS_PROXY": f"http://user:p%40ss@{address}",
            }
            backup.place = ["--to=s3://bucket", f"--spool-dir={tmp_path}/spool"]
            backup("create")
            assert set(tunnels) == {f"127.0.0.1:{store.port}"}
            backup.environment["HTTPS_PROXY"] = f"user:wrong@{address}"
            refusal = backup("list", code=6)
            assert "407" in refusal and "wrong" not in refusal
            backup.environment["NO_PROXY"] = "example.org, 127.0.0.0/8"
            assert "revision 2" in backup("list")
    finally:
        store.stop()


@pytest.mark.parametrize("has_data", [True, False])
def test_a_purge_keeps_data_and_backups(tmp_path, has_data):
    """Runs the package's script below a root of its own, with stand-ins for the commands that change the host."""
    script = re.sub(r"(?<= )/(var|etc|run)/", rf"{tmp_path}/\1/", (releases.ROOT / "packaging/debian/postrm").read_text())
    commands = "".join(f'{name}() {{ echo "{name} $*" >> {tmp_path}/calls; }}\n' for name in ("getent", "userdel", "groupdel"))
    (tmp_path / "bin").mkdir()
    for name in ("rm", "rmdir", "find", "ls"):
        (tmp_path / "bin" / name).symlink_to(shutil.which(name))
    state = tmp_path / "var/lib/quorate"
    for name in ("member", "backup", "proxy"):
        (state / name).mkdir(parents=True)
        if has_data:
            (state / name / "file").touch()
    done = subprocess.run(
        ["/bin/sh", "-c", commands + script, "postrm", "purge"],
        env={"PATH": f"{tmp_path}/bin"},
        capture_output=True,
        text=True,
        check=True,
    )
    kept = [pathlib.Path(line.strip()) for line in done.stdout.splitlines()[1:]]
    assert kept == ([state / "backup", state / "member"] if has_data else []) and state.exists() == has_data
    assert all((path / "file").exists() for path in kept)
    assert ("userdel quorate\n" in (tmp_path / "calls").read_text()) != has_data
