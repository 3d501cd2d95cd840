//! `tests/run` counts and lists what was skipped, and its long run fails on it.

use std::env;
use std::process::Command;

#[test]
#[ignore = "the test below runs it in a separate process"]
fn needs_a_tool() {
    keystead_harness::skip("the tool is missing");
}

#[test]
fn skips_are_listed_and_fail_the_long_run() {
    let script = r#". ./steps; step tests "$0" --ignored --test-threads 2; step other sh -c 'exit 77'; finish"#;
    for (long, last_line) in [
        ("", "1 passed, 0 failed, 2 skipped\n"),
        (
            "export KEYSTEAD_TEST_LONG=1;",
            "0 passed, 2 failed, 2 skipped\n",
        ),
    ] {
        let output = Command::new("bash")
            .args(["-c", &format!("{long}{script}")])
            .arg(env::current_exe().expect("the test has a path"))
            .current_dir(env!("CARGO_MANIFEST_DIR"))
            .env_remove("KEYSTEAD_TEST_LONG")
            .output()
            .expect("bash runs");
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(
            text.contains("skipped: needs_a_tool: the tool is missing\n"),
            "{text}"
        );
        assert!(
            text.contains("skipped: other") && text.ends_with(last_line),
            "{text}"
        );
        assert_eq!(output.status.success(), long.is_empty());
    }
}
