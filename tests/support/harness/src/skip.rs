//! Keeps a test that did not run from counting as passed.
//!
//! Rust's test runner knows no skips at run time. So a test that needs more than Rust and a C
//! compiler has `#[ignore]`, and fails if it is run without that. Only `tests/run` accepts a skip,
//! which it collects in the file `KEYSTEAD_SKIPS` and reports.

use std::fs::File;
use std::io::Write;
use std::{env, thread};

use crate::search::is_long;

/// Whether this process is one of Cargo's test binaries, and not a tool such as the testbed.
pub fn is_test() -> bool {
    env::current_exe().is_ok_and(|it| it.parent().is_some_and(|it| it.ends_with("deps")))
}

/// Whether `tests/run` leaves the running test to the long run. It reports that as a skip.
#[must_use]
pub fn skip_unless_long() -> bool {
    let skips = !is_long() && env::var_os("KEYSTEAD_SKIPS").is_some();
    if skips {
        skip("only in the long run");
    }
    skips
}

/// Reports that the running test leaves out its checks, or some of them.
///
/// # Panics
/// In a test without `KEYSTEAD_SKIPS`, as in plain `cargo test`.
pub fn skip(reason: &str) {
    let Some(path) = env::var_os("KEYSTEAD_SKIPS") else {
        assert!(!is_test(), "this test cannot run: {reason}");
        return eprintln!("skipped: {reason}");
    };
    let line = format!(
        "{}: {reason}\n",
        thread::current().name().unwrap_or("a test")
    );
    let file = File::options().create(true).append(true).open(path);
    let written = file.and_then(|mut file| file.write_all(line.as_bytes()));
    written.expect("the skip can be reported");
}
