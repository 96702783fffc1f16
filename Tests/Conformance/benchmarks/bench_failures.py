"""What each failure costs the clients of a healthy follower, with Quorate and with etcd, as a Markdown table.

Each trouble strikes a new cluster of three members with default settings. A writer and a linearizable reader each send ten
requests a second, and a third client holds a lease. It needs root and a quiet machine, and takes about 12 minutes.
"""

import argparse
import concurrent.futures
import fnmatch
import json
import os
import pathlib
import subprocess
import sys
import tempfile

import failure_trial
from failure_clients import INTERVAL, LEASE_TTL, REQUEST_DEADLINE
from failure_trial import DURATION, LEAST_NORMAL, RESULT_FILE, SLOW, Cost, programs
from failure_troubles import FAILURE_GOAL, SLOWNESS_GOAL, TROUBLES

from chaos.runner import UNSHARE, can_run

LONGEST_TRIAL = 600
COLUMNS = ["normal after", "failed writes", "elections", "lease"]
LEGEND = f"""\
Each trouble is observed for {DURATION} s, in which the clients send {DURATION / INTERVAL:.0f} writes and as many reads.

- *Normal after*: no request that is sent later fails or takes over {SLOW * 1000:.0f} ms.
  "Never" means that one in the last {LEAST_NORMAL} s did.
- *Failed writes*: their deadline is {REQUEST_DEADLINE} s.
- *Elections*: the rise of the term at the clients' member, which includes transfers of leadership.
- *Lease*: it is lost if the cluster revokes it, or if its holder gets no response for the TTL of {LEASE_TTL} s.

Bold cells miss the goal: no write fails, and service is normal within {FAILURE_GOAL} s, or {SLOWNESS_GOAL} s if the trouble
only causes delays. There is no such time limit while all disks are slow."""


def matching_troubles(patterns: str) -> list[str]:
    chosen: set[str] = set()
    for pattern in patterns.split(","):
        if not (names := fnmatch.filter(TROUBLES, pattern)):
            raise argparse.ArgumentTypeError(f"no trouble matches {pattern!r}; there are: {', '.join(TROUBLES)}")
        chosen.update(names)
    return [name for name in TROUBLES if name in chosen]


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="Tests/Conformance/run failures", description=__doc__)
    parser.add_argument("--only", type=matching_troubles, default="*", help="names or patterns, such as link-cut,leader-disk-*")
    parser.add_argument("--jobs", type=int, choices=[1, 2], default=1, help="clusters at a time (default: 1)")
    parser.add_argument("--logs", type=pathlib.Path, help="keep the members' logs and all requests in this directory")
    arguments = parser.parse_args()
    if not can_run():
        parser.error("this benchmark needs root, to create namespaces")
    return arguments


def cells(cost: Cost | None, goal: float) -> list[str]:
    if cost is None:
        return ["?"] * len(COLUMNS)

    def marked(text: str, is_miss: bool) -> str:
        return f"**{text}**" if is_miss else text

    is_never = cost.normal_after is None
    return [
        marked("never" if is_never else f"{cost.normal_after:.1f} s", (DURATION if is_never else cost.normal_after) > goal),
        marked(str(cost.failed_writes), cost.failed_writes > 0),
        str(cost.elections),
        "lost" if cost.is_lease_lost else "kept",
    ]


def run_trial(program: str, trouble: str, logs: pathlib.Path) -> Cost | None:
    """Returns None if the trial fails, so that the others still yield their table."""
    folder = logs / trouble / program.split()[0].lower()
    folder.mkdir(parents=True, exist_ok=True)
    command = [*UNSHARE, sys.executable, failure_trial.__file__, program, trouble, folder]
    try:
        subprocess.run(command, env=os.environ | {"GRPC_VERBOSITY": "NONE"}, timeout=LONGEST_TRIAL, check=True)
    except subprocess.SubprocessError:
        print(f"{trouble}, {program}: the trial did not finish", file=sys.stderr)
        return None
    cost = Cost(**json.loads((folder / RESULT_FILE).read_text()))
    summary = ", ".join(map(" ".join, zip(COLUMNS, cells(cost, TROUBLES[trouble].goal), strict=True)))
    warning = f"; the machine stalled for {cost.longest_stall:.1f} s" if cost.longest_stall else ""
    print(f"{trouble}, {program}: {summary}{warning}", file=sys.stderr)
    return cost


def run_trials(troubles: list[str], jobs: int, logs: pathlib.Path) -> dict[tuple[str, str], Cost | None]:
    trials = [(program, trouble) for trouble in troubles for program in programs()]
    shared = [(program, trouble) for program, trouble in trials if not TROUBLES[trouble].fill]
    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        costs = dict(zip(shared, pool.map(lambda trial: run_trial(*trial, logs), shared), strict=True))
    return costs | {trial: run_trial(*trial, logs) for trial in trials if trial not in shared}


def table(troubles: list[str], costs: dict[tuple[str, str], Cost | None]) -> str:
    header = ["trouble", *(title for program in programs() for title in [f"{program}: {COLUMNS[0]}", *COLUMNS[1:]])]
    rows = [
        [TROUBLES[name].title, *(cell for program in programs() for cell in cells(costs[program, name], TROUBLES[name].goal))]
        for name in troubles
    ]
    lines = [f"| {' | '.join(row)} |" for row in [header, *rows]]
    lines.insert(1, "|---" * len(header) + "|")
    return "\n".join(lines)


def main() -> int:
    arguments = parse_arguments()
    with tempfile.TemporaryDirectory(prefix="quorate-bench-") as temporary:
        costs = run_trials(arguments.only, arguments.jobs, (arguments.logs or pathlib.Path(temporary)).resolve())
    print(f"{table(arguments.only, costs)}\n\n{LEGEND}")
    return 0 if all(costs.values()) else 1


if __name__ == "__main__":
    sys.exit(main())
