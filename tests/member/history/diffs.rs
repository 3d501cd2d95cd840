//! `--diff` of `import` and `history`, on Keystead and on etcd.

use serde_json::{Value, json};

use super::{fails, history, ok, on_each, save_as};

const CREATED: &str = "--- /dev/null\n+++ k\n@@ -0,0 +1 @@\n+secret1\n";
const UPDATED: &str = "--- k\n+++ k\n@@ -1 +1 @@\n-secret1\n+secret2\n";
const DELETED: &str = "--- k\n+++ /dev/null\n@@ -1 +0,0 @@\n-secret2\n";

#[tokio::test]
async fn values_are_shown_only_with_diff() {
    on_each(&[], async |server| {
        save_as(server, "f.yml", "k: secret2");
        ok(server, "put k secret1").await;
        for (line, diff) in [("import f.yml --dry-run", UPDATED), ("history k", CREATED)] {
            for (format, diff) in [
                ("simple", format!("  k\n{diff}")),
                ("json", json!(diff).to_string()),
            ] {
                let hidden = ok(server, &format!("{line} -w {format}")).await;
                assert!(!hidden.contains("secret"), "{hidden}");
                let shown = ok(server, &format!("{line} -w {format} --diff")).await;
                assert!(shown.contains(&diff), "{shown}");
            }
        }
        fails(server, "history k --diff -w table", "--diff needs").await;
    })
    .await;
}

#[tokio::test]
async fn a_history_has_the_diffs_that_compaction_has_left() {
    on_each(&[], async |server| {
        let diffs = async || {
            let changes = history(server, "k --diff").await;
            Value::from_iter(changes.iter().map(|it| it["diff"].clone()))
        };
        ok(
            server,
            "put k secret1; put other 1; put k secret2; put k secret2; put other 2; del k",
        )
        .await;
        assert_eq!(diffs().await, json!([DELETED, "", UPDATED, CREATED]));
        ok(server, "compaction 3 --physical").await;
        assert_eq!(diffs().await, json!([DELETED, "", UPDATED, CREATED]));
        ok(server, "compaction 6 --physical").await;
        assert_eq!(diffs().await, json!([DELETED, null]));
    })
    .await;
}
