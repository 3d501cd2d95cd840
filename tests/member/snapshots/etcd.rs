//! Data of real etcd that move to Keystead and back. Every response must stay equal.

use std::path::PathBuf;

use keystead_proto::authpb::{Permission, permission::Type};
use keystead_proto::etcdserverpb::{
    AlarmRequest, AuthEnableRequest, AuthRoleAddRequest, AuthRoleGrantPermissionRequest,
    AuthUserAddRequest, AuthUserGrantRoleRequest,
};
use keystead_tests::{
    Kind, Server, Session, compare_transcripts, free_address, keystead, oracle, seed, times,
};

use super::{contents, restore, run, save, start_restored};
use crate::conformance::programs::Program;
use crate::conformance::requests::{delete, get, put};

const STEPS: u64 = 100;
const LONG_PROGRAMS: u64 = 30;

#[tokio::test]
#[ignore = "needs etcd"]
async fn data_of_etcd_move_to_keystead_and_back() {
    let first = seed();
    for seed in first..first + times("KEYSTEAD_PROGRAMS", 1, LONG_PROGRAMS) {
        println!("program of KEYSTEAD_SEED={seed}");
        let (Some(etcd), Some(etcdutl)) = (Server::etcd().await, oracle("etcdutl")) else {
            return;
        };
        let mut s = Session::new(etcd);
        Program::new(seed).run(&mut s, STEPS).await;
        add_users(&mut s).await;
        // A restart forgets the hashes that compactions have left.
        s.server().terminate();
        s.server().restart().await;
        let expected = contents(&mut s).await;

        let file = s.server().directory().join("etcd.db");
        save(s.server(), &file);
        let mut moved = start_restored(&keystead(), stopped(Kind::Keystead), &file, &[]).await;
        compare_transcripts(&expected, &contents(&mut moved).await);

        let file = moved.server().directory().join("keystead.db");
        save(moved.server(), &file);
        let mut back = start_restored(&etcdutl, stopped(Kind::Etcd), &file, &[]).await;
        compare_transcripts(&expected, &contents(&mut back).await);

        s.server().terminate();
        let data = PathBuf::from(s.server().flag("--data-dir"));
        let mut copied = start_restored(&keystead(), stopped(Kind::Keystead), &data, &[]).await;
        compare_transcripts(&expected, &contents(&mut copied).await);
    }
}

#[tokio::test]
async fn only_a_restore_without_verification_keeps_the_alarms() {
    let mut s = Session::new(Server::keystead().await);
    for alarm in [1, 2] {
        let (action, member_id) = (1, 77);
        s.call(AlarmRequest {
            action,
            member_id,
            alarm,
        })
        .await
        .expect("an alarm");
    }
    let file = s.server().directory().join("alarmed.db");
    save(s.server(), &file);
    for (flags, count) in [(&[][..], 0), (&["--skip-hash-check"], 2)] {
        let mut restored = start_restored(&keystead(), stopped(Kind::Keystead), &file, flags).await;
        let listed = restored.call(AlarmRequest::default()).await;
        assert_eq!(listed.expect("a list").alarms.len(), count, "{flags:?}");
    }
}

fn stopped(kind: Kind) -> Server {
    Server::prepare(kind, &[], &[]).expect("it is installed")
}

async fn add_users(s: &mut Session) {
    for name in ["root", "ann"] {
        let (name, role) = (name.to_owned(), name.to_owned());
        let user = AuthUserAddRequest {
            name: name.clone(),
            password: "pw".to_owned(),
            ..Default::default()
        };
        s.call(user).await.expect("a user");
        s.call(AuthRoleAddRequest { name }).await.expect("a role");
        let user = role.clone();
        s.call(AuthUserGrantRoleRequest { user, role })
            .await
            .expect("granted");
    }
    let permission = Permission {
        perm_type: Type::Readwrite.into(),
        key: "a".into(),
        range_end: "c".into(),
    };
    let (name, perm) = ("ann".to_owned(), Some(permission));
    s.call(AuthRoleGrantPermissionRequest { name, perm })
        .await
        .expect("granted");
    s.call(AuthEnableRequest {}).await.expect("enabled");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_bumped_revision_gives_the_same_responses_as_in_etcd() {
    let Some(etcdutl) = oracle("etcdutl") else {
        return;
    };
    let mut s = Session::new(Server::keystead().await);
    for (key, value) in [("a", "1"), ("b", "1"), ("a", "2")] {
        s.call(put(key, value)).await.expect("a put");
    }
    s.call(delete("b")).await.expect("a delete");
    let file = s.server().directory().join("backup.db");
    save(s.server(), &file);
    let bump = ["--bump-revision=1000", "--mark-compacted"];
    let mut responses = Vec::new();
    for (program, kind) in [(etcdutl, Kind::Etcd), (keystead(), Kind::Keystead)] {
        let mut restored = start_restored(&program, stopped(kind), &file, &bump).await;
        let mut found = contents(&mut restored).await;
        restored.call(put("a", "3")).await.expect("a put");
        found.extend(contents(&mut restored).await);
        responses.push(found);
    }
    assert!(
        responses[0][0].contains("revision: 1005"),
        "{}",
        responses[0][0]
    );
    compare_transcripts(&responses[0], &responses[1]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_data_of_a_killed_etcd_are_refused_until_they_are_complete() {
    // Writes stay in etcd's log until the database is written.
    let Some(etcd) = Server::start(Kind::Etcd, &["--backend-batch-interval=1h"], &[]).await else {
        return;
    };
    let data = PathBuf::from(etcd.flag("--data-dir"));
    let refused = |server: &Server| {
        let refused = restore(&keystead(), server, &data, &[]);
        assert_eq!(refused.status.code(), Some(1), "{refused:?}");
        String::from_utf8(refused.stderr).expect("text")
    };
    let keystead_server = stopped(Kind::Keystead);
    let in_use = refused(&keystead_server);
    assert!(
        in_use.contains("is in use: stop the etcd member"),
        "{in_use}"
    );
    let mut s = Session::new(etcd);
    s.call(put("k", "v")).await.expect("a put");
    s.server().kill();
    let behind = refused(&keystead_server);
    assert!(behind.contains("lacks the last"), "{behind}");
    s.server().restart().await;
    s.server().terminate();

    let advice = run([
        "serve",
        "--data-dir",
        &data.display().to_string(),
        &format!("--listen-client-urls=http://{}", free_address()),
        "--advertise-client-urls=http://localhost:2379",
        &format!("--listen-peer-urls=http://{}", free_address()),
    ]);
    let advice = String::from_utf8_lossy(&advice.stderr).into_owned();
    let command = format!(
        "keystead snapshot restore {} --data-dir NEW",
        data.display()
    );
    assert!(advice.contains(&command), "{advice}");

    let mut moved = start_restored(&keystead(), keystead_server, &data, &[]).await;
    let found = moved.call(get("k")).await.expect("a range").kvs;
    assert_eq!(found[0].value, "v");
}
