//! The suites that scripts run, as tests, so that one scheduler divides the cores between them and the Rust tests.
//! They use what `tests/run` has built and installed.

use std::env;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use keystead_harness::skip;

/// The exit code of a script that lacks a tool. It prints which.
const SKIPPED: i32 = 77;

macro_rules! suites {
    ($($name:ident: $command:literal,)*) => {
        $(#[test] fn $name() { run($command) })*
    };
}

suites! {
    c: "bindings/c/check",
    compatibility: ". tests/harness/tools && with_python python3 -B tests/compatibility/names.py",
    etcdctl: ". tests/harness/tools && with_python tests/oracle/compare-etcdctl",
    examples: "examples/run",
    holders: "tests/holders/run",
    kotlin: "bindings/kotlin/check",
    planted: "tests/failpoints/run --few",
    platforms: "tests/platforms/typecheck",
    python_client: "bindings/python/check client",
    python_docs: "bindings/python/check docs",
    python_examples: "bindings/python/check examples",
    python_types: "bindings/python/check types",
    roles: "tests/cluster_roles/run",
    ui: "server/web-ui/check --served",
}

fn run(command: &str) {
    if env::var_os("KEYSTEAD_BUILT").is_none() {
        return skip("only tests/run prepares the suites");
    }
    let mut shell = Command::new("bash");
    shell
        .args(["-c", &format!("{command} 2>&1")])
        .current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."))
        // The test runner's search path would hide the installed libraries behind those of the build.
        .env_remove("LD_LIBRARY_PATH");
    // Build scripts that read these variables would run again.
    for (name, _) in env::vars() {
        if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
            shell.env_remove(name);
        }
    }
    let mut script = shell.stdout(Stdio::piped()).spawn().expect("bash runs");
    // Each line is printed at once, so that a suite that hangs shows how far it came.
    let mut last_line = String::new();
    for line in BufReader::new(script.stdout.take().expect("a pipe")).split(b'\n') {
        last_line = String::from_utf8_lossy(&line.expect("its output")).into_owned();
        println!("{last_line}");
    }
    let status = script.wait().expect("its status");
    match status.code() {
        Some(SKIPPED) => skip(&last_line),
        _ => assert!(status.success(), "{command} failed"),
    }
}
