"""The audit log."""

import itertools
import json
import os
import resource
import signal
import stat

import pytest
from activity_support import enable_users, wait_for_log

from harness import faults, web
from harness.client import Client, missing, operation, put_request, range_request, txn_request
from harness.cluster import Cluster, await_cluster_version
from harness.daemon import poll, quorate
from harness.protobuf import decode, embedded, message
from harness.streams import encoded
from harness.timing import DEADLINE


@pytest.fixture
def path(tmp_path):
    return tmp_path / "audit.log"


@pytest.fixture
def audited(daemons, path):
    return lambda *flags: daemons(quorate(), "member", flags=["--bcrypt-cost=4", f"--audit-log={path}", *flags])


def lines_until(path, text):
    """The lines of calls, once one has this text."""
    poll(lambda: path.exists() and text in path.read_text().rpartition("\n")[0], f"{text} in {path}")
    return [line for line in map(json.loads, path.read_text().split("\n")[:-1]) if "method" in line]


def brief(line):
    return (line["method"], line["result"], *(f"{key['op']} {key['key']}" for key in line.get("keys", [])))


def test_writes_are_recorded_with_what_they_did_and_reads_are_not(audited, path):
    member = audited().start()
    client = member.client
    lease = client.grant(600)
    revision = client.put(b"a\n\xff", b"secret", lease)["header"]["revision"]
    client.get(b"a")
    client.txn([], [operation(range=range_request(b"a"))])
    for _ in range(2):
        client.txn([missing(b"b")], [operation(put=put_request(b"b", b"secret"))], [operation(range=range_request(b"b"))])
    web.request(member.client_port, "/v3/kv/put", "POST", json.dumps({"key": encoded(b"json"), "value": encoded(b"secret")}))
    client.delete(b"a", b"c")
    client.call("Maintenance/Alarm", b"")
    client.compact(revision)
    lines = lines_until(path, "KV/Compact")
    assert [brief(line) for line in lines] == [
        ("Lease/LeaseGrant", "OK"),
        ("KV/Put", "OK", "put a\\n\\xff"),
        ("KV/Txn", "OK", "put b"),
        ("KV/Txn", "NotWritten", "put b"),
        ("KV/Put", "OK", "put json"),
        ("KV/DeleteRange", "OK", "delete a"),
        ("KV/Compact", "OK"),
    ]
    assert lines[0]["details"]["lease"] == lines[1]["keys"][0]["lease"] == f"{lease:x}"
    assert lines[1]["revision"] == revision and lines[1]["address"].startswith("127.0.0.1:")
    assert lines[5]["details"] == {"deleted": 2} and lines[5]["keys"][0]["range_end"] == "c"
    assert "secret" not in path.read_text() and stat.S_IMODE(path.stat().st_mode) == 0o600


def test_administration_and_refusals_are_recorded_without_passwords_and_tokens(audited, path):
    member = audited().start()
    enable_users(member.client, "alice")
    with member.client.as_user("alice", "password-of-alice") as alice:
        alice.outcome("KV/Range", range_request(b"/bob/key"))
        with alice.watch(b"/bob/watched") as watch:
            next(watch)
        alice.outcome("Auth/UserChangePassword", message((1, "root"), (2, "password-of-mine")))
        alice.put(b"/alice/key", b"v")
        token = alice.metadata[0][1]
    member.client.outcome("Auth/Authenticate", message((1, "root"), (2, "password-of-nobody")))
    member.client.outcome("Auth/Authenticate", message((1, "long" * 100_000)))
    wait_for_log(member, "longlong")
    assert max(map(len, member.log_text().splitlines())) < 10_000
    lines = lines_until(path, "longlong")
    assert [brief(line) for line in lines if line["user"] == "alice"] == [
        ("KV/Range", "PermissionDenied", "range /bob/key"),
        ("Watch/Watch", "PermissionDenied", "watch /bob/watched"),
        ("Auth/UserChangePassword", "PermissionDenied"),
        ("KV/Put", "OK", "put /alice/key"),
    ]
    assert {"role": "alice", "type": "READWRITE", "key": "/alice/", "range_end": "/alice0"} in [
        line.get("details") for line in lines
    ]
    assert lines[-2]["details"] == {"user": "root"} and "authentication failed" in lines[-2]["error"]
    assert "password-of" not in path.read_text() and token not in path.read_text()


def test_prefixes_select_the_keys_also_of_ranges_and_long_transactions(audited, path):
    client = audited("--audit-log-prefixes=/also/, /kept/ ,", "--max-txn-ops=1000").start().client
    client.put(b"/other", b"v")
    client.delete(b"/a", b"/also/")
    padding = [operation(put=put_request(b"/other/%d" % index, b"v")) for index in range(900)]
    client.txn([missing(b"/kept/compared")] * 900, [*padding, operation(put=put_request(b"/kept/last", b"v"))])
    client.delete(b"/", b"\0")
    assert [brief(line) for line in lines_until(path, "DeleteRange")] == [
        ("KV/Txn", "OK", "put /kept/last"),
        ("KV/DeleteRange", "OK", "delete /"),
    ]


def test_only_the_executed_writes_of_nested_transactions_are_listed(audited, path):
    client = audited().start().client
    revision = client.put(b"there", b"")["header"]["revision"]

    def put(key):
        return operation(put=put_request(key, b""))

    def nested(holds, success, failure=()):
        return operation(txn=txn_request([missing(b"absent" if holds else b"there")], success, failure))

    old_read = operation(range=range_request(b"there", revision=revision))
    deep = nested(False, [nested(True, [put(b"no3")])], [put(b"b"), nested(True, [put(b"c")], [put(b"no4")])])
    client.txn([], [old_read, nested(True, [put(b"a")], [put(b"no1")]), deep], [nested(True, [put(b"no2")])])
    client.txn([missing(b"there")], [put(b"no5")], [nested(False, [put(b"no6")]), nested(True, [put(b"d")])])
    # Of two requests in one operation, the last counts.
    client.txn([], [put(b"no7") + put(b"e")])
    client.txn([], [nested(False, [put(b"last")])])
    assert [brief(line) for line in lines_until(path, "last")[1:]] == [
        ("KV/Txn", "OK", "put a", "put b", "put c"),
        ("KV/Txn", "OK", "put d"),
        ("KV/Txn", "OK", "put e"),
        ("KV/Txn", "NotWritten", "put last"),
    ]


def test_locks_and_elections_are_recorded_as_the_writes_that_they_make(audited, path):
    client = audited("--audit-log-prefixes=/app/").start().client
    client.grant(600, id=0x4D)
    client.call("v3lockpb.Lock/Lock", message((1, "/application"), (2, 0x4D)))
    key = decode(client.call("v3lockpb.Lock/Lock", message((1, "/app"))), {2: "key"})["key"].decode()
    client.call("v3lockpb.Lock/Unlock", message((1, key)))
    leader = decode(client.call("v3electionpb.Election/Campaign", message((1, "/app"), (2, 0x4D), (3, "secret"))), {2: "leader"})
    client.call("v3electionpb.Election/Proclaim", message((1, leader["leader"]), (2, "secret")))
    for _ in range(2):
        client.call("v3electionpb.Election/Resign", message((1, leader["leader"])))
    client.compact(1)
    lines = lines_until(path, "Compact")[1:-1]
    assert [(*brief(line), line.get("revision")) for line in lines] == [
        ("Lock/Lock", "OK", f"put {key}", 3),
        ("Lock/Unlock", "OK", f"delete {key}", 4),
        ("Election/Campaign", "OK", "put /app/4d", 5),
        ("Election/Proclaim", "OK", "put /app/4d", 6),
        ("Election/Resign", "OK", "delete /app/4d", 7),
        ("Election/Resign", "NotWritten", "delete /app/4d", 7),
    ]
    assert lines[0]["keys"][0]["lease"] == key.removeprefix("/app/") and "secret" not in path.read_text()


def test_enums_are_recorded_by_name(audited, path):
    client = audited().start().client
    client.call("Maintenance/Alarm", message((1, 2), (2, 0xAB), (3, 1)))
    client.outcome("Maintenance/Downgrade", message((2, "1.0")))
    client.outcome("Auth/RoleGrantPermission", message((1, "role")) + embedded(2, message((2, "key"))))
    client.outcome("Cluster/MemberAdd", message((1, "nowhere"), (2, True)))
    assert [line["details"] for line in lines_until(path, "MemberAdd")] == [
        {"action": "DEACTIVATE", "member": "ab", "alarm": "NOSPACE"},
        {"action": "VALIDATE", "version": "1.0"},
        {"role": "role", "type": "READ", "key": "key"},
        {"peer_url": "nowhere", "is_learner": "true"},
    ]


def test_a_proxys_own_calls_are_not_recorded(daemons, proxies, reference):
    pair = Cluster(daemons, [quorate()] * 2, reference, ["--bcrypt-cost=4"])
    for each in pair.members:
        each.flags = [*each.flags, f"--audit-log={each.folder}/audit.log"]
    pair.start()
    proxy = proxies([each.client_url for each in pair.members], "--probe-interval=200ms", mode="http").start().wait_for_all(2)
    enable_users(pair[0].client, "alice")
    with Client(proxy.endpoint) as anonymous, anonymous.as_user("alice", "password-of-alice") as alice:
        alice.put(b"/alice/key", b"")

    def has_handled(code, method):
        lines = [line for each in pair.members for line in web.request(each.client_port, "/metrics").text.splitlines()]
        return any(f'grpc_code="{code}",grpc_method="{method}"' in line and not line.endswith(" 0") for line in lines)

    poll(lambda: has_handled("OK", "Txn") and has_handled("InvalidArgument", "Status"), "a token refresh and a probe")
    for each in pair.members:
        # The probe of a proxy that has yet to log in.
        with each.client.watch(b"\0") as watch:
            next(watch)
        each.client.outcome("KV/Range", range_request(b"last"))
    lines = [line for each in pair.members for line in lines_until(each.folder / "audit.log", '"last"')]
    assert sorted(line["method"] for line in lines if not line["method"].startswith("Auth/")) == [
        "KV/Put",
        "KV/Range",
        "KV/Range",
    ]


def test_a_write_is_recorded_as_applied_although_its_client_gave_up(audited, path, tmp_path):
    member = audited()
    disk = faults.Faults(member, faults.library(tmp_path))
    member.start()
    # The version is the last write of a start. If its sync hung, the put would stay queued and be withdrawn on cancellation.
    await_cluster_version(member)
    disk.begin("hang", "*.wal")
    call = member.client.start("KV/Put", put_request(b"abandoned", b"v"), timeout=DEADLINE)
    poll(lambda: disk.content("hung") is not None, "the write reaches the WAL")
    with next(member.data_dir.glob("member/wal/*.wal")).open("rb") as wal:
        assert b"abandoned" in wal.read(1 << 16), "the sync that hangs belongs to another write"
    call.cancel()
    member.client.range(b"k", serializable=True)
    disk.end()
    (line,) = lines_until(path, "abandoned")
    assert (line["result"], line["revision"]) == ("OK", 2) and line["address"].startswith("127.0.0.1:")


def write_long_lines(client, count):
    """Each line has about 128 KiB."""
    request = [operation(put=put_request(b"%04d" % index * 250, b"")) for index in range(128)]
    for _ in range(count):
        client.txn([], request)


def test_a_destination_that_blocks_delays_nothing_and_the_gap_is_marked(audited, path):
    os.mkfifo(path)
    with open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb") as pipe:
        member = audited().start()
        write_long_lines(member.client, 150)
        metrics = web.request(member.client_port, "/metrics").text
        dropped = int(metrics.partition("\nquorate_server_audit_dropped_lines_total ")[2].split()[0])
        os.set_blocking(pipe.fileno(), True)
        lines = (line for line in map(json.loads, pipe) if "event" not in line)
        *_, last = itertools.islice(lines, 150 - dropped + 1)
    assert dropped > 0 and last["dropped_lines"] == dropped
    wait_for_log(member, "dropping audit log lines")


def test_a_renamed_or_deleted_file_is_created_again(audited, path):
    member = audited().start()
    for key, change in (("first", lambda: None), ("renamed", lambda: path.rename(f"{path}.1")), ("deleted", path.unlink)):
        change()
        member.client.put(key.encode(), b"")
        assert [brief(line) for line in lines_until(path, key)] == [("KV/Put", "OK", f"put {key}")]
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    wait_for_log(member, "the audit log was renamed or deleted")


def test_a_full_file_is_logged_and_keeps_whole_lines(audited, path):
    # A sparse file that is larger than the member's others, so that a size limit affects it alone. Its last line is torn.
    start = 1 << 32
    path.touch()
    os.truncate(path, start)
    member = audited("--audit-log-max-megabytes=0").start()

    def tail():
        with path.open("rb") as file:
            file.seek(start)
            return file.read()

    def record(key):
        member.client.put(key, b"")
        poll(lambda: key in tail(), tail)

    record(b"before")
    limits = resource.prlimit(member.process.pid, resource.RLIMIT_FSIZE)
    resource.prlimit(member.process.pid, resource.RLIMIT_FSIZE, (path.stat().st_size + 20, limits[1]))
    member.client.put(b"lost", b"")
    wait_for_log(member, "file too large")
    # The count of lost lines outlives a reload.
    member.process.send_signal(signal.SIGHUP)
    wait_for_log(member, "reloaded the configuration")
    resource.prlimit(member.process.pid, resource.RLIMIT_FSIZE, limits)
    record(b"after")
    member.stop()
    torn, *lines = tail().splitlines()
    assert torn == b"" and [line["dropped_lines"] for line in map(json.loads, lines) if "dropped_lines" in line] == [1]


def test_it_can_go_to_standard_output(daemons):
    member = daemons(quorate(), "member", flags=["--audit-log=stdout"]).start()
    member.client.put(b"k", b"")
    assert not (member.folder / "stdout").exists()
    wait_for_log(member, '"keys":[{"op":"put","key":"k"}]')


def test_the_file_is_rotated_and_old_ones_are_removed(audited, path):
    member = audited("--audit-log-max-megabytes=1", "--audit-log-max-backups=2").start()
    write_long_lines(member.client, 40)
    member.stop()
    files = list(path.parent.glob("audit*.log"))
    assert len(files) == 3 and all(0 < file.stat().st_size <= 1 << 20 and file.stat().st_mode & 0o077 == 0 for file in files)


def test_a_reload_turns_it_on_and_off_and_a_bad_path_changes_nothing(daemons, path, tmp_path):
    member = daemons(quorate(), "member")
    urls = {
        "listen-client-urls": member.client_url,
        "advertise-client-urls": member.client_url,
        "listen-peer-urls": member.peer_url,
    }
    file = tmp_path / "member.yaml"

    def configure(settings):
        file.write_text(json.dumps(urls | {"data-dir": str(tmp_path / "data")} | settings))

    def reload(settings, text):
        start = len(member.log_text())
        configure(settings)
        member.process.send_signal(signal.SIGHUP)
        poll(lambda: text in member.log_text(start), member.log_tail)

    configure({})
    member.spawn([*member.software.command, f"--config-file={file}"])
    member.wait_ready()
    member.client.put(b"before", b"")
    reload({"audit-log": str(path)}, "reloaded the configuration")
    reload({"audit-log": str(tmp_path / "missing" / "audit.log")}, "no such file or directory")
    member.client.put(b"after", b"")
    assert [brief(line) for line in lines_until(path, "after")] == [("KV/Put", "OK", "put after")]
    reload({"audit-log": str(path), "audit-log-prefixes": "/a/ /b/"}, "prefix contains a space")
    reload({"audit-log-prefixes": ["/a/"]}, "--audit-log is not set")
    lines_until(path, "stopped")
    marks = [(line["event"], line.get("prefixes")) for line in map(json.loads, path.read_text().splitlines()) if "event" in line]
    assert marks == [("started", None), ("started", ["/a/ /b/"]), ("stopped", None)]
    assert "require a restart" not in member.log_text()


@pytest.mark.parametrize(
    ("flag", "text"), [("--audit-log=-", "a file, stdout or stderr"), ("--audit-log-prefixes=,", "no prefix")]
)
def test_a_setting_that_would_mislead_is_refused(audited, flag, text):
    member = audited(flag)
    member.spawn()
    assert member.wait_exit() != 0 and text in member.log_text()


def test_a_member_does_not_start_without_its_audit_log(audited, path):
    path.mkdir()
    member = audited()
    member.spawn()
    assert member.wait_exit() != 0 and "--audit-log: open" in member.log_text()


def test_every_executed_write_of_a_long_transaction_is_listed(audited, path):
    client = audited().start().client

    def nested(name):
        groups = [[operation(put=put_request(b"%s/%d/%d" % (name, i, j), b"v")) for j in range(100)] for i in range(6)]
        return [operation(txn=txn_request(success=group)) for group in groups]

    long = b"k" * 2000 + b"end"
    client.put(b"seeded", b"v")
    client.txn([missing(b"seeded")], nested(b"untaken"), [*nested(b"taken"), operation(put=put_request(long, b"v"))])
    client.put(b"last", b"v")
    lines = [line for line in lines_until(path, '"last"') if line["method"] == "KV/Txn"]
    listed = [key["key"] for line in lines for key in line["keys"]]
    assert listed == [*(f"taken/{i}/{j}" for i in range(6) for j in range(100)), long.decode()]
    assert [(len(line["keys"]), line["revision"], "omitted_keys" in line) for line in lines] == [
        (count, 3, False) for count in (256, 256, 89)
    ]


def test_a_login_is_recorded(audited, path):
    client = audited().start().client
    enable_users(client, "app")
    client.log_in("app", "password-of-app")
    line = lines_until(path, "Auth/Authenticate")[-1]
    assert (line["result"], line["details"]) == ("OK", {"user": "app"}) and "password-of" not in path.read_text()


def test_commands_and_joins_are_recorded_and_a_joined_member_is_audited(hosts, tmp_path):
    first = hosts.new()
    first.init()
    first.configure(f"audit-log: {first.folder}/audit.log")
    first("cert", "issue", "--client", "root", "--out", tmp_path / "while-stopped")
    first.start()
    token = first.invite()
    second = hosts.new()
    second.join(token, "--voter")
    first.await_members(first, second.start())
    second.ctl("put", "through-second", "v")
    assert brief(lines_until(second.folder / "audit.log", "through-second")[-1]) == ("KV/Put", "OK", "put through-second")
    first("cert", "revoke", "app", code=1)
    first("cert", "revoke", "app", "--yes")
    first("cert", "list")
    first.ctl("put", "last", "v")
    lines = lines_until(first.folder / "audit.log", '"last"')[:-1]
    assert [(line["method"], line["result"], line["details"]) for line in lines] == [
        ("Command/cert issue", "OK", {"client": "root", "out": str(tmp_path / "while-stopped")}),
        ("Command/invite", "OK", {"operand": "member"}),
        ("Enrolment/JoinMember", "OK", {"name": "node2"}),
        ("Command/cert revoke", "Unknown", {"operand": "app"}),
        ("Command/cert revoke", "OK", {"operand": "app"}),
    ]
    assert token not in (second.folder / "audit.log").read_text()

    assert "settings differ" not in first("status").stdout
    second.configure('audit-log: ""')
    second.reload()
    assert "settings differ on other members: audit-log (node2)" in first("status").stdout
