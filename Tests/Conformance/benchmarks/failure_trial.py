"""Measures one trouble on a new cluster, as process 1 of its own namespaces: failure_trial.py PROGRAM TROUBLE FOLDER

It leaves the members' logs, a list of all requests, and the result in FOLDER.
"""

import dataclasses
import json
import os
import pathlib
import signal
import sys
import time

from failure_clients import INTERVAL, LeaseHolder, OpenLoop, Request
from failure_cluster import Hosts, bootstrapped
from failure_troubles import TROUBLES, Trouble

from chaos.load_monitor import LoadMonitor
from chaos.record import Record
from harness import releases
from harness.daemon import Software, etcd, quorate

#: The trouble begins midway between two renewals and between two writes, so that it does not race with either.
WARM_UP = 3.05
DURATION = 15
#: A request that takes longer is not normal.
SLOW = 0.25
#: Normal service must last so long to count, because some troubles come and go.
LEAST_NORMAL = 3
RESULT_FILE = "result.json"


@dataclasses.dataclass(frozen=True)
class Cost:
    #: None if service never became normal.
    normal_after: float | None
    failed_writes: int
    elections: int
    is_lease_lost: bool
    #: Of the machine that runs the benchmark, in seconds.
    longest_stall: float


def programs() -> dict[str, Software]:
    release = releases.newest("3.5")
    return {"Quorate": quorate(), f"etcd {release.version}": etcd(release)}


def _normal_after(requests: list[Request], began: float) -> float | None:
    seconds = max((each.sent + INTERVAL - began for each in requests if each.error or each.seconds > SLOW), default=0.0)
    return seconds if seconds <= DURATION - LEAST_NORMAL else None


def measure(hosts: Hosts, trouble: Trouble, folder: pathlib.Path) -> Cost:
    if trouble.fill:
        trouble.fill(hosts)
    member = hosts.serving
    load, holder, monitor = OpenLoop(member.connect()), LeaseHolder(member.connect()), LoadMonitor(Record())
    for thread in load, holder, monitor:
        thread.start()
    time.sleep(WARM_UP)
    before = hosts.leader.client.status()
    assert before.get("leader") == before["header"]["member_id"], "the leader changed before the trouble"

    began = time.monotonic()
    with trouble.begin(hosts):
        time.sleep(max(0, began + DURATION - time.monotonic()))
        load.stop()
        elections = member.client.status()["raft_term"] - before["raft_term"]
    is_lease_lost = holder.await_loss_or_renewal()
    requests = load.await_requests()

    lines = [f"{each.sent - began:6.2f} {each.method:8} {each.seconds:6.3f} {each.error}\n" for each in requests]
    lines += [f"{at - began:6.2f} a renewal returns a TTL of {ttl} s\n" for at, ttl in holder.responses]
    (folder / "requests.log").write_text(f"leader {hosts.leader.name}, clients at {member.name}\n" + "".join(lines))
    during = [each for each in requests if each.sent + each.seconds >= began]
    failed_writes = sum(each.method == "KV/Put" and bool(each.error) for each in during)
    return Cost(_normal_after(during, began), failed_writes, elections, is_lease_lost, monitor.longest_stall)


def main(program: str, trouble: str, folder: pathlib.Path) -> None:
    # Stalled disks must be thawed before the exit.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with bootstrapped(programs()[program], folder) as hosts:
        cost = measure(hosts, TROUBLES[trouble], folder)
    (folder / RESULT_FILE).write_text(json.dumps(dataclasses.asdict(cost)))
    # The kernel kills the members, and gRPC's threads would delay a normal exit.
    os._exit(0)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], pathlib.Path(sys.argv[3]))
