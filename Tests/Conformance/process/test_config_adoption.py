"""`quorate adopt-etcd`: what an environment file meant to systemd, it means to the unit that goes on."""

import contextlib
import subprocess

import pytest

from harness import releases, tls
from harness.daemon import etcd, poll, quorate
from harness.debian import DebianHosts
from harness.hosts import run
from harness.reports import report
from harness.timing import DEADLINE

FILE = """\
# Settings of etcd, größer
ETCD_DATA_DIR="/srv/etcd data"
ETCD_INITIAL_CLUSTER=s1=http://a:1,\\
s2=http://b:1
DAEMON_ARGS="--initial-cluster-token 'a b' \\
  --snapshot-count=5000"
"""

FORMS = {
    "clean": FILE.encode(),
    "windows": FILE.replace("\n", "\r\n").replace("\\\r\n", "\\\n").encode(),
    "mark": ("\ufeff" + FILE).encode(),
    "latin-1 comment": FILE.encode("latin-1"),
    "no last line end": FILE.rstrip("\n").encode(),
}


@pytest.fixture
def host(daemons, reference, tmp_path):
    """A host's files, with the data that an etcd left."""
    root = tmp_path / "root"
    data = root / "srv" / "etcd data"
    data.mkdir(parents=True)
    daemons(etcd(reference), "left", data_dir=data).start().stop()
    (root / "etc" / "default").mkdir(parents=True)
    (root / "etc" / "hostname").write_text("# a comment\r\nnode-1\r\n")
    return root


def adopt(root):
    return subprocess.run([quorate().command[0], "adopt-etcd", "--root", str(root)], capture_output=True, text=True, timeout=DEADLINE)


def test_every_form_of_the_file_means_the_same(host):
    settings = host / "etc" / "default"
    for form, content in FORMS.items():
        (settings / "etcd").write_bytes(content)
        done = adopt(host)
        assert done.returncode == 0, (form, done.stderr)
        written = (settings / "quorate-member").read_text()
        assert 'ETCD_DATA_DIR="/srv/etcd data"\n' in written, form
        assert 'ETCD_INITIAL_CLUSTER="s1=http://a:1,s2=http://b:1"\n' in written, form
        assert 'ETCD_NAME="node-1"\n' in written, form
        assert "DAEMON_ARGS=\"--initial-cluster-token 'a b'   --snapshot-count=5000\"\n" in written, form
        unit = host / "etc/systemd/system/quorate-member.service.d/adopted-etcd.conf"
        assert 'ReadWritePaths="/srv/etcd data"\n' in unit.read_text(), form


def test_a_repeated_adoption_changes_nothing(host):
    settings = host / "etc" / "default"
    (settings / "etcd").write_text(FILE)
    (settings / "quorate-member").write_text("# original\n")
    assert [report(run, "adopt-etcd", "--root", host)["changed"] for _ in range(2)] == [True, False]
    assert (settings / "quorate-member.before-adoption").read_text() == "# original\n"


def test_what_systemd_did_not_read_is_named(host):
    for content, word in [
        (FILE.encode("utf-16"), "UTF-16"),
        (b"\xef\xbb\xbfETCD_DATA_DIR=/srv/x\n", "byte-order mark"),
        (b"ETCD_NAME=gr\xfcn\n", "line 1 is not UTF-8"),
    ]:
        (host / "etc" / "default" / "etcd").write_bytes(content)
        done = adopt(host)
        assert done.returncode == 1 and word in done.stderr, done.stderr
        assert not (host / "etc" / "default" / "quorate-member").exists()


def test_settings_that_have_done_their_work_do_not_stand_in_the_way(host):
    spent = "ETCD_DATA_DIR='/srv/etcd data'\nETCD_DISCOVERY=https://discovery.example/token\nETCD_DISCOVERY_FALLBACK=exit\nETCD_LOGGER=capnslog\n"
    (host / "etc" / "default" / "etcd").write_text(spent)
    done = adopt(host)
    assert done.returncode == 0, done.stderr
    written = (host / "etc" / "default" / "quorate-member").read_text()
    assert "DISCOVERY" not in written and "LOGGER" not in written, written


def test_a_purge_of_etcd_server_leaves_the_data(host):
    """It deletes /var/lib/etcd, which becomes a link to what it was."""
    home = host / "var" / "lib" / "etcd"
    home.parent.mkdir(parents=True)
    (host / "srv" / "etcd data").rename(home)
    (host / "etc" / "default" / "etcd").write_text("ETCD_DATA_DIR=/var/lib/etcd\n")
    done = adopt(host)
    assert done.returncode == 0, done.stderr
    assert (home / "member" / "snap" / "db").exists() and str(home.readlink()) == "etcd-adopted"
    home.unlink()
    assert (host / "var/lib/etcd-adopted/member/snap/db").exists()


def test_etcd_server_is_adopted_only_with_the_package_that_repairs_its_purge(host):
    (host / "etc/default/etcd").write_text(FILE)
    scripts = host / "var/lib/dpkg/info"
    scripts.mkdir(parents=True)
    (scripts / "etcd-server.postrm").touch()
    installer = host / "usr/local/share/quorate/install.sh"
    installer.parent.mkdir(parents=True)
    installer.touch()
    done = adopt(host)
    assert done.returncode == 1 and "needs Quorate's Debian package" in done.stderr, done
    assert not (host / "etc/default/quorate-member").exists()
    installer.unlink()
    done = adopt(host)
    assert done.returncode == 0 and "do not purge etcd-server" in done.stdout, done
    (scripts / "quorate.postinst").touch()
    assert "do not purge" not in adopt(host).stdout


def test_private_settings_stay_private(host):
    source, written, before = (host / "etc/default" / name for name in ("etcd", "quorate-member", "quorate-member.before-adoption"))
    for mode in (0o640, 0o600):
        source.write_text(f"{FILE}ETCD_NAME=n{mode}\n")
        source.chmod(mode)
        assert adopt(host).returncode == 0
        assert written.stat().st_mode & 0o777 == mode
    assert before.stat().st_mode & 0o777 == 0o640


def test_the_v2_api_stops_an_adoption_and_no_member(host, daemons):
    (host / "etc/default/etcd").write_text(FILE + "ETCD_ENABLE_V2=true\n")
    done = adopt(host)
    assert done.returncode == 1 and "--enable-v2" in done.stderr, done
    member = daemons(quorate("3.5"), "m", flags=["--enable-v2"]).start()
    poll(lambda: any("no effect" in line and "--enable-v2" in line for line in member.log_text().splitlines()), "a notice")


def test_the_plan_is_told_before_etcd_stops(daemons, reference, tmp_path):
    release = releases.newest("3.4") or pytest.skip("no etcd 3.4 in ETCD_REFERENCE_DIR")
    with contextlib.closing(DebianHosts(daemons, reference, tmp_path)) as debian:
        debian.found_by(release.etcd, count=1)
        node = debian["node1"]
        context = debian.authority.context(debian.pair)
        poll(lambda: "3.4.0" in str(tls.get(node.daemon.client_url, context, "/version")), "the cluster has a version")
        words = [quorate().command[0], "adopt-etcd", "--start", "--root", node.folder]
        said = subprocess.run(words, capture_output=True, text=True, timeout=DEADLINE, env=debian.environment(node), check=True).stdout
    before, after = said.split("systemctl disable --now etcd")
    assert "no member can roll back" in before and "no member can roll back" not in after, said
