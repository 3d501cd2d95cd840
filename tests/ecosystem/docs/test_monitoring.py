"""docs/monitoring.md defines the metrics, and its replication alerts fire when it says."""

import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest
from hosts import REPOSITORY

UNCOMMITTED = "keystead_oldest_uncommitted_entry_age_seconds"
UNAPPLIED = "keystead_oldest_unapplied_entry_age_seconds"
LEADS = "etcd_server_is_leader"


def test_a_lasting_backlog_alerts_and_a_burst_does_not(tmp_path: Path) -> None:
    if not shutil.which("promtool"):
        pytest.skip("promtool is not installed")
    growing, burst = "0+30x14", "0 30 20 0+0x11"
    members = {
        "stalled": {UNCOMMITTED: growing, LEADS: "1+0x14"},
        "isolated": {UNCOMMITTED: growing, LEADS: "0+0x14"},
        "behind": {UNAPPLIED: growing},
        "busy": {UNCOMMITTED: burst, UNAPPLIED: burst, LEADS: "1+0x14"},
    }
    series = [
        {"series": f'{metric}{{instance="{member}"}}', "values": values}
        for member, metrics in members.items()
        for metric, values in metrics.items()
    ]
    fired = {
        "expr": 'max by (alertname, instance) (max_over_time(ALERTS{alertstate="firing"}[7m]))',
        "eval_time": "7m",
        "exp_samples": [
            {"labels": '{alertname="KeysteadCommitsStalled", instance="stalled"}', "value": 1},
            {"labels": '{alertname="KeysteadMemberBehind", instance="behind"}', "value": 1},
        ],
    }
    test = {
        "rule_files": [str(REPOSITORY / "packaging/replication-alerts.yml")],
        "tests": [{"interval": "30s", "input_series": series, "promql_expr_test": [fired]}],
    }
    (tmp_path / "rules.json").write_text(json.dumps(test))
    subprocess.run(["promtool", "test", "rules", tmp_path / "rules.json"], check=True)


def test_the_page_defines_each_of_keysteads_own_metrics() -> None:
    files = [*REPOSITORY.glob("server/src/exporter/**/*.rs"), *REPOSITORY.glob("server/src/metrics/**/*.rs")]
    sources = "".join(file.read_text() for file in files)
    exported = set(re.findall(r'"(keystead_\w+)"', sources))
    rows = re.findall(r"^\| (`keystead_.*?) \| .+ \|$", (REPOSITORY / "docs/monitoring.md").read_text(), re.MULTILINE)
    assert UNAPPLIED in exported
    assert exported - set(re.findall(r"\w+", " ".join(rows))) == set()
