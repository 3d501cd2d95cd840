//! Finds the programs of the manual's recipes, and the recipes.

use std::env;
use std::path::PathBuf;

use keystead_tests::skip;
use tokio::task::spawn_blocking;

/// Finds a program, or reports a skip.
pub fn installed(name: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let directories = env::split_paths(&path).chain(["/usr/sbin".into()]);
    let found = directories.map(|it| it.join(name)).find(|it| it.exists());
    if found.is_none() {
        skip(&format!("{name} is not installed"));
    }
    found
}

/// Installs a program from conda-forge or finds the machine's own, or reports a skip.
pub async fn from_conda(name: &str, version: &str) -> Option<PathBuf> {
    let mut bash = std::process::Command::new("bash");
    bash.args([
        "-c",
        r#". tests/support/harness/tools && from_conda "$0" "$1""#,
        name,
        version,
    ]);
    bash.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
    let found = spawn_blocking(move || bash.output().expect("bash starts"));
    let found = found.await.expect("the script ends");
    if !found.status.success() {
        skip(&format!("neither {name} nor micromamba is installed"));
        return None;
    }
    Some(String::from_utf8_lossy(&found.stdout).trim().into())
}

/// The block of the manual that contains this text.
pub fn recipe(text: &str) -> &'static str {
    let pages = [
        include_str!("../../../docs/dns.md"),
        include_str!("../../../docs/templates.md"),
    ];
    let blocks = pages
        .into_iter()
        .flat_map(|it| it.split("```").skip(1).step_by(2));
    let mut bodies = blocks.filter_map(|it| Some(it.split_once('\n')?.1));
    let found = bodies.find(|it| it.contains(text));
    found.expect("the manual has such a block")
}
