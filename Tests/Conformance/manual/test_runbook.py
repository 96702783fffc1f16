"""The runbook, and the pages on membership, backups and restores: their commands do what they say."""

import contextlib
import json
import pathlib
import re
import shutil
import signal
import ssl
import subprocess
import time
import urllib.parse
import urllib.request

import pytest

from harness import releases, samples, web
from harness.daemon import poll
from harness.damage import flip_entry
from harness.debian import DebianHosts
from harness.deployment import binary_under_test
from harness.hosts import run
from harness.pages import falsify, flip, page_file
from harness.runbook import PAGES, Hosts, blocks
from harness.timing import AS_SHIPPED, DEADLINE, QUICK, STABLE, as_settings
from harness.v2 import Keys

THREE = ["node1", "node2", "node3"]
CORRUPT, REMOVED, IO_ERROR = 65, 76, 74
MEMBERSHIP, RESTORE = "membership.md", "restore.md"


@pytest.fixture
def hosts(daemons, reference, tmp_path):
    made = Hosts(daemons, reference, tmp_path)
    yield made
    made.close()


@pytest.fixture
def found(hosts, reference):
    """Creates a cluster with `quorate init`, or by hand from a word: "qee" is one Quorate and two of real etcd."""

    def make(word=None, count=3, timing=STABLE, **settings):
        programs = {"q": binary_under_test(), "e": reference.etcd}
        if word:
            hosts.found([programs[each] for each in word], **as_settings(timing), **settings)
        else:
            hosts.init(count, **as_settings(timing), **settings)
        hosts.ctl("put", "before", "1")
        return hosts

    return make


def test_every_procedure_is_listed_and_tested():
    runbook = PAGES / "runbook"
    pages = {page.name for page in runbook.glob("*.md") if blocks(page)}
    assert set(re.findall(r"\]\(([\w-]+\.md)\)", (runbook / "README.md").read_text())) == pages
    sections = {block.section for page in (MEMBERSHIP, RESTORE, "backup.md") for block in blocks(page) if block.hosts}
    tests = pathlib.Path(__file__).read_text()
    assert not [name for name in (*(f"runbook/{page}" for page in pages), *sections) if f'"{name}"' not in tests]


@pytest.mark.variation
def test_swap_in_and_out(found):
    hosts = found("eee", unit="etcd")
    page = "runbook/swap-in-and-out.md"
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
        [binary_under_test(), "adopt-etcd", "--start", "--root", host.folder], capture_output=True, text=True, timeout=DEADLINE,
        env=debian.environment(host),
    )  # fmt: skip


@pytest.mark.variation
def test_from_debian_12(debian):
    page = "runbook/from-debian-12.md"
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


@pytest.mark.variation
def test_from_v2(debian, proxies):
    page, node1 = "runbook/from-v2.md", debian["node1"]
    for name in THREE:
        with open(debian[name].folder / "etc/default/etcd", "a") as settings:
            settings.write('ETCD_ENABLE_V2="true"\n')
        debian[name].obey(["restart", "etcd"])
    values = {"/service/config": "1", "/service/_hidden": "2", "/_locks/a/_b?c#": "3", '/r&d "%é': "4"}
    form, context = {"content-type": "application/x-www-form-urlencoded"}, debian.authority.context(debian.pair)
    for key, value in values.items():
        reply = web.request(node1.daemon.client_port, f"/v2/keys{urllib.parse.quote(key)}", "PUT", f"value={value}&ttl=9000", form, context=context)
        assert reply.status == 201, reply
    authority, certificate, key = debian.certificates(None)
    for name in THREE:
        variables = f"ETCDCTL_CACERT={authority} ETCDCTL_CERT={certificate} ETCDCTL_KEY={key} ETCDCTL_ENDPOINTS={debian[name].client_url}"
        (debian.folder / f"from-v2.md.{name}.variables").write_text(f"export {variables}\n")
        debian.run(page, "Turn compaction on", node1=name)
    debian.run(page, "Make etcd write a snapshot")
    assert "imported 4 keys" in debian.run(page, "Copy the keys")
    showing = ["--cacert", authority, "--cert", certificate, "--key", key, "--allow-shared-identity"]
    keys = Keys(proxies([debian[name].client_url for name in THREE], "--v2-prefix", "/v2", *showing, mode="http").start().port)
    with pytest.raises(AssertionError, match="cannot overwrite existing file"):
        debian.run(page, "Copy the keys")
    for is_written in (False, True):
        if is_written:
            web.request(node1.daemon.client_port, "/v2/keys/service/config", "PUT", "value=late", form, context=context)
        debian.run(page, "Make etcd write a snapshot")
        late = debian.run(page, "Check that no client still writes to etcd").splitlines()
        assert ['"/1/service/config"' in line for line in late] == [True] * is_written, late
    debian.run(page, "Empty the v2 store")
    for name in THREE:
        debian.run(page, "Turn the v2 API off", node1=name)
    for name in THREE:
        done = adopt(debian, debian[name])
        assert done.returncode == 0, done.stderr
        debian.await_health()
    debian.agree(THREE, before="1")
    assert "quorate_server_auto_compaction_enabled 1" in web.request(node1.daemon.client_port, "/metrics", context=context).text
    assert {key: keys.get(key).body["node"]["value"] for key in values} == values
    assert 8000 < keys.get("/service/config").body["node"]["ttl"] <= 9001 and "ttl" not in keys.get("/service").body["node"]


@pytest.mark.variation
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
    # Until etcd has replayed its log, its member list lacks the client URLs.
    debian.ctl("endpoint", "health", members=[node1])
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


@pytest.mark.variation
def test_add_and_remove_a_member(found):
    hosts = found()
    hosts.run(MEMBERSHIP, "Add a member")
    hosts.agree([*THREE, "node4"], before="1")
    hosts.run(MEMBERSHIP, "Remove a member")
    hosts.agree(THREE, before="1")
    assert hosts["node4"].daemon.wait_exit() == REMOVED
    assert not (hosts["node4"].dir / "pki").exists() and list(hosts["node4"].dir.glob("member.left-*"))


@pytest.mark.variation
def test_replace_a_failed_host(found):
    hosts = found(timing=AS_SHIPPED)
    hosts["node3"].daemon.kill()
    hosts.await_health()
    hosts.ctl("put", "meanwhile", "2")
    hosts.run(MEMBERSHIP, "Replace a failed host")
    hosts.agree(["node1", "node2", "node4"], before="1", meanwhile="2")


@pytest.mark.variation
def test_change_an_address(found):
    hosts = found(timing=AS_SHIPPED)
    hosts.run(MEMBERSHIP, "Change a member's address")
    hosts.ctl("put", "moved", "3")
    hosts.agree(THREE, before="1", moved="3")
    assert hosts.ctl("member", "list").count("https://127.0.0.13:") == 2
    hosts.run(MEMBERSHIP, "Change several addresses at once")
    hosts.agree(THREE, before="1", moved="3")
    assert hosts.ctl("member", "list").count("https://127.0.0.2") == 6


@pytest.mark.variation
def test_two_sites(found):
    hosts = found(timing=AS_SHIPPED)
    hosts.run(MEMBERSHIP, "Add a standby")
    poll(lambda: "standby node4 0 s behind" in hosts.run(MEMBERSHIP, "Watch its lag"), "the standby catches up", 0.2)
    hosts.run(MEMBERSHIP, "A small voter in a third zone")
    assert hosts["node3"].settings["leader-zones"] == ["a", "b"]
    for name in THREE:
        hosts[name].daemon.kill()
    hosts.run(MEMBERSHIP, "Recover from the loss of the main site")
    hosts.agree(["node4"], before="1")


@pytest.mark.variation
@pytest.mark.parametrize("word", ["eeq", pytest.param("qqq", marks=pytest.mark.slow)])
def test_replace_a_member_by_hand(found, word):
    hosts = found(word, timing=AS_SHIPPED)
    hosts["node3"].daemon.kill()
    hosts.await_health()
    hosts.ctl("put", "meanwhile", "2")
    hosts.run(MEMBERSHIP, "Remove a member by hand")
    hosts.set_up_by_hand(hosts["node4"], binary_under_test(), 3)
    assert "promoted in cluster" in hosts.run(MEMBERSHIP, "Add a member by hand")
    hosts.agree(["node1", "node2", "node4"], before="1", meanwhile="2")


@pytest.mark.variation
def test_raise_the_version(found):
    """`auto` keeps the version of the data directory."""
    hosts = found(timing=AS_SHIPPED, **{"compatibility-version": '"3.5"'})
    await_cluster_version(hosts, "3.5.0")
    hosts.run("runbook/raise-the-version.md")
    await_cluster_version(hosts, "3.6.0")
    host = hosts["node1"]
    host.daemon.stop()
    host.configuration.write_text(host.configuration.read_text().replace('compatibility-version: "3.6"\n', ""))
    host.start()
    host.await_ready()
    hosts.agree(THREE, before="1")
    assert versions(hosts)["etcdserver"].startswith("3.6.")


def versions(hosts):
    """As node1 reports them."""
    authority, *pair = hosts.certificates(hosts["node1"])
    context = ssl.create_default_context(cafile=authority)
    context.load_cert_chain(*pair)
    with urllib.request.urlopen(hosts["node1"].client_url + "/version", timeout=DEADLINE, context=context) as response:
        return json.load(response)


def await_cluster_version(hosts, version):
    """Leaders look every four seconds."""
    poll(lambda: versions(hosts)["etcdcluster"] == version, f"the cluster is of version {version}", 0.1)


def restore_by_hand(hosts):
    """Restores all members before it starts any."""
    restore, *start = (block for block in blocks(RESTORE) if block.section == "Restore by hand")
    for name in THREE:
        hosts.run_block(RESTORE, restore, node1=name)
    for block in start:
        hosts.run_block(RESTORE, block)


@pytest.mark.variation
def test_restore_by_hand(found):
    hosts = found("qeq")
    assert "TOTAL KEYS" in hosts.run(RESTORE, "Save a snapshot")
    hosts.ctl("put", "lost", "2")
    restore_by_hand(hosts)
    hosts.agree(THREE, before="1")
    assert hosts.ctl("get", "lost") == ""
    # The snapshot was saved at revision 2.
    assert '"Revision" : 1000000002\n' in hosts.ctl("get", "before", "-w", "fields")


def without_quorum(found, **settings):
    hosts = found(timing=AS_SHIPPED, **settings)
    # Frozen first, because an election between two kills would leave the logs with different last entries.
    for name in THREE[1:]:
        hosts[name].daemon.process.send_signal(signal.SIGSTOP)
    for name in THREE[1:]:
        hosts[name].daemon.kill()
    return hosts


@pytest.mark.variation
def test_quorum_lost_and_restored(found):
    hosts = without_quorum(found, **{"compatibility-version": '"3.5"'})
    hosts.run(RESTORE, "Save a snapshot")
    restore_by_hand(hosts)
    hosts.agree(THREE, before="1")
    # As the page has it; without the setting it would be 3.6.
    await_cluster_version(hosts, "3.5.0")


@pytest.mark.variation
def test_quorum_lost_and_recovered(found):
    hosts = without_quorum(found)
    page = "runbook/quorum-lost.md"
    assert "node1" in hosts.run(page, "Compare data directories")
    hosts["node1"].start()
    poll(lambda: "no leader" in run("status", "--dir", hosts["node1"].dir, code=None).stdout, "the survivor runs", 0.1)
    hosts.run(page, "Recover")
    hosts.agree(["node1"], before="1")
    run("leave", "--force", "--dir", hosts["node2"].dir)
    for name in ("node2", "node4"):
        hosts.run(MEMBERSHIP, "Add a member", node4=name)
    hosts.agree(["node1", "node2", "node4"], before="1")


def test_backups_in_another_directory(found):
    hosts = found(count=1)
    hosts["node1"].start_backups()
    hosts.run("backup.md", "Use another directory")
    assert "test restore succeeded" in hosts.run("backup.md", "Take a backup on demand")
    assert any("before-upgrade" in file.read_text() for file in (hosts.folder / "backups" / "quorate").glob("*/full-*.json"))


@pytest.mark.variation
def test_point_in_time_recovery(found):
    hosts = found()
    hosts["node1"].start_backups()
    hosts.ctl("put", "/app/a", "good")
    poll(lambda: list((hosts["node1"].dir / "backup").glob("*/full-*.json")), "the first full backup", 0.1)
    good = time.time() + 1
    moment = {"2026-12-18T03:40Z": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(good))}
    poll(lambda: time.time() > good + 1, "that second is over")
    hosts.ctl("put", "/app/a", "bad")
    hosts.ctl("put", "before", "2")
    settings = hosts["node1"].dir / "backup.yaml"
    poll(lambda: "every revision up to 5 " in run("backup", "list", "--config-file", settings).stdout, "the changes are stored", 0.1)
    hosts.run(RESTORE, "Restore some keys", **moment)
    hosts.agree(THREE, before="2", **{"/app/a": "good"})
    hosts.run(RESTORE, "Restore the cluster", **moment)
    hosts.agree(THREE, before="1", **{"/app/a": "good"})


def test_finding_a_deletion(found):
    hosts = found(count=1)
    host = hosts["node1"]
    host.start_backups()
    poll(lambda: list((host.dir / "backup").glob("*/full-*.json")), "the first full backup", 0.1)
    for words in ("put /app/a good", "put /app/b good", "del --prefix /app/"):
        hosts.ctl(*words.split())
    poll(lambda: list((host.dir / "backup").glob("*/changes-*05")), "the deletion is stored", 0.1)
    section = "Find the time of the mistake"
    # Unlike a real host, this one needs connection flags.
    output = re.sub(r" --(endpoints|cacert) .*(?= --into-cluster)", "", hosts.run(RESTORE, section))
    assert samples.missing(PAGES / RESTORE, section, output) == []


def test_no_member_is_left(found):
    hosts = found(count=1, timing=QUICK)
    host = hosts["node1"]
    host.start_backups()
    poll(lambda: list((host.dir / "backup").glob("*/full-*.json")), "the first full backup", 0.1)
    host.obey(["stop", "quorate-member", "quorate-backup"])
    shutil.rmtree(host.data / "member")
    section = "Restore when no member is left"
    assert samples.missing(PAGES / RESTORE, section, hosts.run(RESTORE, section, **{" --at 2026-12-18T03:40Z": ""})) == []
    hosts.agree(["node1"], before="1")


@pytest.mark.parametrize("filled_with", ["history", "keys"])
def test_no_space(found, filled_with):
    hosts = found(**{"quota-backend-bytes": 16 << 20, "auto-compaction-retention": "1h"})
    with pytest.raises(AssertionError, match="etcdserver: mvcc: database space exceeded"):
        for number in range(100):
            hosts.ctl("put", f"key{number if filled_with == 'keys' else number % 3}", stdin="x" * (1 << 20))
    if filled_with == "keys":
        hosts.ctl("del", "--prefix", "key")
    printed = hosts.run("runbook/nospace.md")
    assert samples.missing(PAGES / "runbook/nospace.md", "", printed) == []
    # A small put may fit even if nothing was freed.
    hosts.ctl("put", "large", stdin="x" * (1 << 20))
    hosts.ctl("put", "after", "1")
    assert hosts.ctl("alarm", "list") == ""
    hosts.agree(THREE, before="1", after="1")


@pytest.mark.variation
def test_full_disk(hosts, found, tmp_path):
    library = tmp_path / "full_disk.so"
    source = pathlib.Path(__file__).parents[1] / "harness" / "full_disk.c"
    subprocess.run(["cc", "-shared", "-fPIC", "-O1", "-o", library, source, "-ldl"], check=True, timeout=DEADLINE)
    host = hosts["node1"]
    host.daemon.environment = {"LD_PRELOAD": str(library), "FULL_DISK": str(host.data)}
    found()
    # A leader that fails would take the write with it.
    (status,) = json.loads(hosts.ctl("endpoint", "status", "-w", "json", members=[hosts["node2"]]))
    hosts.ctl("move-leader", f"{status['Status']['header']['member_id']:x}", members=[host])
    (host.data / "full").mkdir()
    hosts.ctl("put", "while full", "2", members=[hosts["node2"]])
    assert host.daemon.wait_exit() == IO_ERROR
    assert "no space left on device" in host.daemon.log_text().lower()
    seen = len(host.daemon.log_text())
    host.start()
    assert host.daemon.wait_exit() == IO_ERROR
    assert "no space left on device" in host.daemon.log_text(seen).lower()
    hosts.run("runbook/full-disk.md")
    hosts.agree(THREE, before="1", **{"while full": "2"})


@pytest.mark.variation
@pytest.mark.parametrize("word, found_out", [(None, "at start"), (None, "at a compaction"), ("qee", "by hand")])
def test_corrupt_member(found, word, found_out):
    settings = {} if word else {"compact-hash-check-time": "1s", "auto-repair": False}
    if found_out == "at a compaction":
        settings["feature-gates"] = "InitialCorruptCheck=false"
    hosts = found(word, **settings)
    hosts.ctl("put", "victim", "right value")
    for number in range(10):
        hosts.ctl("put", "k", str(number))
    host = hosts["node3"]
    host.daemon.stop()
    falsify(page_file(host.data), b"right value", b"wrong value")
    host.start()
    if found_out == "at start":
        assert host.daemon.wait_exit() == CORRUPT
        assert "found data inconsistency with peers" in host.daemon.log_text()
    else:
        host.await_ready()
        hosts.ctl("endpoint", "health", members=[host])
    if found_out == "at a compaction":
        hosts.ctl("compact", "8")
        poll(lambda: "CORRUPT" in hosts.ctl("alarm", "list", members=[hosts["node1"]]), "the alarm is raised", 0.2)
    page = "runbook/corrupt-member.md"
    printed = hosts.run(page, "") + hosts.run(page, f"Repair a {'running' if found_out == 'at a compaction' else 'stopped'} member")
    assert ("alarm:CORRUPT" in printed) == (found_out == "at a compaction")
    assert ("but the majority has" in printed) == (found_out != "at start")
    hosts.ctl("put", "after", "1")
    assert hosts.ctl("alarm", "list") == ""
    hosts.agree(THREE, before="1", after="1", victim="right value")


def test_an_only_member_with_a_damaged_page_file(hosts):
    host = hosts["node1"]
    hosts.init(1, **{"auto-repair": False})
    hosts.ctl("put", "victim", "right value")
    host.daemon.stop()
    flip(page_file(host.data), b"right value")
    host.start()
    assert host.daemon.wait_exit() == CORRUPT
    hosts.run("runbook/corrupt-member.md", "Repair an only member")
    hosts.agree(["node1"], victim="right value")


@pytest.mark.variation
@pytest.mark.parametrize("word", [None, pytest.param("qeq", marks=pytest.mark.slow)])
def test_damaged_wal(found, word):
    hosts = found(word)
    for number in range(10):
        hosts.ctl("put", "k", str(number))
    host = hosts["node3"]
    host.daemon.stop()
    host.configuration.write_text(re.sub("auto-replace: .*\n", "", host.configuration.read_text()))
    flip_entry(host.data / "member" / "wal", b"before")
    host.start()
    assert host.daemon.wait_exit() == CORRUPT
    printed = hosts.run("runbook/damaged-wal.md")
    assert samples.missing(PAGES / "runbook/damaged-wal.md", "", printed) == []
    hosts.agree(THREE, before="1", k="9")


@pytest.mark.variation
def test_reverted_host(hosts, tmp_path):
    host, image = hosts["node1"], tmp_path / "image"
    run("init", *host.identity, "--dir", host.dir)
    host.configuration.write_text(re.sub("auto-replace: .*\n", "", host.configuration.read_text()))
    shutil.copytree(host.dir, image)
    hosts.init(3, **as_settings(QUICK))
    hosts.ctl("put", "before", "1")
    host.daemon.kill()
    shutil.rmtree(host.dir)
    shutil.copytree(image, host.dir)
    host.start()
    assert host.daemon.wait_exit() == CORRUPT
    assert "went back in time" in hosts.run("runbook/reverted-host.md")
    hosts.await_health([host])
    hosts.agree(THREE, before="1")


@pytest.mark.variation
def test_lost_writes(found, tmp_path):
    hosts = found(timing=QUICK)
    witness, reverted, laggard = (hosts[name] for name in THREE)
    for host in (laggard, reverted):
        host.daemon.stop()
    shutil.copytree(reverted.data, tmp_path / "image", ignore=shutil.ignore_patterns("*.sock"))
    reverted.start()
    hosts.ctl("put", "lost", "1", members=[witness])
    for host in (reverted, witness):
        host.daemon.stop()
    shutil.rmtree(reverted.data)
    shutil.copytree(tmp_path / "image", reverted.data)
    for host in (reverted, laggard):
        host.start()
    # Each election raises the term, which has to pass the witness's.
    for _ in range(4):
        hosts.ctl("put", "later", "1", members=[reverted])
        for host in (reverted, laggard):
            host.daemon.stop()
            host.start()
    hosts.await_health([reverted, laggard])
    witness.start()
    poll(lambda: "the cluster has lost acknowledged writes" in witness.daemon.log_text(), witness.daemon.log_tail)
    assert "lost" in hosts.run("runbook/lost-writes.md")
    hosts.await_health([witness])
    hosts.agree(THREE, before="1", later="1")


@pytest.mark.slow
def test_restart_and_upgrade(found):
    hosts = found(timing=AS_SHIPPED)
    assert hosts.run("runbook/restart-and-upgrade.md").count(": restarted") == 4
    hosts.agree(THREE, before="1")
