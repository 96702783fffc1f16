"""Every health report agrees with what clients experience, in each situation of the table in docs/monitoring.md."""

import contextlib
import dataclasses
import json
import pathlib
import re
import shutil
import subprocess
import threading
from collections.abc import Callable, Iterator

import pytest
import yaml

from console.console_process import Console
from harness import releases, web
from harness.client import delete_request, put_request, range_request
from harness.cluster import Cluster
from harness.daemon import Daemon, poll, quorate
from harness.faults import Faults, library
from harness.hosts import run
from harness.notify_socket import NotifySocket
from harness.protobuf import message
from harness.timing import DEADLINE

RULES = releases.ROOT / "packaging/monitoring/alerts.yml"
#: Long enough that a busy machine causes no election, and short enough that a test can wait for one.
TIMING = ["--heartbeat-interval", "100", "--election-timeout", "2500"]
PATIENCE = 2
TEXTS = {
    "read-write": "clients can read and write",
    "full": "clients can read and delete",
    "read-only": "clients can read, but",
    "stale-reads": "clients can make only serializable reads",
    "unavailable": "clients can neither read nor write",
}


class Scene:
    """Three members, of which the first leads, with a proxy and a console."""

    def __init__(self, cluster: Cluster, folder: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.cluster = cluster
        self.network = cluster.network
        self.leader, self.second, self.third = cluster.members
        self.faults = {member: Faults(member, library(folder)) for member in cluster.members}
        self.sockets = {member: NotifySocket(folder / f"{member.name}.notify") for member in cluster.members}
        for member, socket in self.sockets.items():
            member.environment |= socket.environment
            stack.callback(socket.close)
        self.is_over = threading.Event()
        stack.callback(self.is_over.set)

    def hang(self, *members: Daemon) -> None:
        for member in members:
            self.faults[member].begin("hang")

    def separate(self, one: Daemon, other: Daemon) -> None:
        self.network.close((one.name, other.name))

    def alarm(self, kind: int) -> None:
        self.leader.client.call("Maintenance/Alarm", message((1, 1), (2, self.cluster.ids[self.third.name]), (3, kind)))

    def keep_writing(self) -> None:
        """A disk that hangs shows only when something is written."""

        def write() -> None:
            with self.leader.connect() as client:
                while not self.is_over.wait(0.5):
                    client.outcome("KV/Put", put_request(b"load", b"x"), PATIENCE)

        threading.Thread(target=write, daemon=True).start()

    def heal(self) -> None:
        self.network.heal()
        for faults in self.faults.values():
            faults.end()


@dataclasses.dataclass(frozen=True)
class Situation:
    begin: Callable[[Scene], object]
    #: Of the leader, the second and the third member. None for one that does not run.
    verdicts: tuple[str | None, ...] = ("read-write",) * 3
    #: No member claims more, and the leader claims this if it serves.
    tolerance: int = 0
    #: In the third member's lines.
    reason: str = ""
    alerts: str = ""
    #: Ending the faults ends the situation.
    heals: bool = True


WORKING, STALE = ("read-write",) * 2, ("stale-reads",)
ONE_LOST = "NoFailureTolerance MemberUnhealthy"
SITUATIONS = {
    "all is well": Situation(lambda scene: None, tolerance=1, reason="3 of 3 voters healthy", heals=False),
    "a member is stopped": Situation(lambda scene: scene.third.kill(), (*WORKING, None), alerts=ONE_LOST, heals=False),
    "a member is cut off": Situation(
        lambda scene: scene.network.cut_off(scene.third), WORKING + STALE, 0, "no leader", ONE_LOST + " MemberWithoutLeader"
    ),
    "a member hears its leader, and is not heard": Situation(
        lambda scene: scene.network.silence(*((scene.third.name, each.name) for each in (scene.leader, scene.second))),
        WORKING + STALE,
        reason="REQUESTS TIME OUT",
        alerts=ONE_LOST + " MemberNotServing",
    ),
    "the followers cannot reach each other": Situation(
        lambda scene: scene.separate(scene.second, scene.third),
        reason="cannot reach each other",
        alerts="NoFailureTolerance LinkBroken",
    ),
    "the quorum is lost": Situation(
        lambda scene: [scene.leader.kill(), scene.second.kill()], (None, None, *STALE), 0, "no leader", "NoLeader", heals=False
    ),
    "one disk hangs": Situation(
        lambda scene: scene.hang(scene.third), WORKING + STALE, 0, "WAITING FOR THE DISK", ONE_LOST + " MemberNotServing"
    ),
    "all disks hang": Situation(
        lambda scene: scene.hang(*scene.cluster.members), STALE * 3, 0, "WAITING FOR THE DISK", "WritesFailing MemberUnhealthy"
    ),
    "a data directory is deleted": Situation(
        lambda scene: shutil.rmtree(scene.third.data_dir),
        WORKING + STALE,
        reason="DATA DIRECTORY GONE",
        alerts=ONE_LOST + " MemberNotServing DataDirectoryGone",
        heals=False,
    ),
    "the quota is full": Situation(lambda scene: scene.alarm(1), ("full",) * 3, 1, "NOSPACE", "NoSpaceAlarm", heals=False),
    "a member is corrupt": Situation(
        lambda scene: scene.alarm(2), ("read-only", "read-only", "unavailable"), 0, "CORRUPT", ONE_LOST + " CorruptAlarm", False
    ),
    "a clock is a day behind": Situation(
        lambda scene: scene.faults[scene.third].begin("clock", -86400),
        tolerance=1,
        reason="this host's clock is 24h0m0s behind",
        alerts="ClockWrong",
    ),
}


def experience(member: Daemon) -> str:
    """The verdict that a client would give."""
    with member.connect() as client:

        def works(method: str, request: bytes) -> bool:
            return isinstance(client.outcome(method, request, PATIENCE), bytes)

        if works("KV/Range", range_request(b"key")):
            if works("KV/Put", put_request(b"key", b"value")):
                return "read-write"
            return "full" if works("KV/DeleteRange", delete_request(b"key")) else "read-only"
        return "stale-reads" if works("KV/Range", range_request(b"key", serializable=True)) else "unavailable"


def status(port: int) -> tuple[int, dict]:
    done = run("status", f"http://127.0.0.1:{port}", "-w", "json", code=None)
    return done.returncode, json.loads(done.stdout)["daemons"][0]


def member_disagreements(scene: Scene, situation: Situation, member: Daemon, verdict: str) -> Iterator[str]:
    line = [each["STATUS"] for each in scene.sockets[member].messages if "STATUS" in each][-1]
    metrics = web.metrics(member.client_port)
    if TEXTS[verdict] not in line or member is scene.third and situation.reason not in line:
        yield f"systemd's line is {line}"
    if metrics["quorate_server_verdict"][2][f'{{verdict="{verdict}"}}'] != 1:
        yield f"the metric is {metrics['quorate_server_verdict'][2]}"
    tolerance = metrics["quorate_server_failure_tolerance"][2][""]
    if tolerance > situation.tolerance or member is scene.leader and tolerance != situation.tolerance:
        yield f"the tolerance is {tolerance}"
    if (member.client.call("grpc.health.v1.Health/Check", b"") == message((1, 1))) != (verdict in ("read-write", "full")):
        yield "gRPC health disagrees"
    code, found = status(member.client_port)
    if (code == 0) != (verdict == "read-write") or found["service"] != verdict or found.get("failure_tolerance", 0) > tolerance:
        yield f"status exits with {code}: {found}"
    if member is scene.third and situation.reason not in found["detail"]:
        yield f"status gives no reason: {found['detail']}"
    if (actual := experience(member)) != verdict:
        yield f"clients experience {actual}"


def disagreements(scene: Scene, situation: Situation, proxy, console: Console) -> Iterator[str]:
    """Lazily, because the later checks wait for timeouts."""
    for member, verdict in reversed(list(zip(scene.cluster.members, situation.verdicts, strict=True))):
        if verdict:
            yield from (f"{member.name}: {each}" for each in member_disagreements(scene, situation, member, verdict))
    best = min((each for each in situation.verdicts if each), key=list(TEXTS).index)
    code, found = status(proxy.pages)
    serving = sum(each in ("read-write", "full", "read-only") for each in situation.verdicts)
    if (code == 0) != (best == "read-write") or found["endpoints_serving"] != serving:
        yield f"the proxy's status exits with {code}: {found}"
    if serving < 3 and not re.search(r"not serving: [^(]+\(\w", found["detail"]):
        yield f"the proxy gives no reason: {found['detail']}"
    shown = console.call("cluster")
    if shown["verdict"] != best or shown["tolerance"] != situation.tolerance:
        yield f"the console shows {shown['verdict']} and a tolerance of {shown['tolerance']}"
    if bool(situation.alerts) != any(each["problems"] for each in shown["members"]):
        yield f"the console's problems are {[each['problems'] for each in shown['members']]}"
    waited = run("ctl", "--endpoints", scene.third.endpoint, "wait", "--healthy", "--members", 3, "--timeout", "1ms", code=None)
    if (waited.returncode == 0) != (set(situation.verdicts) == {"read-write"}):
        yield f"wait exits with {waited.returncode}: {waited.stderr}"


def record_metrics(members: list[Daemon]) -> list[dict[str, str]]:
    """As input for promtool, in which the situation lasts."""
    rules, series = RULES.read_text(), []
    for member in members:
        target = f'job="quorate",instance="{member.name}"'
        series.append({"series": f"up{{{target}}}", "values": "1x20"})
        for name, (kind, _, samples) in web.metrics(member.client_port).items():
            # The free space is this machine's.
            if kind == "gauge" and name in rules and "_disk_" not in name:
                for labels, value in samples.items():
                    series.append({"series": f"{name}{{{target},{labels[1:-1]}}}", "values": f"{value:f}x20"})
    return series


def assert_alerts(series: list[dict[str, str]], names: str, folder: pathlib.Path) -> None:
    promtool = shutil.which("promtool") or releases.ROOT / ".build/promtool/promtool"
    if not pathlib.Path(promtool).exists():
        subprocess.run([releases.ROOT / "Tests/Monitoring/run"], check=True, timeout=DEADLINE)
    check = {
        "expr": 'group by (alertname) (ALERTS{alertstate="firing"})',
        "eval_time": "12m",
        "exp_samples": [{"labels": f'{{alertname="Quorate{name}"}}', "value": 1} for name in names.split()],
    }
    test = {"rule_files": [str(RULES)], "tests": [{"interval": "1m", "input_series": series, "promql_expr_test": [check]}]}
    (folder / "alerts.test.yml").write_text(yaml.safe_dump(test))
    done = subprocess.run([promtool, "test", "rules", folder / "alerts.test.yml"], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("name", SITUATIONS)
def test_reports_agree_with_clients(daemons, reference, network, proxies, tmp_path, name):
    situation = SITUATIONS[name]
    cluster = Cluster(daemons, [quorate()] * 3, reference, ["--nospace-auto-disarm=false"], network=network, timing=TIMING)
    with contextlib.ExitStack() as stack:
        scene = Scene(cluster, tmp_path, stack)
        cluster.start().lead(scene.leader)
        urls = [member.client_url for member in cluster.members]
        proxy = proxies(urls, mode="http").start().wait_for_all()
        console = Console(tmp_path / "console", ",".join(urls))
        stack.callback(console.kill)
        console.sign_in().call("cluster")

        def await_agreement(expected: Situation) -> None:
            def first() -> str | None:
                return next(disagreements(scene, expected, proxy, console), None)

            poll(lambda: first() is None, first, 0.5)

        scene.keep_writing()
        situation.begin(scene)
        await_agreement(situation)
        assert_alerts(record_metrics(cluster.running), situation.alerts, tmp_path)
        if situation.heals:
            scene.heal()
            await_agreement(SITUATIONS["all is well"])
