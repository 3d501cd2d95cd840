//! The output of `--version`: etcd's lines, which scripts parse, followed by one of Keystead.

use keystead_server::REPORTED_VERSION;

/// The abbreviated commit of this build, or empty if it is unknown.
pub const COMMIT: &str = env!("KEYSTEAD_COMMIT");

/// The output of `--version`. `reported` replaces the reported etcd version.
pub fn text(reported: Option<&str>) -> String {
    format!(
        "etcd Version: {}\nGit SHA: {}\nGo Version: none\nGo OS/Arch: {}/{}\nkeystead Version: {}\n",
        reported.unwrap_or(REPORTED_VERSION),
        if COMMIT.is_empty() { "none" } else { COMMIT },
        match std::env::consts::OS {
            "macos" => "darwin",
            other => other,
        },
        match std::env::consts::ARCH {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            other => other,
        },
        env!("CARGO_PKG_VERSION"),
    )
}

/// The output of `version`: two lines when called as `etcdctl` or `etcdutl`, otherwise the same as
/// `--version`.
pub fn of(program: &str) -> String {
    if program == "keystead" {
        return text(None);
    }
    let parts: Vec<&str> = REPORTED_VERSION.split('.').take(2).collect();
    let api = parts.join(".");
    format!("{program} version: {REPORTED_VERSION}\nAPI version: {api}\n")
}
