//! Snapshot files that are restored, and data that move between etcd and Keystead.

mod cluster;
mod damage;
mod etcd;
mod etcdutl;
mod owner;
mod runbooks;

use std::ffi::OsStr;
use std::path::Path;
use std::process::{Command, Output};

use keystead_proto::etcdserverpb::{
    AlarmRequest, AuthRoleGetRequest, AuthRoleListRequest, AuthStatusRequest, AuthUserGetRequest,
    AuthUserListRequest, AuthenticateRequest, HashKvRequest, LeaseLeasesRequest,
    LeaseTimeToLiveRequest, RangeRequest,
};
use keystead_tests::{Server, Session, Unary, keeping_history, keystead, output_of};

use crate::conformance::requests::everything;

/// Runs `keystead` with these arguments.
fn run(words: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Output {
    output_of(Command::new(keystead()).args(words))
}

/// Saves a snapshot of a running server.
fn save(server: &Server, file: &Path) {
    let endpoint = server.address().to_string();
    let words = [
        "snapshot",
        "save",
        "--user=root:pw",
        "--endpoints",
        &endpoint,
    ];
    let saved = run(words.map(OsStr::new).into_iter().chain([file.as_os_str()]));
    assert!(saved.status.success(), "{saved:?}");
}

/// Restores the data directory of a stopped server with `keystead`, or with `etcdutl`.
fn restore(program: &Path, server: &Server, file: &Path, more: &[&str]) -> Output {
    let mut command = Command::new(program);
    command
        .args(["snapshot", "restore"])
        .arg(file)
        .args(keeping_history(more));
    let flags = [
        "--name",
        "--data-dir",
        "--initial-cluster",
        "--initial-advertise-peer-urls",
    ];
    for flag in flags {
        command.args([flag, server.flag(flag)]);
    }
    output_of(&mut command)
}

/// Restores a server that was not started yet, and starts it.
async fn start_restored(program: &Path, mut server: Server, file: &Path, more: &[&str]) -> Session {
    let restored = restore(program, &server, file, more);
    assert!(restored.status.success(), "{restored:?}");
    server.restart().await;
    Session::new(server)
}

/// All that clients can read, at every revision that is kept.
async fn contents(s: &mut Session) -> Vec<String> {
    let login = AuthenticateRequest {
        name: "root".to_owned(),
        password: "pw".to_owned(),
    };
    // The login fails while authentication is off.
    let token = login.send(s.channel()).await.map(|response| response.token);
    s.set_token(token.ok());
    let newest = s.call(HashKvRequest { revision: 0 }).await.expect("a hash");
    s.take_transcript();
    for revision in newest.compact_revision.max(1)..=newest.hash_revision {
        let at = |range| RangeRequest { revision, ..range };
        s.call(at(everything())).await.ok();
        s.call(HashKvRequest { revision }).await.ok();
    }
    // Servers list leases by their end, which is the same for leases that a restore began at the
    // same time.
    let mut found = s.take_transcript();
    let mut leases = s.call(LeaseLeasesRequest {}).await.expect("a list").leases;
    s.take_transcript();
    leases.sort_unstable_by_key(|lease| lease.id);
    for lease in leases {
        let (id, keys) = (lease.id, true);
        s.call(LeaseTimeToLiveRequest { id, keys }).await.ok();
    }
    s.call(AuthStatusRequest {}).await.ok();
    for name in s.call(AuthUserListRequest {}).await.expect("a list").users {
        s.call(AuthUserGetRequest { name }).await.ok();
    }
    for role in s.call(AuthRoleListRequest {}).await.expect("a list").roles {
        s.call(AuthRoleGetRequest { role }).await.ok();
    }
    s.call(AlarmRequest::default()).await.ok();
    found.extend(s.take_transcript());
    found
}
