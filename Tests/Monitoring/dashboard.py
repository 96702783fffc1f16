"""Checks that the dashboard does not present missing data as health. Evaluates its queries with promtool."""

import json
import pathlib
import subprocess
import tempfile

DASHBOARD = json.loads((pathlib.Path(__file__).parents[2] / "packaging/monitoring/dashboard.json").read_text())
PANELS = {panel["title"]: panel for panel in DASHBOARD["panels"] if panel["type"] != "row"}

for title, panel in PANELS.items():
    defaults = panel["fieldConfig"]["defaults"]
    # Problems has a series of its own for silence.
    assert "no data" in defaults.get("noValue", "No data").lower() or title == "Problems", title
    if panel["type"] == "stat":
        # Grafana gives a missing value the color of the first step. A range query would show the last value of a dead target.
        assert defaults["thresholds"]["steps"][0]["color"] == "red", title
        assert all(target["instant"] for target in panel["targets"]), title


def case(series: dict[str, str], expected: dict[str, float]) -> dict:
    """All series belong to one target. Expects the sum of each panel's queries after ten minutes."""

    def total(title: str) -> str:
        sums = [f"(sum({target['expr']}) or vector(0))" for target in PANELS[title]["targets"]]
        return " + ".join(sums).replace("$job", "quorate")

    return {
        "interval": "1m",
        "input_series": [{"series": name + '{job="quorate", instance="a"}', "values": values} for name, values in series.items()],
        "promql_expr_test": [
            {"eval_time": "10m", "expr": total(title), "exp_samples": [{"labels": "{}", "value": value}]}
            for title, value in expected.items()
        ],
    }


DATABASE = {
    "etcd_mvcc_db_total_size_in_bytes": "900x10",
    "etcd_mvcc_db_total_size_in_use_in_bytes": "20x10",
    "etcd_server_quota_backend_bytes": "1000x10",
}
CASES = [
    case({"up": "1x10", "etcd_server_has_leader": "1x10"}, {"Problems": 0}),
    case({}, {"Problems": 1}),
    case({"up": "1 0x10", "etcd_server_has_leader": "1 stale"}, {"Problems": 2, "Roles": -1, "Backup services": 0}),
    case({"up": "1 0x10", "quorate_backup_stands_by": "0 stale"}, {"Roles": 0, "Backup services": -1}),
    case(DATABASE, {"Quota used": 0.9}),
    case(DATABASE | {"quorate_build_info": "1x10"}, {"Quota used": 0.02}),
    case(DATABASE | {"etcd_server_quota_backend_bytes": "0x10"}, {"Quota used": -1}),
]

with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
    json.dump({"tests": CASES}, file)
    file.flush()
    subprocess.run(["promtool", "test", "rules", file.name], check=True)
