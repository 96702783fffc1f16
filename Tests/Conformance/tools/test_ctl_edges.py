"""`quorate ctl` with words and data at the edges: nothing is lost, and nothing passes for done that was not."""

import base64
import itertools
import json
import os
import subprocess

import pytest

from harness import releases
from harness.client import ALL_KEYS, operation, put_request, txn_request
from harness.control import Operator
from harness.daemon import etcd, poll, quorate
from harness.deployment import binary_under_test, run
from harness.timing import DEADLINE


@pytest.fixture
def member(daemons):
    return daemons(quorate(), "m").start()


@pytest.fixture
def ctl(member, tmp_path):
    with Operator(tmp_path, member.endpoint) as operator:
        yield operator


def put(member, key, value=b"v"):
    return member.client.put(key, value)["header"]["revision"]


def lines(*pairs):
    return "".join(json.dumps({"key": key, "value": value}) + "\n" for key, value in pairs).encode()


def test_a_watch_keeps_its_position_when_its_output_is_lost(member, ctl):
    revision = put(member, b"k")
    position = ctl.folder / "at"
    position.write_text(f"{revision}\n")
    reader, writer = os.pipe()
    os.close(reader)
    with open("/dev/full", "wb") as full, open(writer, "wb") as closed:
        for output in (full, closed):
            # Python ignores SIGPIPE, as systemd does for its services.
            watch = ctl.begin("watch", "k", "--resume", "at", stdout=output, restore_signals=False)
            assert "standard output" in watch.ends(6)
            assert int(position.read_text()) == revision


def test_a_dry_run_in_a_transaction_deletes_nothing(member, ctl):
    revision = put(member, b"k")
    assert "--dry-run is not supported" in ctl("txn", typed=b"\nput other v\ndel k --dry-run\n\n\n", code=3).stderr
    assert member.client.revision() == revision


def test_del_asks_on_a_terminal(member, ctl):
    for key in (b"a/1", b"a/2", b"b/1", b"c"):
        put(member, key)
    for answer, code, left in (("", 5, 4), ("n", 5, 4), ("y", 0, 2)):
        ctl.begin("del", "a/", "--prefix", terminal=True).prints("This deletes 2 keys").types(answer).ends(code)
        assert member.client.range(*ALL_KEYS)["count"] == left
    for words in (["b/", "--prefix", "--yes"], ["c"]):
        assert ctl.begin("del", *words, terminal=True).ends() == "1\r\n"


def test_compaction_by_count(member, ctl):
    *_, newest = (put(member, b"k") for _ in range(5))
    ctl("compact", "--keep", -1000, code=128)
    ctl("compact", "--older-than", "-1h", "--wait", code=128)
    ctl("get", "k", "--rev", 2)
    assert ctl("compact", 0).stdout == "compacted revision 0\n"
    assert ctl("compact", "--keep", 1).stdout == f"compacted revision {newest - 1}\n"
    for count in (1, 3):
        assert "already compacted" in ctl("compact", "--keep", count).stdout
    assert "has been compacted" in ctl("compact", 0, code=1).stderr


def test_compaction_by_age(member, ctl, daemons):
    noted = put(member, b"k")
    waiting = ctl.begin("compact", "--older-than", "500ms", "--wait").prints("compacting")
    stored = put(member, b"k")
    assert waiting.ends().endswith(f"compacted revision {noted}\n")
    place = ctl.folder / "backups"
    made = run(binary_under_test(), "backup", "create", "--to", place, "--endpoints", member.endpoint)
    assert made.returncode == 0, made
    put(member, b"k")
    words = ["compact", "--backups", place, "--older-than"]
    assert "--wait" in ctl(*words, "1h", code=128).stderr

    def compacted():
        return run(binary_under_test(), "ctl", *words, "1s", env=ctl.environment).stdout

    assert poll(compacted, "the backup is a second old", 0.2) == f"compacted revision {stored}\n"
    other = daemons(quorate(), "other").start()
    assert "the lookup in backups failed" in ctl(*words, "1s", "--endpoints", other.endpoint, code=128).stderr


def test_a_mirror_keeps_within_the_size_of_a_request(member, ctl, daemons):
    target = daemons(quorate(), "target", flags=["--max-request-bytes", "500000"]).start()
    puts = [operation(put=put_request(b"k%03d" % number, b"v" * 15_000)) for number in range(195)]
    member.client.txn(success=puts[:65])
    member.client.txn(success=puts[65:130])
    mirror = ctl.begin("make-mirror", target.endpoint)
    poll(lambda: target.client.get(b"k129"), lambda: mirror.text)
    member.client.txn(success=puts[130:])
    poll(lambda: target.client.get(b"k194"), lambda: mirror.text)
    ctl("diff", member.client_url, target.client_url)


def test_files_are_told_from_prefixes(member, ctl):
    for words in (["diff", "no1.db", "no2.db"], ["du", "no.db", "/app/"], ["du", "no.db"]):
        assert "no such file" in ctl(*words, code=128).stderr
    assert "neither a nor b" in ctl("diff", "a", "b").stderr
    (ctl.folder / "app").mkdir()
    before = put(member, b"app/k")
    newest = put(member, b"key.db")
    for prefix in ("app", "key.db"):
        assert json.loads(ctl("du", prefix, "-w", "json").stdout)["keys"] == 1
    assert ctl("diff", f"key.db@{before}", "key.db", code=1).stdout == "+ key.db\n"
    member.client.compact(before)
    ctl("snapshot", "save", "s.db")
    assert ctl("diff", f"s.db@{before}", f"s.db@{newest}", code=1).stdout == "+ key.db\n"
    for revision, reason in ((before - 1, "has been compacted"), (newest + 1, "future revision")):
        assert reason in ctl("diff", f"s.db@{revision}", "s.db", code=1).stderr
        assert reason in ctl("du", f"s.db@{revision}", code=1).stderr


@pytest.mark.slow
def test_history_waits_for_a_member_that_tells_progress_early(daemons, tmp_path):
    member = daemons(etcd(releases.newest("3.4") or pytest.skip("no etcd 3.4 in ETCD_REFERENCE_DIR")), "m", flags=["--max-txn-ops", "1000"]).start()
    for key in (b"kept", b"kept", b"gone"):
        put(member, key)
    member.client.delete(b"gone")
    others = txn_request(success=[operation(put=put_request(b"%d" % number, b"v")) for number in range(1000)])
    for _ in range(400):
        member.client.call("KV/Txn", others)
    ctl = Operator(tmp_path, member.endpoint)
    for key, expected in (("kept", ["PUT", "PUT"]), ("gone", ["PUT", "DELETE"]), ("never", [])):
        assert [json.loads(line)["type"] for line in ctl("history", key, "-w", "json").stdout.splitlines()] == expected


def test_import_names_what_it_cannot_take(member, ctl):
    for line, reason in ((b'{"key":"k","value":"gr\xfcn"}', "not UTF-8"), (b'{"key":"k","value":1}', "must be a quoted string")):
        refusal = ctl("import", typed=lines(("before", "v")) + line, code=3).stderr
        assert "line 2" in refusal and reason in refusal
    assert (member.client.get(b"before"), member.client.get(b"k")) == (b"v", None)
    assert "export > keys.jsonl" in ctl("export", "keys.jsonl").stderr
    (ctl.folder / "keys.jsonl").touch()
    assert "import < keys.jsonl" in ctl("import", "keys.jsonl").stderr


def test_import_leaves_keys_on_their_leases(member, ctl):
    lease = member.client.grant(600)
    member.client.put(b"k", b"old", lease)
    ctl("import", typed=lines(("k", "new")))
    assert (member.client.get(b"k"), member.client.lease(lease).get("keys")) == (b"new", [b"k"])


def test_the_last_line_of_a_key_counts(member, ctl):
    typed = lines(("near", "1"), ("near", "2"), ("far", "1"), *((f"k{number}", "v" * 1000) for number in range(70)), ("far", "2"))
    assert ctl("import", typed=typed).stderr == ""
    assert member.client.get(b"near") == member.client.get(b"far") == b"2"


def test_import_shows_progress_on_a_terminal(ctl):
    (ctl.folder / "lines").write_bytes(lines(*((f"k{number}", "v") for number in range(70))))
    with open(ctl.folder / "lines") as file:
        shown = ctl.begin("import", terminal=True, stdin=file).ends()
    assert "import: 60 keys read" in shown and "\r\x1b[K70 added" in shown


def test_a_variable_that_beats_a_typed_context_is_named(member, ctl):
    (ctl.folder / "quorate").mkdir()
    contexts = f"contexts:\n  same:\n    endpoints: {member.endpoint}\n  other:\n    endpoints: unix://{ctl.folder}/none\n"
    (ctl.folder / "quorate" / "ctl.yaml").write_text(contexts)
    assert "ETCDCTL_ENDPOINTS is set and overrides --context other" in ctl("--context", "other", "get", "k").stderr
    assert ctl("--context", "same", "get", "k").stderr == ctl("--context", "other", "--endpoints", member.endpoint, "get", "k").stderr == ""


@pytest.mark.parametrize(
    "words, code, said",
    [
        ("get k --dial-timeout 0", 0, ""),
        ("put k too-long-a-value --max-request-bytes 10", 1, "larger than max (21 vs. 10)"),
        ("migrate --data-dir none", 1, "migrate is not supported"),
        ("lock --ttl -9223372036854775807 l true", 0, ""),
    ],
)
def test_rare_words(ctl, words, code, said):
    assert said in ctl(*words.split(), code=code).stderr


def test_yaml_and_terminals_show_what_is_stored(member, ctl):
    put(member, b"numbers", rb'{"a\"1":"2\\","b":[123456789012345678901234567890,-1.10],"c":7}')
    assert ctl("get", "numbers", "-o", "yaml").stdout.endswith("b:\n  - 123456789012345678901234567890\n  - -1.10\nc: 7\n")
    binary = b"\xff\x00"
    put(member, b"two\nlines", binary)
    assert ctl("get", "two", "--prefix", "-o", "yaml").stdout == f'---\n# "two\\nlines"\n!!binary "{base64.b64encode(binary).decode()}"\n'
    assert ctl.begin("ls", terminal=True).ends().splitlines() == ["numbers", "two\\nlines"]
    assert ctl("ls").stdout == "numbers\ntwo\nlines\n"


def test_order_and_bytes_are_those_of_etcdctl(member, ctl, reference):
    """Both ask one member, so nothing is masked. Each target of sorting gives another order."""
    values = {"a": b"3", "b": b"\xff", "c": b"1", "d": b"2"}
    for key in "bdacaaaddbcdd":
        put(member, key.encode(), values[key])
    orders = itertools.product(["KEY", "VERSION", "CREATE", "MODIFY", "VALUE"], ["", "--order ASCEND", "--order DESCEND --limit 3"])
    calls = [f"get a z --sort-by {target} {order} -w {layout}" for target, order in orders for layout in ("simple", "protobuf")]
    calls += [f"get a z --order DESCEND -w {layout}" for layout in ("json", "fields")]
    calls += [f"{words} -w protobuf" for words in ("get none", "get a z --keys-only", "del none", "txn", "member list", "alarm list", "user list")]
    for call in calls:
        theirs, ours = (
            subprocess.run([*program, *call.split()], input=b"\nget a\n\n\n", capture_output=True, env=ctl.environment, timeout=DEADLINE, check=True).stdout
            for program in ([reference.etcdctl], [binary_under_test(), "ctl"])
        )
        assert ours == theirs, call
