//! Random programs of keys, transactions, leases, users and compactions, while the source and the
//! recorder are killed.

use std::collections::BTreeMap;
use std::slice;

use keystead_proto::authpb::UserAddOptions;
use keystead_proto::etcdserverpb::{
    AuthRoleAddRequest, AuthRoleDeleteRequest, AuthRoleListRequest, AuthStatusRequest,
    AuthUserAddRequest, AuthUserDeleteRequest, AuthUserGetRequest, AuthUserGrantRoleRequest,
    AuthUserListRequest, HashKvRequest, LeaseLeasesRequest, LeaseTimeToLiveRequest,
};
use keystead_tests::{Random, Server, Session, eventually, seed, times};

use super::{Destination, assert_says, write};
use crate::conformance::programs::Program;
use crate::conformance::requests::{compact, everything};

const NAMES: [&str; 3] = ["ann", "bob", "cy"];
const FLAGS: [&str; 1] = ["--snapshot-interval=700ms"];

#[tokio::test]
async fn a_restore_to_any_revision_has_what_the_source_had() {
    let first = seed();
    for seed in first..first + times("KEYSTEAD_PROGRAMS", 1, 20) {
        println!("program of KEYSTEAD_SEED={seed}");
        let (mut random, mut program) = (Random::new(seed), Program::new(seed));
        let (destination, mut s) = (Destination::new(), Session::new(Server::keystead().await));
        let mut recorder = destination.recording(s.server(), &FLAGS).await;
        let mut states = BTreeMap::from([state(&mut s).await]);
        for step in 1..times("KEYSTEAD_STEPS", 150, 600) {
            match random.one_in(6) {
                true => change_users(&mut s, &mut random).await,
                false => program.step(&mut s).await,
            }
            if step % 45 == 0 {
                s.server().kill();
                s.server().restart().await;
                eventually("the connection", async || s.call(everything()).await.ok()).await;
            }
            states.extend([state(&mut s).await]);
            if step % 35 == 0 {
                drop(recorder);
                recorder = destination
                    .record(slice::from_ref(s.server()), &FLAGS)
                    .await;
            }
        }
        recorder.stores(s.server(), "last").await;
        states.extend([state(&mut s).await]);
        drop(recorder);

        destination.verify();
        let spans = destination.spans();
        let has = |revision: &i64| {
            spans
                .iter()
                .any(|(from, to)| (from..=to).contains(&revision))
        };
        let revisions = Vec::from_iter(states.keys().copied().filter(has));
        assert_eq!(revisions.len(), states.len(), "gaps in {spans:?}");
        let picked = (0..times("KEYSTEAD_RESTORES", 4, 30)).map(|_| *random.pick(&revisions));
        for revision in picked.chain(revisions.last().copied()) {
            let mut restored = destination
                .restored(&[&format!("--revision={revision}")])
                .await;
            assert_eq!(
                state(&mut restored).await,
                (revision, states[&revision].clone())
            );
        }
    }
}

/// An etcd's leases and compactions have no exact destination among its revisions, so only the last
/// state has them for certain.
#[tokio::test]
#[ignore = "needs etcd"]
async fn an_etcd_is_restored_to_any_revision_and_its_gaps_are_reported() {
    let Some(etcd) = Server::etcd().await else {
        return;
    };
    let seed = seed();
    let (mut random, mut program) = (Random::new(seed), Program::new(seed));
    let (destination, mut s) = (Destination::new(), Session::new(etcd));
    let recorder = destination.recording(s.server(), &FLAGS).await;
    let mut states = BTreeMap::new();
    for step in 1..times("KEYSTEAD_STEPS", 80, 600) {
        program.step(&mut s).await;
        let all = s.call(everything()).await.expect("the keys");
        states.insert(all.header.expect("a header").revision, all.kvs);
        if step == 40 {
            let name = "new".to_owned();
            s.call(AuthRoleAddRequest { name }).await.expect("a role");
        }
    }
    let last = recorder.stores(s.server(), "last").await;
    // A compaction at revision 1 removes nothing, and cannot be seen.
    s.call(compact(2)).await.ok();
    let expected = state(&mut s).await;
    let has_all =
        async || (state(&mut destination.restored(&[]).await).await == expected).then_some(());
    eventually("the leases, the compaction and the users", has_all).await;
    recorder.stop().await;

    let spans = destination.spans();
    let has = |revision: &i64| {
        spans
            .iter()
            .any(|(from, to)| (from..=to).contains(&revision))
    };
    let revisions = Vec::from_iter(states.keys().copied().filter(has));
    for _ in 0..times("KEYSTEAD_RESTORES", 3, 30) {
        let revision = random.pick(&revisions);
        let mut restored = destination
            .restored(&[&format!("--revision={revision}")])
            .await;
        let all = restored.call(everything()).await.expect("the keys");
        assert_eq!(all.header.expect("a header").revision, *revision);
        assert_eq!(all.kvs, states[revision]);
    }

    for key in ["a", "b", "c"] {
        write(s.server(), key).await;
    }
    s.call(compact(last + 3)).await.expect("a compaction");
    destination.recording(s.server(), &[]).await.stop().await;
    destination.verify();
    let listed = destination.run("list", &[]);
    let gap = format!("between revision {last} at");
    assert_says(
        &String::from_utf8_lossy(&listed.stdout),
        &format!("gap: {gap}"),
    );
    let refused = destination.restore_file(&[&format!("--revision={}", last + 1)]);
    assert_says(&refused.expect_err("it is in the gap"), &gap);
}

async fn change_users(s: &mut Session, random: &mut Random) {
    let (name, role) = (random.pick(&NAMES), random.pick(&NAMES));
    let (name, role) = ((*name).to_owned(), (*role).to_owned());
    match random.below(8) {
        0..3 => {
            let options = Some(UserAddOptions { no_password: true });
            let user = AuthUserAddRequest {
                name,
                options,
                ..Default::default()
            };
            drop(s.call(user).await);
        }
        3 | 4 => drop(s.call(AuthRoleAddRequest { name }).await),
        5 => drop(s.call(AuthUserGrantRoleRequest { user: name, role }).await),
        6 => drop(s.call(AuthUserDeleteRequest { name }).await),
        _ => drop(s.call(AuthRoleDeleteRequest { role }).await),
    }
}

/// The revision, and the responses about the history, the leases, the users and the roles.
async fn state(s: &mut Session) -> (i64, Vec<String>) {
    let mut leases = s.call(LeaseLeasesRequest {}).await.expect("a list").leases;
    leases.sort_unstable_by_key(|lease| lease.id);
    s.take_transcript();
    let hash = s.call(HashKvRequest { revision: 0 }).await.expect("a hash");
    for lease in leases {
        let (id, keys) = (lease.id, true);
        s.call(LeaseTimeToLiveRequest { id, keys }).await.ok();
    }
    s.call(AuthStatusRequest {}).await.ok();
    s.call(AuthRoleListRequest {}).await.ok();
    for name in s.call(AuthUserListRequest {}).await.expect("a list").users {
        s.call(AuthUserGetRequest { name }).await.ok();
    }
    (hash.hash_revision, s.take_transcript())
}
