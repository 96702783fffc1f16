"""What `quorate ctl` promises of large stores and of long watches, shown at full size."""

import json
import random
import subprocess
import threading
import time

import pytest

from harness import web
from harness.client import operation, put_request, txn_request
from harness.daemon import quorate
from harness.timing import DEADLINE
from test_ctl_more import Control

DIRECTORIES = 10
KEYS_OF_EACH = 100_000
KILLS = 100


def ranges(member):
    """How many ranges the member has answered."""
    counts = web.metrics(member.client_port)["grpc_server_handled_total"][2]
    return sum(count for labels, count in counts.items() if 'grpc_method="Range"' in labels)


@pytest.mark.slow
def test_a_directory_costs_one_request_however_full_it_is(daemons, tmp_path):
    member = daemons(quorate(), "m", flags=["--max-txn-ops=5000"]).start()
    for directory in range(DIRECTORIES):
        for start in range(0, KEYS_OF_EACH, 5000):
            keys = (f"/registry/d{directory}/{number:06}".encode() for number in range(start, start + 5000))
            member.client.call("KV/Txn", txn_request(success=[operation(put=put_request(key, b"v")) for key in keys]))
    ctl = Control(member.endpoint, tmp_path)
    assert ctl("get", "/registry/", "--prefix", "--count-only") == f"{DIRECTORIES * KEYS_OF_EACH}\n"
    names = [f"d{directory}/" for directory in range(DIRECTORIES)]
    for words, wanted in (
        (["ls", "/registry/"], [f"/registry/{name}" for name in names]),
        (["tree", "/registry/", "--depth", "1"], ["/registry/", *(f"  {name}" for name in names)]),
    ):
        before, began = ranges(member), time.monotonic()
        assert ctl(*words).splitlines() == wanted
        took, asked = time.monotonic() - began, ranges(member) - before
        print(f"{' '.join(words)}: {asked:.0f} requests, {took:.2f} s")
        assert asked <= DIRECTORIES + 2


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_a_watch_that_is_killed_a_hundred_times_loses_nothing(daemons, tmp_path):
    """Writers go on all the while, in transactions of one to three keys. Each kill repeats at most the revision that was last."""
    seed = random.randrange(1 << 32)
    print(f"seed {seed}")
    dice = random.Random(seed)
    member = daemons(quorate(), "m").start()
    ctl = Control(member.endpoint, tmp_path)
    (tmp_path / "at").write_text(f"{member.client.revision() + 1}\n")
    first, wanted, ending = member.client.revision() + 1, [], threading.Event()

    def write():
        with member.connect() as client:
            while not ending.is_set():
                keys = [f"w/{len(wanted)}/{part}" for part in range(len(wanted) % 3 + 1)]
                client.call("KV/Txn", txn_request(success=[operation(put=put_request(key.encode(), b"v")) for key in keys]))
                wanted.append(keys)

    writer = threading.Thread(target=write)
    writer.start()
    last = first - 1
    heard = {}
    busy = 0
    try:
        for run in range(KILLS + 1):
            path = tmp_path / f"run{run}"
            with path.open("wb") as output:
                words = ctl.words("watch", "w/", "--prefix", "--resume", "at", "-w", "json")
                watch = subprocess.Popen(words, stdout=output, stderr=subprocess.PIPE, env=ctl.environment, cwd=tmp_path)
                if run == KILLS:
                    ending.set()
                    writer.join()
                    end = first + len(wanted) - 1
                    deadline = time.monotonic() + DEADLINE
                    while f'"mod_revision":{end}' not in path.read_text() and time.monotonic() < deadline:
                        time.sleep(0.05)
                else:
                    time.sleep(dice.uniform(0, 0.4))
                watch.kill()
                assert watch.wait() == -9, watch.stderr.read()
            for line in path.read_text().splitlines():
                events = json.loads(line)["Events"]
                revisions = {event["kv"]["mod_revision"] for event in events}
                assert len(revisions) == 1, "a line tells of one revision"
                revision = revisions.pop()
                # The first line of a run may repeat the last one of the run before.
                assert revision == last + 1 or (revision == last and revision in heard and heard[revision][0] < run), (run, last, revision)
                heard[revision] = (run, len(events))
                last = revision
            busy += path.stat().st_size > 0
    finally:
        ending.set()
        writer.join()
    print(f"{len(wanted)} revisions; {busy} of {KILLS + 1} runs printed some")
    assert busy > KILLS // 3, "the runs were too short to tell of anything"
    assert sorted(heard) == list(range(first, first + len(wanted)))
    assert [heard[first + place][1] for place in range(len(wanted))] == [len(keys) for keys in wanted]
