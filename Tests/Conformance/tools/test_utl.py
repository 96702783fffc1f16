"""`etcdutl` by Quorate and by etcd: the same words on the same files, and what they write starts real members."""

import json
import os
import pathlib
import re
import shutil
import subprocess

import pytest

from harness import releases
from harness.client import ALL_KEYS
from harness.contents import read_contents, write_history
from harness.daemon import Daemon, clean_environment, etcd, quorate
from harness.timing import DEADLINE

FIXTURES = pathlib.Path(__file__).parents[1] / "fixtures"
BOXES = str.maketrans("┌┬┐├┼┤└┴┘─│", "+++++++++-|")
LOG_LINE = re.compile(r"^\d{4}-\d\d-\d\dT\S+\t(debug|info|warn)\t.*\n", re.M)


class Tool:
    """One of the two programs, in a directory of its own with the same files."""

    def __init__(self, program, folder):
        self.program = program
        self.folder = folder

    def __call__(self, *words, **environment):
        done = subprocess.run(
            [str(self.program), *map(str, words)], cwd=self.folder, capture_output=True, text=True, timeout=DEADLINE,
            env=clean_environment() | environment,
        )  # fmt: skip
        return done.returncode, done.stdout, LOG_LINE.sub("", done.stderr)


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    """The binary under test, by the name of etcd's."""
    link = tmp_path_factory.mktemp("names") / "etcdutl"
    link.symlink_to(quorate().command[0])
    return link


def filled(daemon):
    """Starts a member, and gives it keys, leases and a history with its beginning compacted away."""
    daemon.start()
    for id in range(1_000, 1_005):
        daemon.client.grant(3_600, id)
    write_history(daemon.client, 3, 400, range(1_000, 1_005))
    daemon.client.compact(daemon.client.revision() - 100)
    return daemon


@pytest.fixture(scope="module")
def files(tmp_path_factory, reference):
    """`s.db`, saved from real etcd, and `d`, the directory of the same member, stopped; and what was in both."""
    folder = tmp_path_factory.mktemp("files")
    daemon = Daemon(etcd(reference), folder / "member", flags=["--snapshot-count", "100"])
    try:
        contents = read_contents(filled(daemon).client)
        daemon.client.snapshot(folder / "s.db")
        hashes = {revision: daemon.client.hash_kv(revision) for revision in (contents.compact_revision + 10, contents.revision)}
    finally:
        daemon.stop()
    shutil.copytree(daemon.data_dir, folder / "d")
    (folder / "text.db").write_text("no database\n" * 1000)
    shutil.rmtree(folder / "member")
    return folder, contents, hashes


@pytest.fixture
def tools(files, program, reference, tmp_path):
    """Ours and theirs."""
    for name in ("ours", "theirs"):
        shutil.copytree(files[0], tmp_path / name)
    return Tool(program, tmp_path / "ours"), Tool(reference.etcdutl, tmp_path / "theirs")


#: The same exit code, output, and errors but for log lines.
SAME = """
snapshot status s.db
snapshot status s.db -w json
snapshot status s.db --write-out=fields
snapshot status -w table s.db
-w json snapshot status s.db
snap stat s.db
snapshot status s.db -w protobuf
snapshot status s.db -w xml
snapshot status
snapshot status s.db d
snapshot status none.db
snapshot restore s.db --data-dir r1
snapshot restore s.db --data-dir r1
snapshot restore s.db --data-dir r2 --wal-dir d
snapshot restore none.db --data-dir r3
snapshot restore s.db t --data-dir r3
snapshot restore s.db --data-dir r3 --bump-revision 5
snapshot restore s.db --data-dir r3 --mark-compacted
snapshot restore s.db --data-dir r3 --bump-revision 5 --mark-compacted --initial-memory-map-size 1000000
snapshot restore s.db --data-dir r4 --name x
snapshot restore s.db --data-dir r4 --name x --initial-cluster x=http://10.0.0.1:2380 --initial-advertise-peer-urls http://10.0.0.1:2380 --initial-cluster-token t
snapshot restore d/member/snap/db --data-dir r5
snapshot restore d/member/snap/db --data-dir r6 --skip-hash-check
defrag --data-dir r1
defrag --data-dir d ignored
check v2store --data-dir d
check v2store --data-dir none
check v2store --data-dir none --wal-dir d/member/wal
backup --data-dir d --backup-dir b1
backup --data-dir d --backup-dir b2 --backup-wal-dir b2wal
backup --data-dir d --backup-dir b3 --with-v3=false
nope
snapshto
"""

#: The same code and the same reason in the first line; etcd's help, which follows, is not ours.
SAME_REASON = """
defrag
backup
backup --data-dir d
check v2store
version --nonsense
snapshot status s.db --write-out
snapshot restore s.db --data-dir q --bump-revision -1
snapshot restore s.db --data-dir q --bump-revision 99999999999999999999
snapshot restore s.db --data-dir q --initial-memory-map-size x
snapshot restore s.db --data-dir q --skip-hash-check=maybe
"""

#: The same code, and something said where etcd says something.
SAME_CODE = ["", "help", "--help", "snapshot", "check", "snapshot nope", "help snapshot status", "snapshot status --help", "completion bash", "completion zsh", "completion fish", "snapshot status text.db"]


def printed(tools, lines):
    """What both print, but for flags and commands of later releases than the etcdutl at hand."""
    for line in lines:
        found, expected = (tool(*line.split()) for tool in tools)
        if "unknown" in found[2] or "unknown" not in expected[2]:
            yield line, found, expected


def test_every_command_prints_what_etcdutl_prints(tools):
    for line, found, expected in printed(tools, SAME.strip().splitlines()):
        assert found == (expected[0], expected[1].translate(BOXES), expected[2]), line
    for line, found, expected in printed(tools, SAME_REASON.strip().splitlines()):
        reasons = [error.splitlines()[0].partition(" (did you mean")[0] for _, _, error in (found, expected)]
        assert (found[:2], reasons[0]) == (expected[:2], reasons[1]), line
    for line, found, expected in printed(tools, SAME_CODE):
        assert found[0] == expected[0] and [bool(text) for text in found] == [bool(text) for text in expected], line


def test_the_program_does_the_same_by_its_own_name(tools):
    ours, theirs = tools
    own = Tool(quorate().command[0], ours.folder)
    expected = ours("snapshot", "status", "s.db")
    assert own("utl", "snapshot", "status", "s.db") == own("snapshot", "status", "s.db") == expected
    assert own("utl", "nope")[2].startswith('Error: unknown command "nope" for "quorate utl"\n')


def test_restored_directories_have_names_of_their_own(tools):
    """Neither etcdctl nor newer releases of etcdutl need to be told where."""
    ours, _ = tools
    assert ours("snapshot", "restore", "s.db") == (0, "", "")
    assert ours("snapshot", "restore", "s.db", "--data-dir", "", "--wal-dir", "")[2] == 'Error: data-dir "default.etcd" not empty or could not be read\n'
    assert (ours.folder / "default.etcd/member/wal").is_dir()
    assert ours("defrag", "--data-dir", "")[2] == "Error: Failed to defragment etcd data[] (stat ./member/snap/db: no such file or directory)\n"


def test_hashes_are_those_that_the_member_answered(tools, files):
    ours, _ = tools
    _, contents, hashes = files
    for revision, (hash, compact_revision) in hashes.items():
        expected = f"{hash}, {revision}, {compact_revision}\n"
        assert ours("hashkv", "s.db", "--rev", revision) == (0, expected, "")
    assert ours("hashkv", "d/member/snap/db")[1] == expected
    assert ours("hashkv", "s.db", "--rev", contents.revision + 1) == (1, "", "Error: mvcc: required revision is a future revision\n")
    assert ours("hashkv", "s.db", "--rev", 2) == (1, "", "Error: mvcc: required revision has been compacted\n")
    assert ours("hashkv", "none") == (1, "", "Error: stat none: no such file or directory\n")
    assert ours("hashkv")[2].startswith("Error: accepts 1 arg(s), received 0\n")


@pytest.mark.parametrize("version", ["3.6.14", "3.7.1"])
def test_columns_are_those_that_newer_releases_print(tools, version):
    """Recorded from releases that no package offers: the same file under another name cannot be had, so its figures are put in."""
    ours, _ = tools
    with open(FIXTURES / f"etcdutl-{version}.jsonl") as lines:
        calls = [json.loads(line) for line in lines]
    line = version[:3]
    assert ours("migrate", "--data-dir", "d", "--target-version", line)[:2] == (0, "")
    figures = ours("snapshot", "status", "d/member/snap/db", "-w", "json")[1]
    assert json.loads(figures)["version"] == f"{line}.0"
    for call in calls:
        words = [word.replace("s.db", "d/member/snap/db").replace("r1", "d") for word in call["command"].split()[1:]]
        code, printed, error = ours(*words, ETCDCTL_COMPATIBILITY_VERSION=line)
        assert (code, shape(printed), shape(error)) == (call["exit"], shape(call["stdout"]), shape(LOG_LINE.sub("", call["stderr"]))), call["command"]


def shape(text):
    """A text without its figures, and without the room that they take in a table."""
    # A hash in hexadecimal may consist of letters only.
    figures = re.sub(r"(?<![\w.])(?:[0-9a-f]*\d[0-9a-f]*|[a-f]{5,})(?![\w.])", "N", text)
    return re.sub(r"[─-]{2,}", "-", re.sub(" {2,}", " ", figures))


def started(daemons, software, directory, name, *flags):
    daemon = daemons(software, f"start-{name}", flags=list(flags))
    shutil.copytree(directory, daemon.data_dir)
    return daemon.start()


@pytest.mark.parametrize("server", ["etcd", "quorate"])
def test_changed_directories_start_members(server, tools, files, daemons, reference):
    ours, _ = tools
    _, contents, _ = files
    software = etcd(reference) if server == "etcd" else quorate()
    assert ours("migrate", "--data-dir", "d", "--target-version", "3.6")[0] == 0
    assert ours("migrate", "--data-dir", "d", "--target-version", "3.5")[0] == 0
    database = ours.folder / "d/member/snap/db"
    database.chmod(0o640)
    os.chown(database, 12, 34)
    before = database.stat().st_size
    assert ours("defrag", "--data-dir", "d")[0] == 0
    after = database.stat()
    assert (after.st_size <= before, after.st_mode & 0o777, after.st_uid, after.st_gid) == (True, 0o640, 12, 34)
    assert sorted(path.name for path in database.parent.iterdir() if "tmp" in path.name) == []
    found = read_contents(started(daemons, software, ours.folder / "d", "changed").client)
    found.members = contents.members
    contents.assert_equal(found)


@pytest.mark.parametrize("server", ["etcd", "quorate"])
def test_backups_start_clusters_of_one(server, tools, files, daemons, reference):
    ours, _ = tools
    _, contents, _ = files
    software = etcd(reference) if server == "etcd" else quorate()
    assert ours("backup", "--data-dir", "d", "--backup-dir", "b") == (0, "", "")
    again = ours("backup", "--data-dir", "d", "--backup-dir", "b")
    assert again == (1, "", "Error: b/member is not empty\n")
    assert ours("backup", "--data-dir", "d", "--backup-dir", "empty", "--with-v3=false") == (0, "", "")
    member = started(daemons, software, ours.folder / "b", "backup", "--force-new-cluster")
    found = read_contents(member.client)
    assert len(found.members) == 1 and found.members[0][2] != ["http://use-flag--force-new-cluster:2080"]
    found.members = contents.members
    contents.assert_equal(found)
    member.client.put(b"new", b"1")
    member.stop()
    empty = started(daemons, software, ours.folder / "empty", "empty", "--force-new-cluster")
    assert empty.client.range(*ALL_KEYS).get("count", 0) == 0
    empty.client.put(b"new", b"1")


def test_files_of_3_4_stay_files_of_3_4(program, daemons, tmp_path):
    old = releases.newest("3.4")
    if old is None:
        pytest.skip("no etcd 3.4")
    member = filled(daemons(etcd(old), "old"))
    contents = read_contents(member.client)
    member.stop()
    tool = Tool(program, tmp_path)
    directory = member.data_dir
    assert tool("defrag", "--data-dir", directory)[0] == 0
    assert "missing term information" in tool("migrate", "--data-dir", directory, "--target-version", "3.5")[2]
    assert tool("backup", "--data-dir", directory, "--backup-dir", "b")[0] == 0
    contents.assert_equal(read_contents(member.start().client))
    member.stop()
    found = read_contents(started(daemons, etcd(old), tmp_path / "b", "backup", "--force-new-cluster").client)
    found.members = contents.members
    contents.assert_equal(found)


def test_a_directory_in_use_is_refused_unchanged(program, daemons, tmp_path):
    member = daemons(quorate(), "running").start()
    member.client.put(b"a", b"1")
    tool = Tool(program, tmp_path)
    database = member.data_dir / "member/snap/db"
    for words in (
        ["defrag", "--data-dir", member.data_dir], ["migrate", "--data-dir", member.data_dir, "--target-version", "3.5"],
        ["backup", "--data-dir", member.data_dir, "--backup-dir", "b"], ["hashkv", database], ["snapshot", "status", database],
    ):  # fmt: skip
        code, printed, error = tool(*words, "--timeout", "1ms")
        assert (code, printed) == (1, "") and f"{database} is in use by another process: stop the member first" in error
    assert not (tmp_path / "b").exists()
    assert member.client.get(b"a") == b"1"


@pytest.mark.parametrize(
    "words, code, error",
    [
        ("--target-version 3", 128, 'wrong target version format, expected "X.Y", got "3"'),
        ("--target-version 3.x", 128, 'failed to parse target version: strconv.ParseInt: parsing "x": invalid syntax'),
        ("--target-version 3.4", 128, 'target version "3.4" not supported. Minimal "3.5"'),
        ("--target-version 3.9", 1, 'cannot create migration plan: version "3.8.0" is not supported'),
        ("--target-version 4.0", 1, "cannot create migration plan: changing major storage version is not supported"),
        ("", 1, 'required flag(s) "target-version" not set'),
    ],
)
def test_versions_that_are_refused(words, code, error, tools):
    ours, _ = tools
    before = (ours.folder / "d/member/snap/db").read_bytes()
    found = ours("migrate", "--data-dir", "d", *words.split())
    assert (found[0], found[2].splitlines()[0]) == (code, "Error: " + error)
    assert ours("snapshot", "status", "d/member/snap/db", "-w", "json")[0] == 0
    assert len(before) == (ours.folder / "d/member/snap/db").stat().st_size


def test_force_sets_a_version_that_is_not_known(tools):
    ours, _ = tools
    assert ours("migrate", "--data-dir", "d", "--target-version", "3.9", "--force")[0] == 0
    assert json.loads(ours("snapshot", "status", "d/member/snap/db", "-w", "json")[1])["version"] == "3.9.0"
