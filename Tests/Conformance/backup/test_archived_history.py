"""`ctl history --from` finds a deletion in the backups, and prints a command that undoes it."""

import json
import os
import pathlib
import re
import shutil
import subprocess

import pytest

from harness.backup import BINARY, Backup, age_key, quiet_second
from harness.client import ALL_KEYS
from harness.daemon import quorate
from harness.storage import SECRET, Rclone
from harness.timing import DEADLINE


@pytest.fixture
def member(daemons):
    return daemons(quorate(), "m", flags=["--bcrypt-cost=4"]).start()


@pytest.fixture
def backup(member, tmp_path):
    return Backup(member, tmp_path)


def run(backup, words, environment, code=0):
    done = subprocess.run(words, input="", capture_output=True, text=True, timeout=DEADLINE, env=environment, cwd=backup.folder)
    assert done.returncode == code, done
    return done


def history(backup, *words, source=("--from", "backups"), code=0):
    return run(backup, backup.words("ctl", "history", *source, *words), backup.environment, code)


def paste(backup, found, **variables):
    """Runs the last line of the output in a shell that does not know the endpoints."""
    command = found.stdout.splitlines()[-1]
    assert "--endpoints" in command
    environment = {name: value for name, value in backup.environment.items() if name != "ETCDCTL_ENDPOINTS"}
    environment |= variables | {"BINARY": str(pathlib.Path(BINARY).resolve())}
    return run(backup, ["bash", "-c", 'quorate() { "$BINARY" "$@"; }\n' + command], environment).stdout


def contents(member):
    return {pair["key"]: pair["value"] for pair in member.client.range(*ALL_KEYS).get("kvs", [])}


@pytest.mark.parametrize("key_by_key", [False, True])
def test_the_printed_command_restores_a_busy_prefix(member, backup, key_by_key):
    client = member.client
    client.grant(3600, id=7)
    for number in range(20):
        client.put(b"/app/session/%d" % number, b"v", lease=7)
    with backup.serving():
        backup.wait("up to")
        backup.write(member, b"/app/data/", 12)
        client.put(b"/app-other", b"v")
        client.put(b"/app/data/3", b"last value")
        lost = {key: value for key, value in contents(member).items() if b"data" in key}
        for words in [[key] for key in lost] if key_by_key else [[b"/app/data/", b"/app/data0"]]:
            client.delete(*words)
        client.delete(b"/app-other")
        client.put(b"/app/data/0", b"written since")
        backup.ctl("lease", "revoke", "7")
        backup.write(member, b"/app/new", 2)
    client.compact(client.revision())
    now = contents(member)
    found = history(backup, "/app/", "--prefix")
    revisions = "revisions 36 to 47" if key_by_key else "revision 36"
    assert re.search(f'^{revisions}  .*Z  DELETE  12 keys with the prefix "/app/data/"$', found.stdout, re.M)
    assert "\nlast value\n" in found.stdout and "/app-other" not in found.stdout and not found.stderr
    assert " --prefix /app/data/ " in found.stdout.splitlines()[-1]
    assert "last value" not in history(backup, "/app/", "--prefix", "--keys-only").stdout
    lines = [json.loads(line) for line in history(backup, "/app/data/3", "-w", "json").stdout.splitlines()]
    assert [line["type"] for line in lines] == ["BACKUP", "PUT", "PUT", "DELETE", "END", "RESTORE"]
    assert lines[-1]["revision"] == lines[3]["kv"]["mod_revision"] - 1
    assert "11 added, 0 changed, 0 deleted" in paste(backup, found) and contents(member) == lost | now


def test_odd_keys_in_full_backups_alone(member, backup):
    keys = [b"it's $HOME *", b"--dry-run", b"\xffa\n\x1b'\\\n", "'\u0301,é".encode()]
    for key in keys:
        member.client.put(key, b"v")
        member.client.put(key + b"2", b"v")
    backup("create")
    member.client.delete(*ALL_KEYS)
    member.client.compact(10)
    assert "No deletion was found" in history(backup, "it", "--prefix").stdout
    backup("create")
    for key in keys:
        found = history(backup, "--", os.fsdecode(key))
        assert "revision 10  GAP" in found.stdout and "\x1b" not in found.stdout
        paste(backup, found)
    assert set(contents(member)) == set(keys) and not list(backup.folder.rglob(".quorate-scratch-*"))


def test_gaps_are_named_and_avoided(member, backup):
    with backup.serving():
        backup.wait("up to")
        backup.write(member, b"ka", 1)
        backup.write(member, b"kb", 1)
        member.client.delete(b"k", b"l")
        backup.write(member, b"other", 1)
    (file,) = backup.files("changes-*03")
    file.write_bytes(file.read_bytes()[:-1])
    found = history(backup, "k", "--prefix")
    assert f"{file.name}: SHA-256 mismatch" in found.stderr and "a gap at revision 3" in found.stderr
    assert "the last revision that can be restored is 2" in found.stdout and "1 added" in paste(backup, found)
    file.unlink()
    assert history(backup, "k", "--prefix").stdout == found.stdout
    quiet_second()
    assert "DELETE" not in history(backup, "k", "--prefix", "--since", "0s ago").stdout


def test_an_encrypted_bucket_with_a_context_and_a_password(member, backup, tmp_path):
    store = Rclone(tmp_path / "store")
    try:
        backup.environment |= store.environment
        settings = {"to": "s3://bucket/a b", "spool-dir": str(tmp_path / "spool"), "encrypt-to": age_key(tmp_path / "my key")}
        (tmp_path / "backup.yaml").write_text("".join(f"{name}: {value}\n" for name, value in settings.items()))
        backup.place = ["--config-file=backup.yaml"]
        with backup.serving():
            backup.wait("up to")
            backup.write(member, b"k", 2)
            member.client.delete(b"k", b"l")
            backup.write(member, b"other", 1)
        age_key(tmp_path / "wrong")
        assert "--identity FILE" in history(backup, "k", source=backup.place, code=1).stderr
        assert "identit" in history(backup, "k", "--identity=wrong", source=backup.place, code=1).stderr
        for words in ("user add root:hunter2", "user grant-role root root", "auth enable"):
            backup.ctl(*words.split())
        (tmp_path / "quorate").mkdir()
        (tmp_path / "quorate/ctl.yaml").write_text(
            f"contexts:\n  c:\n    endpoints: {backup.environment.pop('ETCDCTL_ENDPOINTS')}\n"
        )
        backup.environment["XDG_CONFIG_HOME"] = str(tmp_path)
        for key, source, login in (
            ("k0", backup.place, ["--user=root:hunter2"]),
            ("k1", ["--from", settings["to"], "--spool-dir", settings["spool-dir"]], ["--user=root", "--password=hunter2"]),
        ):
            found = history(backup, key, "--identity=my key", "--context=c", *login, source=source)
            assert "ETCDCTL_PASSWORD" in found.stderr and not any(
                secret in found.stdout + found.stderr for secret in ("hunter2", SECRET)
            )
            assert "1 added" in paste(backup, found, ETCDCTL_PASSWORD="hunter2")
    finally:
        store.stop()


def test_several_clusters_and_none_running(daemons, member, backup, tmp_path):
    backup.ctl("put", "k", "mine")
    backup("create")
    own = backup.files("full-*")[0].parent.name
    other = Backup(daemons(quorate(), "second").start(), tmp_path)
    assert "name it with --cluster-id" in history(other, "k", code=1).stderr
    other.ctl("put", "k", "theirs")
    other("create")
    found = history(backup, "k").stdout
    assert "mine" in found and "theirs" not in found
    assert "skipped the backups of other clusters" in history(backup, "k").stderr
    member.stop()
    assert "several clusters" in history(backup, "k", code=1).stderr
    assert history(backup, "k", "--cluster-id", own).stdout == found


def test_the_command_names_the_timeline_of_a_reused_revision(member, backup, tmp_path):
    member.client.put(b"base", b"v")
    member.stop()
    shutil.copytree(member.data_dir, tmp_path / "copy")
    for prefix in (b"first", b"second"):
        member.start()
        with backup.serving():
            backup.wait("up to")
            backup.write(member, prefix, 2)
            member.client.delete(prefix, prefix + b"z")
            backup.write(member, b"~" + prefix, 1)
        member.stop()
        shutil.rmtree(member.data_dir)
        shutil.copytree(tmp_path / "copy", member.data_dir)
    member.start()
    for prefix in ("first", "second"):
        assert "2 added" in paste(backup, history(backup, prefix, "--prefix"))


def test_wrong_arguments(backup):
    backup("create")
    assert "add --prefix" in history(backup, "/app/").stderr
    assert "must not be empty" in history(backup, "", "--prefix", code=128).stderr
    assert "--since: expected a time" in history(backup, "k", "--since=noon", code=128).stderr
    for flag, message in (("--prefix", "add --from"), ("--from=", "must not be empty"), ("--from=typo", "existing directory")):
        assert message in history(backup, "k", source=[flag], code=128).stderr
