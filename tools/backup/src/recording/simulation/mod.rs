//! Backup agents in virtual time, between a scripted source and a bucket in memory.

mod bucket;
mod copies;
mod source;
mod verdicts;
mod world;

use std::fs;
use std::time::Duration;

use age::secrecy::ExposeSecret;
use keystead_harness::{is_long, seed};
use tokio::time::sleep;

use super::Options;
use super::merger::{FEWEST_CHUNKS, MOST_CHUNKS};
use super::start::has_running_agent;
use crate::keys::{Identities, Recipients};
use crate::layout::{Chain, GRACE};
use crate::listing::list;
use crate::restoring::Target;
use world::{DIR, World};

const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(24 * 3600);

#[tokio::test(start_paused = true)]
async fn objects_and_requests_stay_bounded_for_two_retention_periods() {
    // Each day gives a full group of chunks, and one that is merged for its age.
    const WRITES: usize = MOST_CHUNKS + 44;
    fastrand::seed(seed());
    // The long run has the default retention.
    let days = if is_long() { 7 } else { 2 };
    let options = Options {
        retention: Some(DAY * days as u32),
        ..Options::default()
    };

    let world = World::new();
    let requests = || std::mem::take(&mut world.bucket.state().requests);
    let work = async {
        for day in 1..=2 * days {
            requests();
            world.source.write(WRITES).await;
            let busy = requests() * 30 * DAY.as_secs() / WRITES as u64;
            sleep(DAY - Duration::from_secs(WRITES as u64)).await;
            let (idle, objects) = (requests() * 30, world.bucket.objects().await.len());
            println!("day {day}: {objects} objects; requests per month: {busy} busy, {idle} idle");
            assert!(busy < 5_200_000 && idle < 160_000);
            // Two chunks and four snapshots of two objects a day, the first snapshot and the head.
            // The heads of each minute, and one expired snapshot, stay for up to two grace periods.
            let superseded = 2 * GRACE.as_secs() as usize / 60 + 3;
            assert!(objects <= 10 * day.min(days + 1) + 3 + superseded);

            let newest = world.source.revision();
            let oldest = newest - (WRITES * day.min(days)) as i64 + 1;
            let revision = if day % days == 0 {
                oldest
            } else {
                fastrand::i64(oldest..=newest)
            };
            world
                .assert_restores(Target::Revision(revision), revision)
                .await;
        }
    };
    assert!(!world.record(options, work).await);
    world.assert_intact().await;
}

#[tokio::test(start_paused = true)]
async fn the_retention_that_was_chosen_last_applies_to_all_agents() {
    let world = World::new();
    let options = |days: Option<u32>| Options {
        retention: days.map(|it| it * DAY),
        snapshot_interval: DAY,
        ..Options::default()
    };
    let oldest = async || {
        list(&world.storage).await.expect("a listing").spans[0]
            .first
            .revision
    };
    assert!(!world.record(options(Some(2)), world.source.write(1)).await);

    let restarted = async {
        // This agent has read the period before a second one extends it.
        assert!(!world.record(options(Some(30)), world.source.write(1)).await);
        sleep(10 * DAY).await;
    };
    assert!(!world.record(options(None), restarted).await);
    assert_eq!(oldest().await, 1);

    assert!(!world.record(options(Some(2)), sleep(GRACE)).await);
    assert_eq!(oldest().await, world.source.revision());
}

#[tokio::test(start_paused = true)]
async fn a_merge_keeps_the_time_of_each_change_and_needs_no_private_key() {
    let (mut world, key) = (World::new(), age::pq::Identity::generate());
    let file = world.scratch.path().join("key");
    fs::write(&file, key.to_string().expose_secret()).expect("written");
    world.identities = Identities::read(&[file]).expect("a key");
    let recipient = key.to_public().to_string().parse().expect("a key");
    let options = Options {
        recipients: Recipients::new(vec![recipient]).expect("a key"),
        ..Options::default()
    };

    let mut originals = Vec::new();
    let work = async {
        world.source.write(FEWEST_CHUNKS).await;
        originals = Chain::list(&world.storage, DIR)
            .await
            .expect("a chain")
            .chunks;
    };
    assert!(!world.record(options, work).await);

    world.outlast_grace().await;
    let merged = world.bucket.chunks().await;
    assert_eq!(merged.len(), 1);
    let (name, no_keys) = (merged[0].location.as_ref(), Identities::default());
    let read = crate::layout::read(&world.storage, &no_keys, name).await;
    assert!(matches!(read, Err(crate::Error::NoIdentity(_))));

    world.assert_intact().await;
    let time = originals[FEWEST_CHUNKS / 2].end.time;
    let last = originals
        .iter()
        .rfind(|it| it.end.time <= time)
        .expect("a chunk");
    world
        .assert_restores(Target::Time(time), last.end.revision)
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_merge_may_be_interrupted_at_each_step() {
    // A write, a read after it and after the grace period, and the deletions.
    for steps in 0..=3 + FEWEST_CHUNKS {
        let world = World::new();
        let work = async {
            world.source.write(FEWEST_CHUNKS).await;
            world.bucket.state().steps_left = Some(steps);
        };
        world.record(Options::default(), work).await;
        world.outlast_grace().await;
        world.bucket.state().steps_left = None;
        let left = FEWEST_CHUNKS + steps.min(1) - steps.saturating_sub(3);
        assert_eq!(world.bucket.chunks().await.len(), left);

        assert!(
            !world
                .record(Options::default(), world.source.write(1))
                .await
        );
        world.assert_intact().await;
    }
}

#[tokio::test(start_paused = true)]
async fn chunks_stay_if_their_replacement_is_damaged() {
    let world = World::new();
    let work = async {
        world.source.write(FEWEST_CHUNKS).await;
        world.bucket.state().damages_chunks = true;
    };
    assert!(world.record(Options::default(), work).await);
    assert_eq!(world.bucket.chunks().await.len(), FEWEST_CHUNKS);
    world.assert_intact().await;
}

#[tokio::test(start_paused = true)]
async fn locked_chunks_cause_no_error_and_expire() {
    let world = World::new();
    let options = Options {
        retention: Some(10 * MINUTE),
        snapshot_interval: 5 * MINUTE,
        ..Options::default()
    };
    let work = async {
        world.bucket.state().locked = Some(String::new());
        world.source.write(FEWEST_CHUNKS).await;
        sleep(5 * MINUTE).await;
        assert_eq!(world.bucket.chunks().await.len(), FEWEST_CHUNKS + 1);
        world.assert_intact().await;

        world.bucket.state().locked = None;
        sleep(20 * MINUTE).await;
    };
    assert!(!world.record(options, work).await);
    assert_eq!(world.bucket.chunks().await, []);
}

#[tokio::test(start_paused = true)]
async fn locked_objects_keep_no_others() {
    for locks_heads in [true, false] {
        let world = World::new();
        for _ in 0..2 {
            let writing = world.source.write(FEWEST_CHUNKS);
            assert!(!world.record(Options::default(), writing).await);
        }
        let (locked, left) = match locks_heads {
            true => ("/heads/".to_owned(), 2),
            false => (world.bucket.chunks().await[0].location.to_string(), 3),
        };
        world.bucket.state().locked = Some(locked);
        world.outlast_grace().await;
        assert_eq!(world.bucket.chunks().await.len(), left);
        world.assert_intact().await;
    }
}

#[tokio::test(start_paused = true)]
async fn two_agents_merge_across_snapshots() {
    let world = World::new();
    let options = |secs| Options {
        write_interval: Duration::from_secs(secs),
        snapshot_interval: 2 * MINUTE,
        ..Options::default()
    };
    let second = async {
        world.source.write(20).await;
        assert!(
            !world
                .record(options(3), world.source.write(MOST_CHUNKS))
                .await
        );
    };
    assert!(!world.record(options(1), second).await);
    world.outlast_grace().await;
    // There are three merges. If both agents have read the last change in the same millisecond, the
    // second agent's chunk also supersedes the first one's last, which it contains.
    let chunks = Chain::list(&world.storage, DIR)
        .await
        .expect("a chain")
        .chunks;
    let ends = Vec::from_iter(chunks.iter().map(|it| it.end.revision));
    let (full, last) = (1 + MOST_CHUNKS as i64, world.source.revision());
    assert!(
        ends == [full, last, last] || ends == [full, last],
        "{ends:?}"
    );
    world.assert_intact().await;
    for revision in (2..world.source.revision()).step_by(45) {
        world
            .assert_restores(Target::Revision(revision), revision)
            .await;
    }
}

#[tokio::test(start_paused = true)]
async fn readers_continue_with_a_chunk_that_was_merged_after_their_listing() {
    let (world, mut before) = (World::new(), Vec::new());
    let work = async {
        world.source.write(FEWEST_CHUNKS).await;
        before = world.bucket.chunks().await;
    };
    world.record(Options::default(), work).await;
    world.outlast_grace().await;

    world.bucket.state().listings = [before.clone()].into();
    world.assert_restores(Target::Revision(9), 9).await;
    world.bucket.state().listings = [before].into();
    world.assert_intact().await;
}

#[tokio::test(start_paused = true)]
async fn a_chunk_is_missing_only_if_no_listing_shows_it() {
    let world = World::new();
    world
        .record(Options::default(), world.source.write(10))
        .await;
    let all = world.bucket.chunks().await;
    let without = |index: usize| [&all[..index], &all[index + 1..]].concat();
    for (overlooked, problems) in [
        ([1, 2, 3, 4, 5, 6], 0),
        ([1, 1, 2, 1, 1, 2], 0),
        ([1; 6], 1),
    ] {
        world.bucket.state().listings = overlooked.map(without).into();
        let listing = list(&world.storage).await.expect("a listing");
        assert_eq!(listing.problems.len(), problems, "{overlooked:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_agent_is_seen_to_run_and_stores_the_next_change_at_once() {
    let world = World::new();
    let runs = async || {
        has_running_agent(&world.storage, DIR)
            .await
            .expect("a head")
    };
    let work = async {
        sleep(10 * MINUTE).await;
        assert!(runs().await);

        world.source.write(1).await;
        world.assert_restores(Target::Newest, 2).await;
        sleep(Duration::from_secs(4)).await;
        let chain = Chain::outline(&world.storage, DIR).await.expect("a chain");
        assert_eq!(chain.head.map(|it| it.mark.revision), Ok(2));
        sleep(10 * MINUTE).await;
    };
    world.record(Options::default(), work).await;
    assert_eq!(tokio::time::timeout(MINUTE / 6, runs()).await, Ok(false));
}
