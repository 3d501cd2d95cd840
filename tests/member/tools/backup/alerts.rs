//! The alert rules in `packaging/` fire on the metrics of a real recorder.

use std::fs;
use std::process::Command;

use keystead_tests::{free_address, output_of, skip, skip_unless_long};
use serde_json::json;

use super::Destination;
use crate::nameserver::process::get;

const RULES: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../packaging/backup-alerts.yml"
);

#[tokio::test]
#[ignore = "needs promtool"]
async fn an_agent_that_has_stored_nothing_raises_one_alert() {
    let destination = Destination::new();
    let recorder = destination
        .record_at(&free_address().to_string(), &[])
        .await;
    let (_, metrics) = get(recorder.http, "/metrics").await;
    let rules = fs::read_to_string(RULES).expect("the rules");
    let words = rules.split(|letter: char| !letter.is_ascii_lowercase() && letter != '_');
    for name in words.filter(|it| it.starts_with("keystead_")) {
        assert!(metrics.contains(&format!("# TYPE {name} ")), "{name}");
    }
    if skip_unless_long() {
        return;
    }
    if Command::new("promtool").arg("--version").output().is_err() {
        return skip("promtool is not installed");
    }
    let samples = metrics.lines().filter(|line| !line.starts_with('#'));
    let samples = samples.chain([r#"up{job="keystead-backup"} 1"#]);
    let series = samples.filter_map(|line| line.rsplit_once(' '));
    let series = series
        .map(|(name, value)| json!({"series": name, "values": format!("{value} ").repeat(10)}));
    let firing = r#"{alertname="KeysteadBackupBehind"}"#;
    let test = json!({
        "rule_files": [RULES],
        "tests": [{
            "interval": "1m",
            "input_series": Vec::from_iter(series),
            "promql_expr_test": [{
                "expr": r#"count by (alertname) (ALERTS{alertstate="firing"})"#,
                "eval_time": "9m",
                "exp_samples": [{"labels": firing, "value": 1}],
            }],
        }],
    });
    let file = destination.dir.path().join("test.json");
    fs::write(&file, test.to_string()).expect("written");
    let tested = output_of(Command::new("promtool").args(["test", "rules"]).arg(file));
    assert!(tested.status.success(), "{tested:?}");
}
