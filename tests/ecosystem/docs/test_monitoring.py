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


@pytest.mark.parametrize(
    ("page", "directories", "example"),
    [
        ("monitoring.md", ["server/src/exporter", "server/src/metrics"], UNAPPLIED),
        ("dns.md", ["tools/nameserver/src"], "keystead_dns_responses_total"),
        ("xds.md", ["tools/xds/src"], "keystead_xds_streams"),
    ],
)
def test_the_page_defines_each_of_keysteads_own_metrics(page: str, directories: list[str], example: str) -> None:
    sources = "".join(file.read_text() for it in directories for file in REPOSITORY.glob(f"{it}/**/*.rs"))
    exported = set(re.findall(r'"(keystead_\w+)"', sources)) - {"keystead_dns", "keystead_xds"}  # prefixes
    rows = re.findall(r"^\| (`keystead_.*?) \| .+ \|$", (REPOSITORY / "docs" / page).read_text(), re.MULTILINE)
    assert example in exported
    assert exported - set(re.findall(r"\w+", " ".join(rows))) == set()
