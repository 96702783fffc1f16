"""`quorate benchmark` does and reports what etcd's benchmark does, against a member of Quorate and a real one."""

import json
import os
import pty
import re
import signal
import subprocess
import time

import pytest

from harness.client import ALL_KEYS, message, range_request
from harness.daemon import Daemon, clean_environment, etcd, kill_all, poll, quorate, retry
from harness.pki import ClusterTLS
from harness.releases import ROOT
from harness.timing import DEADLINE

BINARY = os.environ.get("QUORATE_BINARY") or ROOT / ".build" / "release" / "quorate"

NUMBER = r"\d+\.\d{4}"
REPORT = re.compile(
    r"\nSummary:\n"
    + "".join(rf"  {name}:\t{NUMBER} secs\.\n" for name in ("Total", "Slowest", "Fastest", "Average", "Stddev"))
    + rf"  Requests/sec:\t{NUMBER}\n\nResponse time histogram:\n((?:  {NUMBER} \[\d+\]\t\|∎*\n){{11}})"
    + rf"\nLatency distribution:\n(?:  [\d.]+% in {NUMBER} secs\.\n)*"
)


def start(member, *words, **options):
    words = [str(word) for word in words]
    if not any(word.startswith("--endpoints") for word in words):
        words += ["--endpoints", member.endpoint]
    return subprocess.run([str(BINARY), "benchmark", *words], capture_output=True, text=True, timeout=DEADLINE, env=clean_environment(), stdin=subprocess.DEVNULL, **options)


def run(member, *words, **options):
    done = start(member, *words, **options)
    assert done.returncode == 0, done.stderr
    return done.stdout


def counts(text):
    """How many answers each report of an output tells of; what stands around the reports."""
    found = [sum(int(each) for each in re.findall(r"\[(\d+)\]", report[1])) for report in REPORT.finditer(text)]
    return found, REPORT.sub("REPORT", text)


@pytest.fixture(scope="module", params=["quorate", "etcd"])
def member(request, tmp_path_factory, reference):
    software = quorate() if request.param == "quorate" else etcd(reference)
    made = Daemon(software, tmp_path_factory.mktemp(request.param) / "data")
    yield made.start()
    kill_all([made])


@pytest.fixture
def empty(member):
    member.client.delete(*ALL_KEYS)
    return member


def keys(member):
    return [pair["key"] for pair in member.client.range(*ALL_KEYS)["kvs"]]


def test_puts_are_written_and_counted(empty):
    before = empty.client.revision()
    out = run(empty, "--conns=3", "--clients=10", "put", "--key-size=8", "--sequential-keys", "--total=300", "--val-size=256", "--key-space-size=100")
    assert counts(out) == ([300], "REPORT\n")
    assert empty.client.revision() == before + 300
    assert sorted(keys(empty)) == sorted((varint(number) + bytes(8))[:8] for number in range(100))
    assert {len(pair["value"]) for pair in empty.client.range(*ALL_KEYS)["kvs"]} == {256}


def varint(number):
    number <<= 1
    return bytes([number]) if number < 128 else bytes([number & 127 | 128, number >> 7])


@pytest.mark.parametrize("flags, said", [([], "linearizable"), (["--consistency=s", "--keys-only"], "serializable"), (["--prefix", "--paginate"], "linearizable")])
def test_ranges(empty, flags, said):
    empty.client.put(b"key0001", b"x")
    assert counts(run(empty, "range", "key0001", "--total=50", "--clients=5", *flags)) == ([50], f"bench with {said} range\nREPORT")


def test_transactions(empty):
    assert counts(run(empty, "txn-put", "--total=20", "--txn-ops=5", "--key-space-size=100")) == ([20], "REPORT\n")
    assert len(keys(empty)) == 100
    found, around = counts(run(empty, "txn-mixed", "--total=100", "--clients=3"))
    assert sum(found) == 100
    assert around == f"bench with linearizable range\nTotal Read Ops: {found[0]}\nDetails:REPORT\nTotal Write Ops: {found[1]}\nDetails:REPORT\n"


@pytest.mark.parametrize("isolation, locker", [("c", "stm"), ("r", "stm"), ("s", "stm"), ("ss", "stm"), ("r", "lock-client"), ("r", "lock-rpc")])
def test_transactional_memory(empty, isolation, locker):
    flags = ["--total=40", "--clients=4", "--keys=5", "--keys-per-txn=2", f"--isolation={isolation}", f"--stm-locker={locker}"]
    before = empty.client.revision()
    assert counts(run(empty, "stm", *flags)) == ([40], "REPORT")
    # Each writes one key; with locks their keys come and go too.
    changes = empty.client.revision() - before
    assert changes == 40 if locker == "stm" else changes >= 120
    assert set(keys(empty)) <= {bytes([2 * number]) + bytes(15) for number in range(5)}
    assert empty.client.leases() == []


def test_leases(empty):
    assert counts(run(empty, "lease-keepalive", "--total=50", "--clients=5", "--conns=2")) == ([50], "REPORT")
    assert empty.client.leases() == []


def test_watchers(empty):
    out = run(empty, "watch", "--streams=3", "--watch-per-stream=10", "--put-total=20", "--watched-key-total=4", "--key-space-size=4", "--sequential-keys")
    assert counts(out) == ([30, 150], "Watch creation summary:\nREPORTWatch events received summary:\nREPORT")
    found, around = counts(run(empty, "watch-get", "--watchers=300", "--streams=2", "--events=4"))
    assert found[0] > 0 and around == "Get during watch summary:\nREPORT"
    out = run(empty, "watch-latency", "--streams=2", "--watchers-per-stream=3", "--put-total=20", "--prevkv")
    assert counts(out) == ([20, 120], "\nPut summary:\nREPORT\nWatch events summary:\nREPORT")


def test_one_object_for_programs(empty, tmp_path):
    started = time.monotonic()
    out = run(empty, "put", "--duration=1s", "--total=1000000000", "--sample", "--json", "--report-perfdash", "--check-hashkv", cwd=tmp_path)
    assert 1 <= time.monotonic() - started
    report = json.loads(out)
    (result,) = report["results"]
    assert (report["command"], report["clients"], result["name"], result["errors"]) == ("put", 1, "put", [])
    assert 0 < result["requests"] == sum(each["requests"] for each in result["samples"])
    assert 1 <= result["total_seconds"] <= time.monotonic() - started
    (file,) = (tmp_path / "_artifacts").iterdir()
    assert re.fullmatch(r"EtcdAPI_benchmark_put_\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ\.json", file.name)
    (item,) = json.loads(file.read_text())["dataItems"]
    assert item["labels"] == {"Operation": "PUT"} and item["unit"] == "ms" and 0 < item["data"]["Perc50"] <= item["data"]["Perc99"]


def test_pace_and_history(empty):
    before = empty.client.revision()

    def compacts():
        started = time.monotonic()
        run(empty, "put", "--total=200", "--rate=200", "--clients=4", "--compact-interval=300ms", "--compact-index-delta=20")
        assert time.monotonic() - started > 0.9
        return "has been compacted" in str(empty.client.outcome("KV/Range", range_request(b"a", revision=before + 10)))

    # On a busy machine a run may end before its first compaction.
    retry(compacts, "old revisions are compacted")


def test_other_peoples_clusters_are_spared(empty):
    many = ["put", "--key-space-size=100001", "--total=100001", "--clients=50"]
    short = [*many, "--duration=200ms"]
    run(empty, *short)
    assert keys(empty)
    # What a benchmark has left there is no reason to ask.
    run(empty, *short)
    empty.client.put(b"/registry/pods/a", b"x")
    before = empty.client.revision()
    done = start(empty, *many)
    assert done.returncode == 1 and '"/registry/pods/a"' in done.stderr and "--yes" in done.stderr
    assert empty.client.revision() == before
    assert ask(empty, many, b"n\n") == before
    assert ask(empty, short, b"y\n") > before
    run(empty, *short, "--yes")
    # As guides have it: one key, however often.
    run(empty, "put", "--key-size=8", "--sequential-keys", "--total=100002", "--val-size=256", "--duration=100ms")


def ask(member, words, answer):
    """On a terminal there is a question. Returns the revision afterwards."""
    main, side = pty.openpty()
    command = [str(BINARY), "benchmark", "--endpoints", member.endpoint, *words]
    running = subprocess.Popen(command, stdin=side, stdout=subprocess.DEVNULL, stderr=side, env=clean_environment())
    os.close(side)
    said = b""
    while b"[y/N]" not in said:
        said += os.read(main, 1000)
    os.write(main, answer)
    while True:
        # The terminal is gone with the last who held it.
        try:
            os.read(main, 1000)
        except OSError:
            break
    running.wait(timeout=DEADLINE)
    os.close(main)
    return member.client.revision()


def test_an_interrupted_run_is_reported(empty):
    command = [str(BINARY), "benchmark", "--endpoints", empty.endpoint, "put", "--duration=1h"]
    running = subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=clean_environment())
    try:
        before = empty.client.revision()
        poll(lambda: empty.client.revision() >= before + 5, "the run writes")
        running.send_signal(signal.SIGINT)
        out, _ = running.communicate(timeout=DEADLINE)
    finally:
        running.kill()
    assert counts(out)[0][0] > 0


def test_a_member_that_is_lost_is_waited_for(daemons):
    member = daemons(quorate(), "m").start()

    def load(*words):
        command = [str(BINARY), "benchmark", "--endpoints", member.endpoint, "--clients=4", "--conns=2", "--json", "put", *words]
        running = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env=clean_environment())
        before = member.client.revision()
        while member.client.revision() < before + 5:
            time.sleep(0.01)
        member.kill()
        return running

    running = load("--dial-timeout=30s", "--duration=300s")
    revision = member.start().client.revision()
    while member.client.revision() < revision + 5:
        time.sleep(0.01)
    running.send_signal(signal.SIGTERM)
    out, error = running.communicate(timeout=DEADLINE)
    (result,) = json.loads(out)["results"]
    assert running.returncode == 0 and result["requests"] >= 10, error
    assert any(member.endpoint in each["text"] for each in result["errors"])
    running = load("--dial-timeout=500ms", "--duration=300s")
    out, error = running.communicate(timeout=DEADLINE)
    assert running.returncode == 1 and member.endpoint in error and json.loads(out)["results"][0]["requests"] >= 5


def test_help():
    def said(*words):
        return subprocess.run([str(BINARY), "benchmark", *words], capture_output=True, text=True, check=True, env=clean_environment()).stdout

    assert said() == said("help") == said("--help") and "\n  txn-mixed " in said()
    assert said("help", "put") == said("put", "--help") and "--key-space-size" in said("help", "put")


def test_the_store_needs_no_member(tmp_path):
    command = [str(BINARY), "benchmark", "mvcc", "put", "--total=500", "--txn", "--txn-ops=3", "--batch-limit=100"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE, env=clean_environment() | {"TMPDIR": str(tmp_path)})
    assert counts(done.stdout) == ([500], "REPORT") and not list(tmp_path.iterdir()), done.stderr


def test_errors_say_where_and_why(daemons, tmp_path):
    member = daemons(quorate(), "m").start()
    for words, text in [
        (["put", "--endpoints", "127.0.0.1:1"], "127.0.0.1:1"), (["put", "--total=x"], "--total x"), (["put", "--key-size=1", "--key-space-size=65"], "--key-size"),
        (["putt"], "putt"), ([], "missing command"), (["put", "--nonsense"], "--nonsense"), (["put", "--cacert=nothing"], "nothing"),
        (["range", "a", "--consistency=x"], "--consistency"), (["range"], "key"), (["txn-put", "--txn-ops=2"], "--txn-ops"),
        (["put", "--clients=0"], "--clients"), (["stm", "--isolation=x"], "--isolation"), (["put", "--user=a:b", "--endpoints=127.0.0.1:1"], "127.0.0.1:1"),
    ]:
        done = start(member, *words)
        assert done.returncode in (1, 2) and text in done.stderr and not done.stdout, (words, done)
    # Connections go to the endpoints in turn.
    both = f"--endpoints={member.endpoint},127.0.0.1:1"
    assert counts(run(member, both, "put", "--total=5"))[0] == [5]
    assert "127.0.0.1:1" in start(member, both, "--conns=2", "put", "--total=5").stderr


def test_plaintext_to_a_tls_port_names_the_remedy(daemons, tmp_path):
    tls = ClusterTLS(tmp_path / "pki")
    member = daemons(quorate(), "m", flags=tls.flags, peer_scheme="https")
    member.client_scheme, member.credentials = "https", tls.credentials
    refused = start(member.start(), "put", "--total=1")
    assert refused.returncode != 0 and "if it uses TLS, pass an https endpoint" in refused.stderr, refused


def test_users_and_certificates(daemons, tmp_path):
    tls = ClusterTLS(tmp_path / "pki")
    member = daemons(quorate(), "m", flags=tls.flags, peer_scheme="https")
    member.client_scheme, member.credentials = "https", tls.credentials
    client = member.start().client
    client.call("Auth/UserAdd", message((1, "root"), (2, "a:b")))
    client.call("Auth/UserGrantRole", message((1, "root"), (2, "root")))
    client.call("Auth/AuthEnable", b"")
    words = ["put", "--total=50", "--clients=4", "--conns=2", "--target-leader", *tls.words]
    assert counts(run(member, "--user=root:a:b", *words)) == ([50], "REPORT\n")
    assert "root" in start(member, "--user=root:wrong", *words).stderr
    refused = start(member, *words)
    assert refused.returncode == 1 and "Error distribution:\n  [50]\tetcdserver: " in refused.stdout + refused.stderr
