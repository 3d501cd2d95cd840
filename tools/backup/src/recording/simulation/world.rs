//! A source, a bucket, and the agents and readers between them.

use std::time::Duration;

use tempfile::TempDir;
use tokio::time::sleep;

use super::bucket::Bucket;
use super::source::{KEY, Source};
use crate::error::Problem;
use crate::keys::Identities;
use crate::layout::{Chain, ChainDir, ChainId, GRACE, Label};
use crate::recording::inspection::begun_chains;
use crate::recording::queue::Queue;
use crate::recording::{Backup, Options};
use crate::restoring::{Archive, Target, verify};
use crate::storage::Storage;

pub(super) const DIR: ChainDir = ChainDir {
    cluster: 1,
    chain: ChainId(1),
};

pub(super) struct World {
    /// The chain that agents record.
    pub dir: ChainDir,
    pub source: Source,
    pub bucket: Bucket,
    pub storage: Storage,
    pub identities: Identities,
    pub scratch: TempDir,
}

impl World {
    pub(super) fn new() -> World {
        let bucket = Bucket::default();
        World {
            dir: DIR,
            source: Source::new(),
            storage: Storage::of_bucket(bucket.clone()),
            bucket,
            identities: Identities::default(),
            scratch: tempfile::tempdir().expect("a directory"),
        }
    }

    /// Runs an agent during `work`, and then stops it. Returns whether it has counted an error.
    pub(super) async fn record(&self, options: Options, work: impl Future<Output = ()>) -> bool {
        let outline = async |dir| Chain::outline(&self.storage, dir).await.expect("a listing");
        let (chain, all) = (outline(self.dir).await, begun_chains(&self.storage).await);
        let times = all
            .expect("a listing")
            .into_iter()
            .map(|it| it.last_run_time());
        let run_time = times.max().unwrap_or_default();
        let (head, first) = match chain.head {
            Ok(head) => (head, None),
            Err(_) => {
                let file = self.source.snapshot().await.expect("a snapshot");
                (file.head(), Some(file))
            }
        };
        // An agent gives a chain that it begins the next generation.
        let label = Label {
            generation: (self.dir.chain.0 - DIR.chain.0).into(),
            ..Label::default()
        };
        let queue = Queue::new(self.dir, label, head, run_time);
        if first.is_none() {
            queue.set_has_snapshot();
        }

        let after_start = async {
            sleep(Duration::from_millis(500)).await;
            work.await;
        };
        let recording = async {
            tokio::select! {
                () = self.source.feed(&queue) => {}
                () = after_start => queue.close(),
            }
        };
        let backup = Backup::new(self.storage.clone(), options);
        let take_snapshot = async || self.source.snapshot().await;
        Box::pin(backup.store_chain(&queue, recording, first, take_snapshot)).await;
        assert!(queue.read(|it| it.is_closed), "the agent gave up its chain");
        !backup.metrics.text().contains("{side=\"storage\"} 0\n")
    }

    /// Runs an agent until it has removed what is superseded now.
    pub(super) async fn outlast_grace(&self) {
        assert!(!self.record(Options::default(), sleep(GRACE * 3 / 2)).await);
    }

    pub(super) async fn assert_restores(&self, target: Target, revision: i64) {
        let archive = Archive {
            storage: self.storage.clone(),
            chain: None,
            identities: self.identities.clone(),
            scratch: self.scratch.path().into(),
        };
        let state = archive.state(target).await.expect("a state");
        let key = state.keys(KEY, b"", 1).expect("the key").remove(0);
        assert_eq!((state.revision(), key.version), (revision, revision - 1));
        assert_eq!(key.value, revision.to_string());
    }

    /// What a verification finds.
    pub(super) async fn problems(&self) -> Vec<Problem> {
        let (identities, scratch) = (self.identities.clone(), self.scratch.path().into());
        let verified = verify(&self.storage, identities, scratch).await;
        verified.expect("a result").listing.problems
    }

    /// Verifies the backup, and restores the source's state.
    pub(super) async fn assert_intact(&self) {
        let (identities, scratch) = (self.identities.clone(), self.scratch.path().into());
        let verified = verify(&self.storage, identities, scratch).await;
        let verified = verified.expect("a result");
        assert_eq!(verified.listing.problems, []);
        verified.checklist.verdict().expect("all is confirmed");
        self.assert_restores(Target::Newest, self.source.revision())
            .await;
    }
}
