//! Other users of the host cannot read a member's data.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use keystead_tests::{Process, Server, Unary, eventually};
use rustix::process::Signal;

use crate::conformance::requests::put;

fn files_below(path: &Path) -> Vec<PathBuf> {
    if !path.is_dir() {
        return vec![path.to_owned()];
    }
    let entries = fs::read_dir(path).expect("a directory");
    Vec::from_iter(entries.flat_map(|entry| files_below(&entry.expect("an entry").path())))
}

#[tokio::test]
async fn new_and_existing_data_files_are_private_regardless_of_their_directory_and_the_umask() {
    let dir = tempfile::tempdir().expect("a directory");
    let [data, store, wal] = ["data", "data/member/store", "wal"].map(|it| dir.path().join(it));
    for mount_point in [&store, &wal] {
        fs::create_dir_all(mount_point).expect("created");
    }
    let server = Server::keystead_at(&data, &[&format!("--wal-dir={}", wal.display())]);
    let command_line = server.command_line();
    let mut arguments = vec!["-c", "umask 0 && exec \"$@\"", "sh"];
    arguments.extend(command_line.iter().map(String::as_str));

    for files in ["new", "existing"] {
        let mut member = Process::start("sh", &arguments);
        let write = async || put("key", "secret").send(server.channel()).await.ok();
        eventually("a write", write).await;
        member.stop(Signal::TERM);

        assert!(!files_below(&wal).is_empty());
        for file in files_below(dir.path()) {
            let mode = file.metadata().expect("a file").permissions().mode();
            assert_eq!(mode & 0o777, 0o600, "{files}: {}", file.display());
            if file.starts_with(&store) || file.extension().is_some_and(|it| it == "wal") {
                fs::set_permissions(file, Permissions::from_mode(0o644)).expect("ours");
            }
        }
    }
}
