//! Members whose stores are damaged. `generated` draws the damage, and `reactions` tests what a
//! member and its operator do about each kind of finding. The store alone gets far more seeds in
//! `server/mvcc/tests/store/damage`.

mod generated;
mod reactions;
mod results;

use std::path::{Path, PathBuf};

use keystead_tests::{Cluster, Server};

fn member_dir(server: &Server) -> PathBuf {
    Path::new(server.flag("--data-dir")).join("member")
}

/// The problems in a member's status. `None` if it does not respond.
async fn errors(cluster: &Cluster, member: usize) -> Option<String> {
    Some(cluster.status(member).await.ok()?.errors.concat())
}
