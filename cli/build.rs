//! Sets `KEYSTEAD_COMMIT` to the commit that is built. Outside a clone it is empty, unless the
//! builder provides it.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-env-changed=KEYSTEAD_COMMIT");
    let provided = std::env::var("KEYSTEAD_COMMIT").ok();
    let commit = provided.or_else(checked_out_commit).unwrap_or_default();
    // Git's own abbreviation varies between clones, and `keystead status` compares the commits of
    // members.
    println!("cargo::rustc-env=KEYSTEAD_COMMIT={commit:.7}");
}

fn checked_out_commit() -> Option<String> {
    for name in ["HEAD", "refs/heads", "reftable"] {
        let path = rev_parse(&["--git-path", name])?;
        // Watching a missing path would make Cargo run this script at every build.
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    rev_parse(&["HEAD"])
}

fn rev_parse(arguments: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    // Git would otherwise find any repository into which the sources were unpacked.
    git.args(["--git-dir=../.git", "rev-parse"]).args(arguments);
    let output = git.output().ok().filter(|it| it.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}
