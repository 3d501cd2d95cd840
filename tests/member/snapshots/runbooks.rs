//! What etcd's runbooks do with the directory `member/`: they remove it, and replace it by one that
//! etcdutl has restored.

use std::fs;
use std::path::{Path, PathBuf};

use keystead_tests::{Kind, Server, Session, keystead, optional_oracle, oracle};

use super::{restore, save};
use crate::conformance::requests::{get, put};

/// A stopped member whose key `k` is `later`, and a snapshot in which it is `saved`.
async fn with_snapshot() -> (Session, PathBuf) {
    let mut s = Session::new(Server::keystead().await);
    s.call(put("k", "saved")).await.expect("a put");
    let file = s.server().directory().join("backup.db");
    save(s.server(), &file);
    s.call(put("k", "later")).await.expect("a put");
    s.server().terminate();
    (s, file)
}

fn member_directory(server: &Server) -> PathBuf {
    Path::new(server.flag("--data-dir")).join("member")
}

/// Restores the member in another directory, and returns the directory `member/` there.
fn restore_elsewhere(program: &Path, server: &mut Server, file: &Path, more: &[&str]) -> PathBuf {
    let own = server.flag("--data-dir").to_owned();
    server.set_flag("--data-dir", &format!("{own}.restored"));
    let restored = restore(program, server, file, more);
    assert!(restored.status.success(), "{restored:?}");
    let directory = member_directory(server);
    server.set_flag("--data-dir", &own);
    directory
}

async fn value_after_start(s: &mut Session) -> Option<bytes::Bytes> {
    s.server().restart().await;
    let mut found = s.call(get("k")).await.expect("a range").kvs;
    found.pop().map(|kv| kv.value)
}

#[tokio::test]
async fn removing_the_directory_member_wipes_the_member() {
    let (mut s, _) = with_snapshot().await;
    fs::remove_dir_all(member_directory(s.server())).expect("the directory exists");
    assert_eq!(value_after_start(&mut s).await, None);
}

#[tokio::test]
async fn a_restored_directory_member_that_is_moved_in_is_served() {
    for program in [Some(keystead()), optional_oracle("etcdutl")]
        .into_iter()
        .flatten()
    {
        let (mut s, file) = with_snapshot().await;
        let restored = restore_elsewhere(&program, s.server(), &file, &[]);
        let member = member_directory(s.server());
        fs::remove_dir_all(&member).expect("the directory exists");
        fs::rename(restored, &member).expect("moved");
        assert_eq!(value_after_start(&mut s).await.expect("the key"), "saved");
        assert!(!member.join("snap").exists(), "etcd's files are gone");
        s.call(put("k", "new")).await.expect("a put");
        s.server().kill();
        assert_eq!(value_after_start(&mut s).await.expect("the key"), "new");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn etcdutl_may_restore_the_log_into_a_directory_of_its_own() {
    let Some(etcdutl) = oracle("etcdutl") else {
        return;
    };
    let (mut s, file) = with_snapshot().await;
    let log = s.server().directory().join("wal").display().to_string();
    s.server().wipe();
    let restored = restore(&etcdutl, s.server(), &file, &["--wal-dir", &log]);
    assert!(restored.status.success(), "{restored:?}");
    s.server().set_flag("--wal-dir", &log);
    assert_eq!(value_after_start(&mut s).await.expect("the key"), "saved");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn files_of_etcdutl_that_are_copied_beside_the_members_are_refused() {
    let Some(etcdutl) = oracle("etcdutl") else {
        return;
    };
    let (mut s, file) = with_snapshot().await;
    let restored = restore_elsewhere(&etcdutl, s.server(), &file, &[]);
    let snap = member_directory(s.server()).join("snap");
    fs::rename(restored.join("snap"), &snap).expect("moved");
    let ended = s.server().try_restart().await;
    assert_eq!(ended.expect_err("the start is refused").code(), Some(1));
    let log = s.server().log();
    assert!(log.contains("holds two sets of data"), "{log}");
    fs::remove_dir_all(snap).expect("removed");
    assert_eq!(value_after_start(&mut s).await.expect("the key"), "later");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_restored_directory_on_which_etcd_has_run_is_refused() {
    let Some(etcdutl) = oracle("etcdutl") else {
        return;
    };
    let (mut s, file) = with_snapshot().await;
    // With a log elsewhere, the one that etcdutl wrote stays as it is. The write stays in that
    // other log.
    let log = s.server().directory().join("wal").display().to_string();
    let flags = ["--wal-dir", &log, "--backend-batch-interval=1h"];
    let mut etcd = Server::prepare(Kind::Etcd, &flags, &[]).expect("it is installed");
    let restored = restore(&etcdutl, &etcd, &file, &[]);
    assert!(restored.status.success(), "{restored:?}");
    etcd.restart().await;
    s.server().set_flag("--data-dir", etcd.flag("--data-dir"));
    s.server().set_flag("--wal-dir", &log);
    let mut etcd = Session::new(etcd);
    etcd.call(put("k", "in etcd")).await.expect("a put");
    etcd.server().kill();

    let ended = s.server().try_restart().await;
    ended.expect_err("the start is refused");
    let said = s.server().log();
    assert!(said.contains("holds the data of an etcd member"), "{said}");
    assert_eq!(
        value_after_start(&mut etcd).await.expect("the key"),
        "in etcd"
    );
}
