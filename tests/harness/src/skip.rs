//! The one way for a test to say that it did not run. Rust's test runner knows no skips at run time.

use std::fs::File;
use std::io::{self, Write};
use std::{env, thread};

use crate::search::is_long;

/// Returns whether the running test must leave out what only the long run checks, and reports that as a skip.
#[must_use]
pub fn skip_unless_long() -> bool {
    if !is_long() {
        skip("only in the long run");
    }
    !is_long()
}

/// Reports that the running test leaves out its checks, or some of them. The report is a line in the file
/// `KEYSTEAD_SKIPS`, which `tests/run` lists, or else on the standard error.
///
/// # Panics
/// In the long run, where every test must run.
pub fn skip(reason: &str) {
    let line = format!(
        "{}: {reason}\n",
        thread::current().name().unwrap_or("a test")
    );
    let written = match env::var_os("KEYSTEAD_SKIPS") {
        Some(path) => File::options()
            .create(true)
            .append(true)
            .open(path)
            .and_then(|mut file| file.write_all(line.as_bytes())),
        // `eprint!` would be hidden with the output of a passed test.
        None => write!(io::stderr(), "skipped {line}"),
    };
    written.expect("the skip can be reported");
    assert!(!is_long(), "the long run must not skip {line}");
}
