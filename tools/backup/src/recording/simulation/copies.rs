//! Copies of a backup that are made while its agent merges and removes objects.

use std::time::Duration;

use tokio::time::sleep;

use super::MINUTE;
use super::world::World;
use crate::layout::{ChainId, GRACE};
use crate::listing::list;
use crate::recording::Options;
use crate::restoring::Target;

/// Lists the objects whose names contain `part`, and copies those that are left after `delay`.
async fn copy(from: &World, to: &World, part: &str, delay: Duration) {
    let listed = from.bucket.objects().await;
    sleep(delay).await;
    let names = listed.iter().map(|it| it.location.as_ref());
    for name in names.filter(|it| it.contains(part)) {
        if let Ok(bytes) = from.storage.get(name).await {
            to.storage.put(name, bytes).await.expect("stored");
        }
    }
}

/// Runs an agent during `work`, with enough writes for a merge in every grace period.
async fn under_load(world: &World, options: Options, work: impl Future<Output = ()>) {
    let writing = async {
        loop {
            world.source.write(1).await;
            sleep(GRACE / 20).await;
        }
    };
    let both = async {
        tokio::select! {
            () = work => {}
            () = writing => {}
        }
    };
    assert!(!world.record(options, both).await);
}

#[tokio::test(start_paused = true)]
async fn a_copy_within_the_grace_period_has_all_that_existed_when_it_began() {
    let world = World::new();
    let options = Options {
        retention: Some(4 * GRACE),
        snapshot_interval: GRACE,
        ..Options::default()
    };
    let work = async {
        sleep(MINUTE).await;
        for _ in 0..10 {
            let copied = World::new();
            let before = list(&world.storage).await.expect("a listing").spans;
            copy(&world, &copied, "", GRACE - MINUTE).await;

            let listing = list(&copied.storage).await.expect("a listing");
            assert_eq!((&listing.spans, listing.problems), (&before, vec![]));
            copied
                .assert_restores(Target::Newest, before[0].last.revision)
                .await;
        }
    };
    under_load(&world, options, work).await;
}

#[tokio::test(start_paused = true)]
async fn heads_may_be_newer_than_the_chunks_by_the_grace_period() {
    for (delay, is_accepted) in [(GRACE - MINUTE, true), (GRACE + 2 * MINUTE, false)] {
        let (world, mut copied) = (World::new(), World::new());
        let work = async {
            sleep(5 * MINUTE).await;
            copy(&world, &copied, "", Duration::ZERO).await;
            let before = list(&copied.storage).await.expect("a listing").spans;
            sleep(delay).await;
            copy(&world, &copied, "/heads/", Duration::ZERO).await;

            let listing = list(&copied.storage).await.expect("a listing");
            assert_eq!(listing.problems.is_empty(), is_accepted);
            assert_eq!(listing.uncopied.is_empty(), !is_accepted);
            if is_accepted {
                copied
                    .assert_restores(Target::Newest, before[0].last.revision)
                    .await;
            }
        };
        under_load(&world, Options::default(), work).await;

        // The verdict outlasts the retention of an agent that continues in the copy.
        copied.dir.chain = ChainId(2);
        copied.outlast_grace().await;
        let listing = list(&copied.storage).await.expect("a listing");
        assert_eq!(listing.problems.is_empty(), is_accepted);
    }
}
