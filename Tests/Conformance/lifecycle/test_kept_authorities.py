"""No command deletes what may be the last copy of a CA key."""


def keys(host, pattern):
    return [path.read_text() for path in sorted(host.folder.glob(f"{pattern}/client-ca.key"))]


def test_the_advice_for_a_restore_keeps_the_cas(hosts, tmp_path):
    host, other = hosts.first(), hosts.first()
    host.ctl("snapshot", "save", tmp_path / "saved.db")
    host.kill()
    before = keys(host, "pki")
    assert "leave --force" in host.init("--from-backup", tmp_path / "saved.db", code=1).stderr
    assert "last copy" in host("leave", "--force").stderr
    host("leave", "--force")
    assert not list(host.folder.glob("pki*/member.key"))
    host.init("--from-backup", tmp_path / "saved.db")
    assert keys(host, "pki") == keys(host, "pki.left-*") == before

    # Joining another cluster replaces the CAs too.
    third = hosts.new()
    third.init()
    before = keys(third, "pki")
    assert "last copy" in third.join(other.invite()).stderr
    assert keys(third, "pki.left-*") == before != keys(third, "pki")
