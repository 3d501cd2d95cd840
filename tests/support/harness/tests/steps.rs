//! `tests/run` cannot pass without testing: it counts and lists skips, and CI and the long run fail
//! on them.

use std::env;
use std::process::Command;

#[test]
#[ignore = "the tests below run it in a separate process"]
fn subprocess_that_needs_a_tool() {
    keystead_harness::skip("the tool is missing");
}

#[test]
fn skips_are_not_passes_and_fail_unless_the_run_allows_them() {
    let script = r#". ./steps
        step rust "$0" --ignored --test-threads 2
        step absent sh -c 'echo the tool is missing; exit 77'
        step slow sh -c 'echo only in the long run; exit 77'
        step complete true
        finish"#;
    for (variable, counts) in [
        ("CI=false", "1 passed, 0 failed, 1 partial, 2 skipped\n"),
        ("CI=true", "1 passed, 2 failed, 0 partial, 1 skipped\n"),
        (
            "KEYSTEAD_TEST_LONG=1",
            "1 passed, 3 failed, 0 partial, 0 skipped\n",
        ),
    ] {
        let (code, text) = bash(&format!("export {variable}; {script}"));
        for line in [
            "subprocess_that_needs_a_tool: the tool",
            " 2 the tool is missing\n",
        ] {
            assert!(text.contains(line), "{text}");
        }
        assert!(text.ends_with(counts), "{text}");
        assert_eq!(code == 0, variable == "CI=false");
    }
}

#[test]
fn a_test_that_cannot_run_fails_outside_of_tests_run() {
    let (code, text) = bash(r#"env -u KEYSTEAD_SKIPS "$0" --ignored 2>&1"#);
    assert!(
        code != 0 && text.contains("cannot run: the tool is missing"),
        "{text}"
    );
}

#[test]
fn a_failed_installation_is_not_a_skip() {
    let script = r#". ./steps; . ./tools; tools=$notes
        ln -s "$(type -P false)" "$notes/micromamba"
        with_path() { PATH=$1 from_conda a-linter 1; }
        step absent with_path /nonexistent
        step broken with_path "$notes:$PATH"
        finish"#;
    let (_, text) = bash(script);
    assert!(
        text.ends_with("0 passed, 1 failed, 0 partial, 1 skipped\n")
            && text.contains("FAILED  broken"),
        "{text}"
    );
}

#[test]
fn the_summary_repeats_the_output_of_failed_steps_only() {
    let script = ". ./steps
        step broken sh -c 'echo its cause; false' > /dev/null
        step complete echo its result > /dev/null
        finish";
    let (_, text) = bash(script);
    assert!(text.contains("its cause"), "{text}");
    assert!(!text.contains("its result"), "{text}");
}

#[test]
fn an_unknown_part_is_refused_from_any_directory() {
    let (code, text) = bash("../../run --long chaos chaoss");
    assert!(
        code == 2 && text.contains("--release") && text.contains(" chaos "),
        "{text}"
    );
}

#[test]
fn an_old_rust_is_refused_before_the_build() {
    let script = r#". ./steps; printf '#!/bin/sh\necho cargo 1.9.0' > "$notes/cargo"; chmod +x "$notes/cargo"
        PATH=$notes:$PATH ../../run --help 2>&1"#;
    let (code, text) = bash(script);
    assert!(code == 1 && text.contains("rustup update"), "{text}");
}

/// Runs a script in tests/support/harness, with this test binary as `$0`, and returns its exit code
/// and stdout.
fn bash(script: &str) -> (i32, String) {
    let output = Command::new("bash")
        .args(["-c", script])
        .arg(env::current_exe().expect("the test has a path"))
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .env_remove("KEYSTEAD_TEST_LONG")
        .env_remove("CI")
        .output()
        .expect("bash runs");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    (output.status.code().expect("it exits"), text)
}
