"""What `quorate ctl` does beyond etcdctl, and what takes more than one call to show."""

import fcntl
import hashlib
import json
import os
import pathlib
import pty
import shutil
import signal
import socket
import struct
import subprocess
import termios

import pytest

from harness.daemon import clean_environment, etcd, poll, quorate, retry
from harness.releases import ROOT
from harness.timing import DEADLINE

BINARY = os.environ.get("QUORATE_BINARY") or ROOT / ".build" / "release" / "quorate"


class Control:
    def __init__(self, endpoint, folder):
        self.environment = clean_environment() | {"ETCDCTL_ENDPOINTS": endpoint, "HOME": str(folder), "XDG_CONFIG_HOME": str(folder / "config")}
        self.folder = folder

    def words(self, *words):
        return [str(BINARY), "ctl", *map(str, words)]

    def __call__(self, *words, code=0, typed=""):
        done = subprocess.run(self.words(*words), input=typed.encode(), capture_output=True, timeout=DEADLINE, env=self.environment, cwd=self.folder)
        assert done.returncode == code, (words, done)
        return done.stdout.decode(errors="backslashreplace") if code == 0 else done.stdout.decode() + done.stderr.decode()

    def begin(self, *words, **options):
        return subprocess.Popen(self.words(*words), stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=self.environment, cwd=self.folder, **options)


@pytest.fixture
def ctl(daemons, tmp_path):
    member = daemons(quorate(), "m").start()
    (tmp_path / "home").mkdir()
    return Control(member.endpoint, tmp_path / "home")


def fill(ctl, keys, value="v"):
    """In transactions, as a process for each key takes long."""
    keys = list(keys)
    for start in range(0, len(keys), 100):
        ctl("txn", typed="\n" + "".join(f"put {key} {value}\n" for key in keys[start:start + 100]) + "\n\n")


def test_names_and_sizes(ctl):
    fill(ctl, [f"/r/pods/{n // 10}/p{n}" for n in range(2_000, 2_300)] + ["/r/x", "plain"])
    assert ctl("ls") == "/r/\nplain\n"
    assert ctl("ls", "/r/") == "/r/pods/\n/r/x\n"
    assert ctl("tree", "/r/", "--depth", 2).splitlines()[:4] == ["/r/", "  pods/", "    200/", "    201/"]
    assert ctl("tree", "/r/").count("\n") == 1 + 1 + 30 + 300 + 1
    rows = [json.loads(line) for line in ctl("du", "/r/", "-w", "json").splitlines()]
    assert [(row["path"], row["keys"]) for row in rows] == [("/r/pods/", 300), ("/r/", 301)]
    ctl("snapshot", "save", "s.db")
    assert ctl("du", "s.db", "/r/", "-w", "json") == ctl("du", "/r/", "-w", "json")


def test_history_differences_and_the_way_back(ctl):
    for value in ["one", "two", "three"]:
        ctl("put", "/a/k", value)
    then = int(json.loads(ctl("get", "/a/k", "-w", "json"))["header"]["revision"])
    ctl("snapshot", "save", "s.db")
    ctl("del", "/a/k")
    ctl("put", "/a/new", "n")
    lease = ctl("lease", "grant", "500").split()[1]
    ctl("put", "/a/leased", "l", "--lease", lease)
    assert [line.split("  ")[2] for line in ctl("history", "/a/k").splitlines() if line.startswith("revision")] == ["PUT", "PUT", "PUT", "DELETE"]
    assert ctl("diff", f"/a/@{then}", "/a/", code=1) == "- /a/k\n+ /a/leased\n+ /a/new\n"
    assert ctl("diff", "s.db", "/a/", "--prefix", "/a/", code=1) == "- /a/k\n+ /a/leased\n+ /a/new\n"
    assert ctl("diff", "s.db", f"/a/@{then}", "--prefix", "/a/") == ""
    assert ctl("revert", "/a/", "--rev", then, "--dry-run").startswith("+ /a/k\n- /a/new\n1 added, 0 changed, 1 deleted")
    assert "attached to a lease" in ctl("revert", "/a/", "--rev", then)
    assert ctl("get", "/a/", "--prefix", "--print-value-only") == "three\nl\n"
    ctl("compaction", "--keep", 1)
    assert "PUT" in ctl("history", "/a/k")
    assert "--wait" in ctl("compaction", "--older-than", "1h", code=128)


def test_history_and_revert_explain_a_compaction(ctl):
    def history():
        with ctl.begin("history", "/a/k") as process:
            printed = process.communicate(timeout=DEADLINE)
        assert process.returncode == 0
        return printed

    ctl("put", "/a/k", "v")
    ctl("del", "/a/k")
    fill(ctl, ["other"])
    assert history()[1] == b""
    ctl("compaction", 4)
    assert history() == (b"", b"Warning: the history before revision 4 has been compacted\n")
    refusal = ctl("revert", "/a/", "--rev", 2, code=1)
    assert "required revision has been compacted" in refusal and "backup restore --revision 2 " in refusal
    assert "backup" not in ctl("revert", "/a/", "--rev", 99, code=1)


def test_export_and_import_keep_every_byte(ctl):
    raw = b"\xff\x01\xfe"
    subprocess.run([str(BINARY).encode(), b"ctl", b"put", b"/e/" + raw, raw], check=True, env=ctl.environment, capture_output=True)
    ctl("put", "/e/text", 'a "quoted" line\nand more')
    lines = ctl("export", "/e/")
    ctl("del", "/e/", "--prefix")
    ctl("put", "/e/text", "other")
    assert ctl("import", "--dry-run", typed=lines).endswith("1 added, 1 changed, 0 deleted (dry run)\n")
    assert ctl("import", typed=lines) == "1 added, 1 changed, 0 deleted\n"
    assert ctl("import", typed=lines) == "2 unchanged\n0 added, 0 changed, 0 deleted\n"
    assert ctl("export", "/e/") == lines
    found = subprocess.run([str(BINARY).encode(), b"ctl", b"get", b"/e/" + raw, b"--print-value-only"], check=True, env=ctl.environment, capture_output=True)
    assert found.stdout == raw + b"\n"
    assert "line 1" in ctl("import", typed="nonsense\n", code=3)


def test_a_watch_goes_on_after_it_was_killed(ctl, tmp_path):
    (tmp_path / "home" / "at").write_text("1\n")
    fill(ctl, [f"w/{n:03}" for n in range(60)])
    seen = []
    for turn in range(8):
        watch = ctl.begin("watch", "w/", "--prefix", "--resume", "at", "--", "true")
        for _ in range(turn + 1):
            line = watch.stdout.readline().decode().strip()
            if line.startswith("w/"):
                seen.append(line)
        watch.kill()
        watch.wait()
        seen += [line for line in watch.stdout.read().decode().split() if line.startswith("w/")]
        ctl("put", f"w/turn{turn}", "x")
    watch = ctl.begin("watch", "w/", "--prefix", "--resume", "at")
    while "w/turn7" not in seen:
        seen.append(watch.stdout.readline().decode().strip())
    watch.kill()
    assert set(seen) >= {f"w/{n:03}" for n in range(60)} | {f"w/turn{n}" for n in range(8)}
    ctl("compaction", "--keep", 0)
    (tmp_path / "home" / "at").write_text("1\n")
    ctl("watch", "w/", "--prefix", "--resume", "at", code=7)


def test_watch_runs_a_command_for_each_event(ctl):
    watch = ctl.begin("watch", "k", "--rev", "1", "--", "sh", "-c", "echo $ETCD_WATCH_EVENT_TYPE $ETCD_WATCH_KEY $ETCD_WATCH_VALUE")
    ctl("put", "k", "v")
    assert [watch.stdout.readline().decode() for _ in range(4)] == ["PUT\n", "k\n", "v\n", '"PUT" "k" "v"\n']
    watch.send_signal(signal.SIGINT)
    assert watch.wait(DEADLINE) != 0


def test_a_lock_is_held_while_a_command_runs(ctl):
    first = ctl.begin("lock", "l", "--ttl=3600")
    key = first.stdout.readline().decode().strip()
    assert key.startswith("l/")
    second = ctl.begin("lock", "l", "--", "sh", "-c", "echo $ETCD_LOCK_KEY; exit 3")
    poll(lambda: ctl("get", "l/", "--prefix", "--count-only") == "2\n", "the second client waits")
    assert second.poll() is None
    first.send_signal(signal.SIGTERM)
    assert first.wait(DEADLINE) == 0
    assert second.wait(DEADLINE) == 3
    assert second.stdout.read().decode().startswith("l/")
    assert ctl("get", "l", "--prefix") == ""


def test_etcdctl_and_ctl_wait_for_one_lock(ctl, reference):
    theirs = subprocess.Popen([str(reference.etcdctl), "lock", "m", "--ttl=3600"], stdout=subprocess.PIPE, env=ctl.environment)
    theirs.stdout.readline()
    ours = ctl.begin("lock", "m", "true")
    poll(lambda: ctl("get", "m/", "--prefix", "--count-only") == "2\n", "the second client waits")
    assert ours.poll() is None
    theirs.send_signal(signal.SIGINT)
    assert ours.wait(DEADLINE) == 0
    theirs.wait(DEADLINE)


def test_an_election_is_observed(ctl):
    watcher = ctl.begin("elect", "-l", "e")
    leader = ctl.begin("elect", "e", "me")
    assert leader.stdout.readline().startswith(b"e/") and leader.stdout.readline() == b"me\n"
    assert watcher.stdout.readline().startswith(b"e/") and watcher.stdout.readline() == b"me\n"
    leader.send_signal(signal.SIGINT)
    assert leader.wait(DEADLINE) == 0
    watcher.kill()


def test_a_mirror_follows(ctl, daemons):
    target = daemons(quorate(), "target").start()
    ctl("put", "a/1", "x")
    mirror = ctl.begin("make-mirror", "--prefix", "a/", "--dest-prefix", "b/", target.endpoint)
    other = Control(target.endpoint, ctl.folder)
    poll(lambda: other("get", "b/1") == "b/1\nx\n", "the first key")
    ctl("put", "a/2", "y")
    ctl("del", "a/1")
    poll(lambda: other("get", "", "--prefix") == "b/2\ny\n", "the changes")
    mirror.kill()


def test_contexts_and_what_beats_them(ctl, tmp_path):
    endpoint = ctl.environment.pop("ETCDCTL_ENDPOINTS")
    folder = pathlib.Path(ctl.environment["XDG_CONFIG_HOME"]) / "quorate"
    folder.mkdir(parents=True)
    (folder / "ctl.yaml").write_text(f"context: here\ncontexts:\n  here:\n    endpoints: {endpoint}\n  gone:\n    endpoints: 127.0.0.1:1\n    command-timeout: 300ms\n")
    assert ctl("put", "k", "v") == "OK\n"
    retry(lambda: "connection refused" in ctl("--context", "gone", "get", "k", code=1), "the reason is known in time")
    assert ctl("--context", "gone", "--endpoints", endpoint, f"--command-timeout={DEADLINE}s", "get", "k") == "k\nv\n"
    assert "unknown context" in ctl("--context", "none", "get", "k", code=1)


def test_objects_are_shown_as_yaml(ctl):
    ctl("put", "o", '{"kind":"A","list":[1,{"x":"yes"}],"empty":{}}')
    assert ctl("get", "o", "-o", "yaml") == '---\n# o\nkind: A\nlist:\n  - 1\n  - x: "yes"\nempty: {}\n'


def test_help_for_whoever_types_etcdctl(ctl, tmp_path):
    assert ctl("get", "--help").startswith("usage: quorate ctl get KEY") and ctl("help", "get") == ctl("get", "-h")
    assert ctl("member") == ctl("memb", "--help") == ctl("help", "member") and "member add" in ctl("member") and "lease" not in ctl("member")
    assert '"gett"' in ctl("gett", "k", code=1) and "\tget\n" in ctl("gett", "k", code=1)
    assert ctl("lock", "l", "--", "printf", "%s", "--help") == "--help"
    (tmp_path / "etcdctl").symlink_to(BINARY)
    done = subprocess.run([str(tmp_path / "etcdctl"), "lease", "grant", "-h"], capture_output=True, text=True, env=ctl.environment, timeout=DEADLINE)
    assert done.returncode == 0 and done.stdout.startswith("usage: etcdctl lease grant SECONDS"), done


@pytest.mark.parametrize(
    "endpoint, flags, begins",
    [
        ("", [], b"PRI"), ("", ["--insecure-skip-tls-verify"], b"PRI"), ("", ["--insecure-transport=false"], b"\x16\x03\x01"),
        ("https://", [], b"\x16\x03\x01"), ("http://", ["--insecure-transport=false"], b"PRI"),
    ],
)  # fmt: skip
def test_the_same_words_mean_tls_as_for_etcdctl(reference, tmp_path, endpoint, flags, begins):
    """An endpoint without a scheme leaves it to the flags; passwords depend on it."""
    for program in (Control("", tmp_path).words(), [str(reference.etcdctl)]):
        with socket.create_server(("127.0.0.1", 0)) as server:
            server.settimeout(DEADLINE)
            words = [*program, "--endpoints", f"{endpoint}127.0.0.1:{server.getsockname()[1]}", *flags, "get", "k"]
            client = subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, env=clean_environment())
            try:
                with server.accept()[0] as connection:
                    connection.settimeout(DEADLINE)
                    assert connection.recv(3) == begins, program
            finally:
                client.kill()
                client.wait()


def test_figures_and_health(ctl):
    assert ctl("wait", "--healthy", "--members", 1) == "healthy\n"
    retry(lambda: "1 of 2 members" in ctl("wait", "--healthy", "--members", 2, "--timeout", "300ms", code=1), "the reason is known in time")
    assert "leader" in ctl("top", "--count", 1, "--interval", "100ms")


@pytest.mark.variation
@pytest.mark.parametrize("software", [quorate, None])
def test_a_snapshot_comes_from_one_that_does_not_lead(daemons, tmp_path, reference, software):
    member = daemons(software() if software else etcd(reference), "m").start()
    ctl = Control(f"127.0.0.1:1,{member.endpoint}", tmp_path)
    ctl("put", "k", "v" * 100_000)
    ctl("snapshot", "save", "s.db")
    streamed = subprocess.run(ctl.words("snapshot", "save", "-"), capture_output=True, env=ctl.environment, timeout=DEADLINE, check=True).stdout
    assert len(streamed) % 512 == 32
    done = subprocess.run([str(reference.etcdutl or reference.etcdctl), "snapshot", "status", "s.db"], cwd=tmp_path, capture_output=True, timeout=DEADLINE)
    assert done.returncode == 0, done
    assert not (tmp_path / "s.db.part").exists()
    assert "No such file" in ctl("snapshot", "save", "none/s.db", code=5)


def test_a_snapshot_of_many_portions_is_the_same_when_it_gives_way(daemons, tmp_path, reference):
    member = daemons(quorate(), "m").start()
    ctl = Control(member.endpoint, tmp_path)
    for number in range(40):
        ctl("put", f"k{number}", "v" * 100_000)
    statuses = []
    for name, flags in (("fast.db", []), ("slow.db", ["--give-way"])):
        ctl("snapshot", "save", *flags, name)
        saved = (tmp_path / name).read_bytes()
        assert len(saved) > 3 << 20 and hashlib.sha256(saved[:-32]).digest() == saved[-32:]
        words = [str(reference.etcdutl or reference.etcdctl), "snapshot", "status", name]
        statuses.append(subprocess.run(words, cwd=tmp_path, capture_output=True, timeout=DEADLINE, check=True).stdout)
    assert statuses[0] == statuses[1]


def test_bash_completes_commands_and_keys(ctl):
    fill(ctl, ["/reg/pods/a", "/reg/pods/b", "/reg/nodes"])
    script = """
        quorate() { "$BINARY" "$@"; }
        . <(quorate generate completion bash)
        try() { COMP_WORDS=("$@"); COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); _quorate 2>/dev/null; echo "${COMPREPLY[*]}"; }
        try quorate ct; try quorate ctl mem; try quorate ctl get /reg/p; try quorate ctl member li
    """
    done = subprocess.run(["bash", "-c", script], capture_output=True, text=True, env=ctl.environment | {"BINARY": str(BINARY)}, timeout=DEADLINE)
    assert done.stdout.split() == ["ctl", "member", "/reg/pods/", "list"], done


@pytest.mark.skipif(shutil.which("pwsh") is None, reason="needs pwsh, which conda-forge has in its package powershell")
def test_powershell_completes_commands_and_keys(ctl, tmp_path):
    fill(ctl, ["/reg/pods/a", "/reg/pods/b", "/reg/nodes"])
    ctl("put", "/reg/two words", "v")
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin" / "quorate").symlink_to(BINARY)
    (tmp_path / "bin" / "etcdctl").symlink_to(BINARY)
    lines = ["quorate ct", "quorate ctl mem", "quorate ctl get /reg/", "quorate ctl get /reg/p", "quorate ctl member ", "quorate ctl get --keys",
             "quorate generate comp", "quorate member --log-lev", "quorate proxy --mode ", "etcdctl get /reg/n"]
    script = "quorate generate completion powershell | Out-String | Invoke-Expression\netcdctl completion powershell | Out-String | Invoke-Expression\n"
    script += "".join(f"'{line}: ' + ((TabExpansion2 '{line}' {len(line)}).CompletionMatches.CompletionText -join ' ')\n" for line in lines)
    environment = ctl.environment | {"PATH": f"{tmp_path / 'bin'}:{os.environ['PATH']}"}
    done = subprocess.run(["pwsh", "-NoProfile", "-Command", script], capture_output=True, text=True, env=environment, timeout=DEADLINE)
    assert done.stdout.splitlines() == [
        "quorate ct: ctl", "quorate ctl mem: member", "quorate ctl get /reg/: /reg/nodes /reg/pods/ '/reg/two words'", "quorate ctl get /reg/p: /reg/pods/",
        "quorate ctl member : list add remove update promote", "quorate ctl get --keys: --keys-only", "quorate generate comp: completion",
        "quorate member --log-lev: --log-level", "quorate proxy --mode : http tcp", "etcdctl get /reg/n: /reg/nodes"], done


def on_terminal(ctl, columns, *words):
    """What a command prints on a terminal that is so wide."""
    reader, terminal = pty.openpty()
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", 24, columns, 0, 0))
    done = subprocess.run(ctl.words(*words), stdout=terminal, stderr=subprocess.PIPE, env=ctl.environment, timeout=DEADLINE)
    os.close(terminal)
    text = b""
    try:
        while piece := os.read(reader, 65536):
            text += piece
    except OSError:
        pass  # so a terminal without a program ends
    os.close(reader)
    assert done.returncode == 0, done
    return text.decode().splitlines()


def test_tables_fit_the_terminal(ctl):
    whole = ctl("endpoint", "status", "-w", "table").splitlines()
    wide = on_terminal(ctl, 300, "endpoint", "status", "-w", "table")
    # The row itself may differ: a member that has just started still writes entries of its own, which its status counts.
    assert len(whole[0]) > 120 and wide[:3] == whole[:3] and len(wide) == len(whole)
    for columns in (120, 80):
        *table, last = on_terminal(ctl, columns, "endpoint", "status", "-w", "table")
        assert max(map(len, table)) <= columns
        assert "ENDPOINT" in table[1] and "IS LEADER" in table[1] and "ERRORS" in table[1]
        left_out = last.removeprefix("Columns omitted to fit the terminal: ").split(", ")
        assert {cell.strip() for cell in whole[1].strip("|").split("|")} - {cell.strip() for cell in table[1].strip("|").split("|")} == set(left_out)
