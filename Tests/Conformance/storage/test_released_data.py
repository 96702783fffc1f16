"""Data directories that released versions wrote open with all their contents."""

import json

import pytest

from harness.daemon import quorate
from harness.hosts import run
from harness.namespaces import private_network
from harness.released_files import ctl, damage_reports, expected, granted_ttls, query, start, unpack


@pytest.mark.parametrize("version", ["3.5", "3.6", "3.7"])
@pytest.mark.parametrize("commit", ["489d1dd", "95a279df"])
def test_a_released_data_directory_opens_whole(daemons, tmp_path, commit, version):
    stored, name = expected(f"{commit}/data")[version], f"m{version}"
    environment = unpack(f"{commit}/data-{version}", tmp_path)
    member = daemons(quorate(version), "member", name=name, data_dir=tmp_path / name, environment=environment)
    leases = [int(lease, 16) for lease in stored["leases"]]

    def check(*flags: object) -> None:
        hashed = query(member, "endpoint", "hashkv", *flags)[0]["HashKV"]
        assert (hashed["hash"], hashed["compact_revision"]) == (stored["hash"], stored["compact_revision"])
        assert granted_ttls(member) == dict(zip(leases, [90_000_000, 80_000_000], strict=True))
        assert "keys([leased80000000])" in ctl(member.endpoint, "lease", "timetolive", stored["leases"][1], "--keys").stdout
        members = query(member, "member", "list")["members"]
        assert [(each["ID"], each["name"]) for each in members] == [(int(stored["member"], 16), name)]
        assert [ctl(member.endpoint, kind, "list").stdout for kind in ("user", "role", "alarm")] == [""] * 3

    with private_network():
        # This reads the whole WAL. A member would only log a record that it cannot read and does not need.
        inspected = json.loads(run("recover", "--data-dir", member.data_dir).stdout)
        assert (inspected["member"], inspected["refusals"]) == (stored["member"], [])
        start(member)
        check()
        # The next start reads files to which both versions have written.
        revision = query(member, "put", "later", "value")["header"]["revision"]
        member.kill()
        start(member)
        check("--rev", revision - 1)
        assert ctl(member.endpoint, "get", "later").stdout == "later\nvalue\n"
    assert not damage_reports(member.log_text())
