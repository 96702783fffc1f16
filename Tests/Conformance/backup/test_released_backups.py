"""Backups that released versions wrote restore to every recorded state."""

import json

import pytest

from harness.daemon import quorate
from harness.hosts import run
from harness.namespaces import private_network
from harness.released_files import ctl, expected, granted_ttls, query, start, unpack

pytestmark = [pytest.mark.parametrize("kind", ["plain", "encrypted"]), pytest.mark.parametrize("commit", ["377cd28", "95a279df"])]
ROOT, APP = "--user=root:root-password", "--user=app:app-password"


@pytest.fixture
def backup(tmp_path, commit, kind):
    """Runs a subcommand of `quorate backup` on the unpacked files."""
    environment = unpack(f"{commit}/backups", tmp_path)
    source = ["--from", tmp_path / kind, *(["--identity", tmp_path / "identity.txt"] if kind == "encrypted" else [])]
    with private_network():
        yield lambda *words: run("backup", *words, *source, env=environment)


def test_released_backups_restore_by_revision_time_and_name(backup, tmp_path, commit):
    stored, snapshot = expected(f"{commit}/backups"), tmp_path / "restored.db"
    targets = [
        *((["--revision", revision], int(revision)) for revision in stored["hashes"]),
        *((["--at", time], revision) for time, revision in stored["times"].items()),
        *(([name], revision) for name, revision in stored["names"].items()),
    ]
    for words, revision in targets:
        backup("restore", *words, "--output", snapshot)
        hashed = json.loads(run("utl", "hashkv", snapshot, "-w", "json").stdout)
        assert (hashed["hashRevision"], hashed["hash"]) == (revision, stored["hashes"][str(revision)]), words
        snapshot.unlink()
    backup("verify", "latest", "--rehearse")


def test_a_member_starts_from_released_backups_with_their_leases_and_users(backup, daemons, commit):
    stored, member = expected(f"{commit}/backups"), daemons(quorate(), "member")
    cluster = ["--initial-cluster", f"{member.name}={member.peer_url}", "--initial-advertise-peer-urls", member.peer_url]
    backup("restore", "--data-dir", member.data_dir, "--bump-revision", 0, *cluster)
    start(member)
    assert query(member, "endpoint", "hashkv", ROOT)[0]["HashKV"]["hash"] == stored["hashes"][str(stored["names"]["latest"])]
    assert granted_ttls(member, ROOT) == {int(lease): ttl for lease, ttl in stored["leases"].items()}
    assert query(member, "user", "list", ROOT)["users"] == ["app", "root"]
    assert query(member, "user", "get", "app", ROOT).get("roles", []) == stored["roles"]
    for role in stored["roles"]:
        ctl(member.endpoint, "put", f"/{role}/later", "value", APP)
    assert "permission denied" in ctl(member.endpoint, "put", "other", "value", APP, code=1).stderr
    assert "user name is empty" in ctl(member.endpoint, "put", "other", "value", code=1).stderr
