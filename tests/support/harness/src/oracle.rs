//! Finds the programs that tests/oracle/build builds.

use std::cell::Cell;
use std::env;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use crate::skip::{is_test, skip};

/// The exit code of tests/oracle/build when Go is missing and it cannot build.
const SKIPPED: i32 = 77;

thread_local! {
    /// Whether [`uses_oracle`] has returned true to the running test. A test that uses etcd without
    /// asking would pass in CI, which has etcd, and fail in a user's `cargo test`.
    static IS_OFFERED: Cell<bool> = const { Cell::new(false) };
}

/// Whether a test that also works without etcd should use it. Plain `cargo test` installs nothing,
/// so there it needs `KEYSTEAD_ORACLE`.
pub fn uses_oracle() -> bool {
    IS_OFFERED.set(may_require_oracle() || prebuilt().is_some());
    IS_OFFERED.get()
}

/// Whether the caller may depend on etcd: it is a tool, or this run includes the ignored tests.
pub fn may_require_oracle() -> bool {
    !is_test() || env::args().any(|it| it == "--ignored" || it == "--include-ignored")
}

fn prebuilt() -> Option<PathBuf> {
    let directory = env::var_os("KEYSTEAD_ORACLE").filter(|it| !it.is_empty());
    directory.map(PathBuf::from)
}

/// Like [`oracle`], for a test that also checks Keystead without it.
pub fn optional_oracle(name: &str) -> Option<PathBuf> {
    uses_oracle().then(|| oracle(name))?
}

/// Returns the path of a program of the oracle. If it is missing, this reports the running test as
/// skipped.
pub fn oracle(name: &str) -> Option<PathBuf> {
    assert!(
        may_require_oracle() || IS_OFFERED.get(),
        r#"this test lacks #[ignore = "needs etcd"]"#
    );
    let program = build_oracle().map(|directory| directory.join(name));
    let program = program.filter(|program| program.exists());
    if program.is_none() {
        skip("etcd and its tools cannot be built without Go");
    }
    program
}

/// Returns the directory of the programs: `KEYSTEAD_ORACLE`, or else the result of
/// tests/oracle/build, which runs once in a process. `None` if it cannot build.
pub fn build_oracle() -> Option<&'static Path> {
    static BUILT: OnceLock<Option<PathBuf>> = OnceLock::new();
    let build = || {
        if let Some(built) = prebuilt() {
            return Some(built);
        }
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../oracle/build");
        let output = Command::new(script)
            .stderr(Stdio::inherit())
            .output()
            .expect("tests/oracle/build can be run");
        if output.status.code() == Some(SKIPPED) {
            return None;
        }
        assert!(output.status.success(), "tests/oracle/build failed");
        Some(String::from_utf8_lossy(&output.stdout).trim().into())
    };
    uses_oracle().then(|| BUILT.get_or_init(build).as_deref())?
}
