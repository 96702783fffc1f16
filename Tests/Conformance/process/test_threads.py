"""The threads of a member."""

import concurrent.futures
import contextlib
import itertools
import os
import pathlib

from harness.client import operation, put_request, unchanged
from harness.cluster import Cluster
from harness.daemon import quorate


def threads(member):
    return [path.read_text().strip() for path in pathlib.Path(f"/proc/{member.process.pid}/task").glob("*/comm")]


def test_an_idle_member_on_one_core_has_few_threads(daemons):
    member = daemons(quorate(), "m")
    member.spawn(["taskset", "--cpu-list", str(min(os.sched_getaffinity(0))), *member.arguments()]).wait_ready()
    names = threads(member)
    assert len(names) <= 12 and not any(name.startswith("clients") and name.endswith("1") for name in names), names


def test_sixteen_event_loops_serve_one_history(daemons, reference):
    cluster = Cluster(daemons, [quorate()] * 3, reference)
    for member in cluster.members:
        member.environment["QUORATE_TEST_CORES"] = "16"
    cluster.start()
    assert sum(name.startswith("clients") for name in threads(cluster[0])) >= 16
    rounds = 10
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(member.connect()) for member in cluster.members[:2] for _ in range(16)]
        watches = [stack.enter_context(client.watch(b"k", b"l")) for client in clients]
        assert all(next(watch)["created"] for watch in watches)

        def write(number):
            key, revision, written = b"k%d" % number, 0, []
            for count in range(rounds):
                value = b"%d" % count
                reply = clients[number].txn([unchanged(key, revision)], [operation(put=put_request(key, value))])
                revision = reply["header"]["revision"]
                assert reply["succeeded"] and clients[number - 1].get(key) == value
                written.append((revision, key))
            return written

        with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
            history = sorted(itertools.chain(*pool.map(write, range(len(clients)))))
        for watch in watches:
            events = itertools.islice((event["kv"] for response in watch for event in response["events"]), len(history))
            assert [(each["mod_revision"], each["key"]) for each in events] == history
