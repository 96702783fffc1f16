"""The dashboard and the alert rules name metrics, labels and documents that exist. Tests/Monitoring tests the rules' logic."""

import contextlib
import json
import re
import subprocess
from collections.abc import Iterator

import pytest
import yaml

from harness import releases, web
from harness.daemon import clean_environment, free_ports, poll, quorate
from harness.hosts import Host, Hosts, run
from harness.timing import DEADLINE
from manual import metrics_reference
from manual.test_documents import anchors

FILES = releases.ROOT / "packaging" / "monitoring"
RULES = [rule for group in yaml.safe_load((FILES / "alerts.yml").read_text())["groups"] for rule in group["rules"]]
DASHBOARD = json.loads((FILES / "dashboard.json").read_text())
#: Each expression, with the text that shows its labels.
QUERIES = [
    *((rule["expr"], rule["annotations"]["summary"]) for rule in RULES),
    *((target["expr"], target["legendFormat"]) for panel in DASHBOARD["panels"] for target in panel.get("targets", [])),
    *((variable["query"], "") for variable in DASHBOARD["templating"]["list"] if variable["type"] == "query"),
]
#: These have no sample until data is corrupt or a client is in trouble, so they are compared with their declarations.
DECLARED_ONLY = {
    "quorate_server_data_differs",
    "quorate_server_link_broken",
    "quorate_server_client_limited_total",
    "quorate_proxy_client_limited_total",
    "quorate_server_limit_refusals_total",
    "quorate_server_expiring_client_certificate_timestamp_seconds",
    "quorate_proxy_expiring_client_certificate_timestamp_seconds",
}
LABEL_LIST = r"\b(?:by|on) \(([^)]*)\)"


def metrics_in(expression: str) -> set[str]:
    """Every identifier that is not a function, a label or a keyword."""
    bare = re.sub(rf"\{{[^}}]*\}}|\[[^\]]*\]|{LABEL_LIST}", "", expression)
    return set(re.findall(r"\b[a-zA-Z_]\w*\b(?!\s*\()", bare)) - {"and", "or", "unless", "offset", "Inf", "job"}


def labels_in(expression: str, text: str) -> set[str]:
    matched = re.findall(r'(\w+)(?:=|!=|=~|!~)"', expression)
    grouped = re.findall(r"\w+", " ".join(re.findall(LABEL_LIST, expression)))
    return {*matched, *grouped, *re.findall(r"(?:\$labels\.|\{\{)(\w+)", text)}


@pytest.mark.parametrize("rule", RULES, ids=lambda rule: rule["alert"])
def test_an_alert_has_a_runbook_and_a_unit_test(rule: dict) -> None:
    path, _, anchor = rule["annotations"]["runbook_url"].removeprefix("file:///usr/share/doc/quorate/").partition("#")
    text = (releases.ROOT / path).read_text()
    assert not anchor or anchor in anchors(text)
    assert f'alertname="{rule["alert"]}"' in (releases.ROOT / "Tests/Monitoring/alerts.test.yml").read_text()


def serve_metrics(host: Host, role: str) -> int:
    (port,) = free_ports(1)
    with (host.folder / f"{role}.yaml").open("a") as file:
        file.write(f"listen-metrics-urls: http://127.0.0.1:{port}\n")
    return port


@contextlib.contextmanager
def background(*arguments: object) -> Iterator[None]:
    command = [quorate().command[0], *map(str, arguments)]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, env=clean_environment()) as process:
        try:
            yield
        finally:
            process.kill()


def test_the_metrics_and_labels_exist(hosts: Hosts) -> None:
    sources = [metrics_reference.TELEMETRY / "MemberMetrics.swift", metrics_reference.LIMITS, metrics_reference.REFRESH]
    declared = metrics_reference.declared(sources, "")
    for prefix in ("quorate_server", "quorate_proxy"):
        declared |= metrics_reference.declared([metrics_reference.BUDGET, metrics_reference.CLIENT_CERTIFICATES], prefix)
    labels = {name: set(declared[name][1]) for name in DECLARED_ONLY} | {"up": set()}
    ports: list[int] = []

    def await_metrics(*names: str) -> None:
        def scrape() -> bool:
            for port in ports:
                # A process that is starting or has been killed serves no metrics.
                with contextlib.suppress(OSError, AssertionError):
                    for name, (kind, present, samples) in web.metrics(port).items():
                        if samples:
                            labels.setdefault(name + "_bucket" if kind == "histogram" else name, set()).update(present)
            return labels.keys() >= set(names)

        poll(scrape, lambda: f"no process exports {set(names) - labels.keys()}", 0.2)

    def start(host: Host, role: str = "member") -> None:
        ports.append(serve_metrics(host, role))
        host.start(role)

    first, second, third, proxy = (hosts.new() for _ in range(4))
    first.init("--zone", "a")
    first.configure("limits: {prefixes: {/a/: {keys: 1}}}")
    start(first)
    second.join(first.invite(), "--zone", "a")
    start(second)
    await_metrics("quorate_server_promotion_pending")
    third.join(first.invite(), "--zone", "b")
    start(third)
    first.await_members(first, second, third)
    first.await_health(3)
    hosts.joined(first, "--standby")
    proxy.address = "127.0.0.1"
    proxy.join(first.invite("proxy"))
    start(proxy, "proxy")
    poll(lambda: run("ctl", "--endpoints", proxy.endpoint, "put", "key", "value", code=None).returncode == 0, "a write")

    # A restart waits while another member is down.
    third.kill()
    silent = 'quorate_server_member_unhealthy{member="node3",reason="silent"} 1'
    poll(lambda: silent in web.request(ports[0], "/metrics", timeout=DEADLINE).text, silent, 0.2)
    ports.append(serve_metrics(first, "backup"))
    with background("restart", "--dir", first.folder), background("backup", "run", "--config-file", first.folder / "backup.yaml"):
        await_metrics("quorate_server_restart_pending")
        alarm = json.dumps({"action": "ACTIVATE", "alarm": "NOSPACE", "memberID": 1})
        poll(
            lambda: web.request(proxy.client_port, "/v3/maintenance/alarm", "POST", alarm, timeout=DEADLINE).status == 200,
            alarm,
            0.2,
        )
        await_metrics(*(name for expression, _ in QUERIES for name in metrics_in(expression)))

    for expression, text in QUERIES:
        names = metrics_in(expression)
        assert names, expression
        assert labels_in(expression, text) <= {"job", "instance"}.union(*(labels[name] for name in names)), expression
