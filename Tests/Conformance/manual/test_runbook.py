"""Every page of the runbook: its commands do what it says."""

import contextlib
import json
import pathlib
import re
import signal
import subprocess
import time
import urllib.request

import grpc
import pytest

from harness import releases
from harness.client import put_request
from harness.daemon import poll
from harness.damage import flip_entry
from harness.debian import DebianHosts
from harness.deployment import binary_under_test
from harness.runbook import PAGES, Hosts

# No false elections on a busy machine, and true ones soon.
TIMING = {"heartbeat-interval": 50, "election-timeout": 500}
THREE = ["node1", "node2", "node3"]
CORRUPT, REMOVED, IO_ERROR = 65, 76, 74


@pytest.fixture
def hosts(daemons, reference, tmp_path):
    made = Hosts(daemons, reference, tmp_path)
    yield made
    made.close()


@pytest.fixture
def found(hosts, reference):
    """Founds a cluster from a word: "qee" is one Quorate and two of real etcd."""

    def make(word, **settings):
        programs = {"q": binary_under_test(), "e": reference.etcd}
        hosts.found([programs[each] for each in word], **TIMING, **settings)
        hosts.ctl("put", "before", "1")
        return hosts

    return make


def test_every_page_is_listed_and_tested():
    pages = {page.name for page in PAGES.glob("*.md")} - {"README.md"}
    assert set(re.findall(r"^\| \[.*?\]\(([\w-]+\.md)\) \|", (PAGES / "README.md").read_text(), re.M)) == pages
    tests = pathlib.Path(__file__).read_text()
    assert not [page for page in pages if f'"{page}"' not in tests]


def prepare(hosts, name):
    """Installs and configures Quorate on a new host."""
    hosts[name].install(binary_under_test())
    hosts.run("grow-and-shrink.md", "Prepare a new host", node2=name)


def test_swap_in_and_out(found):
    hosts = found("eee", unit="etcd")
    page = "swap-in-and-out.md"
    hosts.run(page, "")
    for direction, section in (("In", "Migrate each member"), ("Out", "Roll back")):
        for number, name in enumerate(THREE):
            hosts.run(page, section, node1=name)
            hosts.ctl("put", f"{direction}{number}", name)
            swapped = THREE[: number + 1]
            for each in THREE:
                runs = hosts[each].etcd.readlink() == pathlib.Path(binary_under_test())
                assert runs == ((each in swapped) == (direction == "In"))
    hosts.agree(THREE, before="1", In0="node1", In2="node3", Out2="node3")


@pytest.fixture
def debian(daemons, reference, tmp_path):
    """Three hosts with Debian 12's etcd."""
    if (release := releases.newest("3.4")) is None:
        pytest.skip("no etcd 3.4 in ETCD_REFERENCE_DIR")
    with contextlib.closing(DebianHosts(daemons, reference, tmp_path)) as made:
        made.found_by(release.etcd)
        made.ctl("put", "before", "1")
        yield made


def adopt(debian, host):
    return subprocess.run(
        [binary_under_test(), "adopt-etcd", "--start", "--root", host.folder], capture_output=True, text=True, timeout=60,
        env=debian.environment(host),
    )  # fmt: skip


def test_from_debian_12(debian):
    page = "from-debian-12.md"
    debian.run(page, "")
    debian.run(page, "Prepare")
    said = [debian.run(page, "Migrate each host", node1=name) for name in ("node1", "node2")]
    assert "until these are migrated too: node2, node3." in said[0] and "until these are migrated too: node3." in said[1], said
    debian.run(page, "Roll back", node1="node2")
    assert [debian[name].unit for name in THREE] == ["quorate-member", "etcd", "etcd"]
    debian.agree(THREE, before="1")
    said = [debian.run(page, "Migrate each host", node1=name) for name in ("node2", "node3")]
    assert "the last etcd 3.4 member" in said[1], said
    await_cluster_version(debian, "3.5.0")
    debian.agree(THREE, before="1")


def test_no_host_moves_while_another_is_down(debian):
    debian["node2"].obey(["disable", "--now", "etcd"])
    node1 = debian["node1"]
    done = adopt(debian, node1)
    assert done.returncode == 1 and "  node2: " in done.stderr, (done.stdout, done.stderr)
    assert node1.unit == "etcd" and not (node1.folder / "etc/default/quorate-member").exists()


def test_settings_of_a_drop_in_move(debian):
    """Those of `systemctl edit etcd`."""
    node1 = debian["node1"]
    node1.obey(["disable", "--now", "etcd"])
    node1.edited = {"ETCD_SNAPSHOT_COUNT": "777"}
    node1.obey(["enable", "--now", "etcd"])
    done = adopt(debian, node1)
    assert done.returncode == 0, done.stderr
    assert 'ETCD_SNAPSHOT_COUNT="777"\n' in (node1.folder / "etc/default/quorate-member").read_text()


def test_a_host_whose_member_does_not_start_goes_back_to_etcd(debian):
    node1 = debian["node1"]
    node1.broken = "quorate-member"
    done = adopt(debian, node1)
    assert done.returncode == 1 and done.stderr.endswith("etcd was restarted.\n"), (done.stdout, done.stderr)
    assert node1.unit == "etcd"
    debian.agree(THREE, before="1")


# What the page is for takes five seconds a member.
@pytest.mark.parametrize("word, count", [("e", 3), pytest.param("q", 5, marks=pytest.mark.slow)])
def test_grow_and_shrink(found, word, count):
    """Quorate members join one of either kind."""
    hosts = found(word)
    page = "grow-and-shrink.md"
    hosts.run(page, "")
    names = list(hosts.hosts)[:count]
    for name in names[1:]:
        prepare(hosts, name)
        hosts.run(page, "Add a member", node2=name)
    hosts.ctl("put", "grown", "5")
    hosts.agree(names, before="1", grown="5")
    for name in reversed(names[1:]):
        assert f"ExecMainStatus={REMOVED}" in hosts.run(page, "Remove a member", node2=name)
        assert "the member has been permanently removed from the cluster" in hosts[name].daemon.log_text()
        assert not hosts[name].enabled
    hosts.agree(["node1"], before="1", grown="5")


@pytest.mark.parametrize("word", ["eqq", pytest.param("eeq", marks=pytest.mark.slow)])
def test_learner(found, word):
    hosts = found(word)
    prepare(hosts, "node4")
    printed = hosts.run("learner.md")
    assert "promoted in cluster" in printed
    hosts.agree([*THREE, "node4"], before="1")


@pytest.mark.parametrize("word", ["eeq", pytest.param("qqq", marks=pytest.mark.slow)])
def test_replace_a_dead_member(found, word):
    hosts = found(word)
    hosts["node3"].daemon.kill()
    hosts.ctl("put", "meanwhile", "2")
    prepare(hosts, "node4")
    hosts.run("replace-a-dead-member.md")
    hosts.agree(["node1", "node2", "node4"], before="1", meanwhile="2")


def test_move_a_member(found):
    hosts = found("eqq")
    hosts.run("move-a-member.md")
    hosts.ctl("put", "moved", "3")
    hosts.agree(THREE, before="1", moved="3")
    assert hosts.here("https://10.0.8.13:2380") in hosts.ctl("member", "list")


def test_raise_the_version(found):
    """`auto` keeps what the directory says, until told otherwise."""
    hosts = found("qqq", **{"compatibility-version": '"3.5"'})
    page = "raise-the-version.md"
    for name in THREE:
        configuration = hosts[name].configuration
        configuration.write_text(configuration.read_text().replace('compatibility-version: "3.5"\n', ""))
    hosts.run(page, "")
    for name in THREE:
        await_cluster_version(hosts, "3.5.0")
        hosts.run(page, "Upgrade each member", node1=name)
    await_cluster_version(hosts, "3.6.0")
    assert '"etcdcluster":"3.6.0"' in hosts.run(page, "Check the result")
    for name in THREE:
        hosts[name].daemon.stop()
        configuration = hosts[name].configuration
        configuration.write_text(configuration.read_text().replace('compatibility-version: "3.6"\n', ""))
        hosts[name].start()
    hosts.agree(THREE, before="1")
    assert versions(hosts)["etcdserver"].startswith("3.6.")


def versions(hosts):
    """As node1 reports them."""
    context = hosts.authority.context(hosts.pair)
    with urllib.request.urlopen(hosts["node1"].client_url + "/version", timeout=15, context=context) as response:
        return json.load(response)


def await_cluster_version(hosts, version):
    """Leaders look every four seconds."""
    poll(lambda: versions(hosts)["etcdcluster"] == version, 30, f"the cluster is of version {version}", 0.1)


class TestRestore:
    PAGE = "backup-and-restore.md"

    def test_backup_and_restore(self, found):
        hosts = found("qeq")
        hosts.run(self.PAGE, "")
        assert "TOTAL KEYS" in hosts.run(self.PAGE, "Backup")
        hosts.ctl("put", "lost", "2")
        hosts.run(self.PAGE, "Restore")
        hosts.agree(THREE, before="1")
        assert hosts.ctl("get", "lost") == ""
        # The backup was made at revision 2.
        assert '"Revision" : 1000000002\n' in hosts.ctl("get", "before", "-w", "fields")

    def test_quorum_lost_and_restored(self, found):
        hosts = self._without_quorum(found, **{"compatibility-version": '"3.5"'})
        hosts.run("quorum-lost.md", "")
        for name in THREE[1:]:
            (hosts[name].data / "member").rename(hosts[name].folder / "lost")
            (hosts[name].data / "member").mkdir()
        hosts.run(self.PAGE, "")
        hosts.run(self.PAGE, "Restore")
        hosts.agree(THREE, before="1")
        # As the page has it; without the setting it would be 3.6.
        await_cluster_version(hosts, "3.5.0")

    def _without_quorum(self, found, **settings):
        hosts = found("qqq", **settings)
        # Frozen first, because an election between two kills would leave the logs with different last entries.
        for name in THREE[1:]:
            hosts[name].daemon.process.send_signal(signal.SIGSTOP)
        for name in THREE[1:]:
            hosts[name].daemon.kill()
        return hosts

    def test_quorum_lost_and_forced(self, found):
        hosts = self._without_quorum(found)
        assert "Nothing that was acknowledged is lost: 2 of 3 members were compared." in hosts.run("quorum-lost.md")
        hosts.agree(["node1"], before="1")
        assert "force-new-cluster" not in hosts["node1"].configuration.read_text()
        prepare(hosts, "node4")
        hosts.run("grow-and-shrink.md", "")
        hosts.run("grow-and-shrink.md", "Add a member", node2="node4")
        hosts.agree(["node1", "node4"], before="1")


def test_back_to_a_moment(found):
    hosts = found("qeq")
    page = "back-to-a-moment.md"
    hosts.ctl("put", "/app/a", "good")
    assert "test restore succeeded" in hosts.run(page, "Enable continuous backups")
    hosts.run(page, "Use another directory")
    hosts.run(page, "Take a backup on demand")
    assert any("before-upgrade" in file.read_text() for file in (hosts.folder / "backups" / "quorate").glob("*/full-*.json"))
    good = time.time() + 1
    moment = {"2026-12-18T03:40Z": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(good))}
    poll(lambda: time.time() > good + 1, 5, "that second is over")
    hosts.ctl("put", "/app/a", "bad")
    hosts.ctl("put", "before", "2")
    hosts.run(page, "Restore a key prefix", **moment)
    hosts.agree(THREE, before="2", **{"/app/a": "good"})
    hosts.run(page, "Restore the whole cluster", **moment)
    hosts.run("backup-and-restore.md", "")
    hosts.run("backup-and-restore.md", "Restore")
    hosts.agree(THREE, before="1", **{"/app/a": "good"})


def test_no_space(found):
    hosts = found("qqq", **{"quota-backend-bytes": 16 << 20})
    client = hosts["node1"].daemon.client
    with pytest.raises(grpc.RpcError) as error:
        for number in range(100):
            client.call("KV/Put", put_request(b"key%d" % (number % 3), b"x" * (1 << 20)))
    assert error.value.details() == "etcdserver: mvcc: database space exceeded"
    printed = hosts.run("nospace.md")
    assert "alarm:NOSPACE" in printed and "compacted revision" in printed
    hosts.ctl("put", "after", "1")
    assert hosts.ctl("alarm", "list") == ""
    hosts.agree(THREE, before="1", after="1")


def test_full_disk(hosts, found, tmp_path):
    library = tmp_path / "full_disk.so"
    source = pathlib.Path(__file__).parents[1] / "harness" / "full_disk.c"
    subprocess.run(["cc", "-shared", "-fPIC", "-O1", "-o", library, source, "-ldl"], check=True, timeout=60)
    host = hosts["node1"]
    host.daemon.environment = {"LD_PRELOAD": str(library), "FULL_DISK": str(host.data)}
    found("qqq")
    (host.data / "full").mkdir()
    hosts.ctl("put", "while full", "2", members=[hosts["node2"]])
    assert host.daemon.wait_exit(30) == IO_ERROR
    assert "no space left on device" in host.daemon.log_text().lower()
    seen = len(host.daemon.log_text())
    host.start()
    assert host.daemon.wait_exit(30) == IO_ERROR
    assert "no space left on device" in host.daemon.log_text(seen).lower()
    hosts.run("full-disk.md")
    hosts.agree(THREE, before="1", **{"while full": "2"})


@pytest.mark.parametrize("word, found_out", [("qqq", "at start"), ("qqq", "at a compaction"), ("qee", "by hand")])
def test_corrupt_member(found, word, found_out):
    settings = {} if "e" in word else {"compact-hash-check-time": "1s", "auto-repair": False}
    if found_out == "at a compaction":
        settings["feature-gates"] = "InitialCorruptCheck=false"
    hosts = found(word, **settings)
    hosts.ctl("put", "victim", "right value")
    for number in range(10):
        hosts.ctl("put", "k", str(number))
    host = hosts["node3"]
    host.daemon.stop()
    file = host.data / "member" / "snap" / "db"
    content = file.read_bytes()
    assert b"right value" in content
    file.write_bytes(content.replace(b"right value", b"wrong value"))
    host.start()
    if found_out == "at start":
        assert host.daemon.wait_exit(30) == CORRUPT
        assert "found data inconsistency with peers" in host.daemon.log_text()
    else:
        host.await_listener(20)
        hosts.ctl("endpoint", "health", members=[host])
    if found_out == "at a compaction":
        hosts.ctl("compact", "8")
        poll(lambda: "CORRUPT" in hosts.ctl("alarm", "list", members=[hosts["node1"]]), 20, "the alarm is raised", 0.2)
    page = "corrupt-member.md"
    printed = hosts.run(page, "") + hosts.run(page, f"Repair a {'running' if found_out == 'at a compaction' else 'stopped'} member")
    assert ("alarm:CORRUPT" in printed) == (found_out == "at a compaction")
    assert ("but the majority has" in printed) == (found_out != "at start")
    hosts.ctl("put", "after", "1")
    assert hosts.ctl("alarm", "list") == ""
    hosts.agree(THREE, before="1", after="1", victim="right value")


def test_damaged_wal(found):
    hosts = found("qeq")
    for number in range(10):
        hosts.ctl("put", "k", str(number))
    host = hosts["node3"]
    host.daemon.stop()
    flip_entry(host.data / "member" / "wal", b"before")
    host.start()
    assert host.daemon.wait_exit(30) == CORRUPT
    printed = hosts.run("damaged-wal.md")
    assert "was added as a learner" in printed
    poll(lambda: "true" not in hosts.ctl("member", "list", members=[hosts["node1"]]), 30, "the learner is promoted", 0.2)
    hosts.agree(THREE, before="1", k="9")


@pytest.mark.slow
def test_restart_and_upgrade(found):
    hosts = found("qqq")
    assert hosts.run("restart-and-upgrade.md").count(": restarted") == 4
    hosts.agree(THREE, before="1")


def test_removed_member(found):
    hosts = found("eqq")
    id = re.search(r"^(\w+), started, node3,", hosts.ctl("member", "list"), re.MULTILINE)[1]
    others = [hosts["node1"], hosts["node2"]]
    hosts.ctl("member", "remove", id, members=others)
    host = hosts["node3"]
    assert host.daemon.wait_exit(30) == REMOVED
    # By hand, with its old directory.
    seen = len(host.daemon.log_text())
    host.start()
    assert f"ExecMainStatus={REMOVED}" in hosts.run("removed-member.md")
    assert "the member has been permanently removed from the cluster" in host.daemon.log_text(seen)
    poll(lambda: host.daemon.process.poll() is None, 5, "the member runs")
    hosts.agree(THREE, before="1")
