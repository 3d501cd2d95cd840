//! Backups in which every object is intact, and which a verification must refuse anyway.

use std::future::ready;
use std::time::Duration;

use keystead_proto::etcdserverpb::{AuthRoleAddRequest, LeaseGrantRequest, PutRequest};
use keystead_proto::internal::{Record, RecordKind};
use prost::Message;
use tokio::time::sleep;

use super::MINUTE;
use super::source::KEY;
use super::world::World;
use crate::error::Problem;
use crate::layout::ChainId;
use crate::recording::Options;

fn record(kind: RecordKind, payload: &impl Message) -> Record {
    Record {
        kind: kind.into(),
        payload: payload.encode_to_vec().into(),
        ..Record::default()
    }
}

#[tokio::test(start_paused = true)]
async fn changes_that_do_not_lead_to_the_next_snapshot_are_reported() {
    let put = |value: &'static str| {
        let put = PutRequest {
            key: KEY.into(),
            value: value.into(),
            ..PutRequest::default()
        };
        record(RecordKind::Put, &put)
    };
    let lease = LeaseGrantRequest { id: 7, ttl: 60 };
    let role = AuthRoleAddRequest {
        name: "role".into(),
    };
    let tables = Some("its leases, users, roles or alarms differ");
    for (records, expected) in [
        (vec![put("2")], None),
        (vec![put("other")], Some("replaying the changes produces")),
        (
            vec![put("2"), record(RecordKind::LeaseGrant, &lease)],
            tables,
        ),
        (vec![put("2"), record(RecordKind::RoleAdd, &role)], tables),
    ] {
        let mut world = World::new();
        world.source.misreported = Some((2, records));
        let options = Options {
            snapshot_interval: MINUTE,
            ..Options::default()
        };
        let work = async {
            world.source.write(2).await;
            sleep(3 * MINUTE).await;
        };
        assert!(!world.record(options, work).await);
        match (&world.problems().await[..], expected) {
            ([], None) => {}
            ([Problem::Diverged { reason, .. }], Some(cause)) if reason.contains(cause) => {}
            (other, _) => panic!("{expected:?}: {other:?}"),
        }
    }
}

/// A backup with the chains 3, 4 and 5, of the generations 2, 3 and 4.
async fn three_chains() -> World {
    let mut world = World::new();
    for chain in 3..=5 {
        world.dir.chain = ChainId(chain);
        let work = async {
            world.source.write(2).await;
            sleep(MINUTE).await;
        };
        assert!(!world.record(Options::default(), work).await);
    }
    world.assert_intact().await;
    world
}

async fn remove(world: &World, chain: u32, parts: &[&str]) {
    let objects = world.bucket.objects().await;
    let names = objects.iter().map(|it| it.location.to_string());
    let is_meant = |name: &String| {
        let mut dirs = parts.iter().map(|it| format!("/{}/{it}", ChainId(chain)));
        dirs.any(|it| name.contains(&it))
    };
    let deleted = world.storage.delete(names.filter(is_meant).collect());
    deleted.await.expect("deleted");
}

#[tokio::test(start_paused = true)]
async fn a_chain_of_which_only_the_changes_were_copied_is_reported() {
    for chain in 3..=5 {
        let world = three_chains().await;
        remove(&world, chain, &["heads", "snapshots"]).await;
        let problems = world.problems().await;
        let is_reported = matches!(
            (&problems[..], chain),
            ([Problem::IncompleteChain { .. }], 3 | 5) | ([Problem::MissingChain { .. }], 4)
        );
        assert!(is_reported, "{chain}: {problems:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_chain_may_be_missing_only_if_it_has_expired() {
    let world = three_chains().await;
    remove(&world, 4, &[""]).await;
    let problems = world.problems().await;
    assert!(matches!(&problems[..], [Problem::MissingChain { .. }]));

    // The retention has begun to remove the first chain too.
    world.bucket.state().locked = Some(format!("/{}/changes", ChainId(3)));
    let options = Options {
        retention: Some(Duration::from_secs(30)),
        ..Options::default()
    };
    world.record(options, ready(())).await;
    world.assert_intact().await;
}
