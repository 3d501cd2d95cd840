//! A consumer that applies a feed to a store of its own, from an empty source on.

use std::time::Duration;

use bytes::Bytes;
use keystead_client::{Client, ConnectOptions, Credentials};
use keystead_feed::{Feed, FeedError, GapReason, Source, end};
use keystead_mvcc::{Options, Read, Store};
use keystead_proto::internal::{Cursor, Record};
use keystead_proto::replication::Batch;
use keystead_state::{Limits, Reader, Requests, State};
use keystead_tests::{Server, eventually};
use tempfile::TempDir;
use tokio::time::timeout;

/// How long a feed may take to reach any result.
const LIMIT: Duration = Duration::from_secs(120);

pub(super) struct Consumer {
    pub(super) source: Source,
    pub(super) feed: Feed,
    pub(super) cursor: Cursor,
    pub(super) reader: Reader,
    /// All records that were applied.
    pub(super) records: Vec<Record>,
    state: State,
    _dir: TempDir,
}

impl Consumer {
    /// Begins with a snapshot of a source that has no data yet.
    pub(super) async fn of(client: Client) -> Self {
        let (source, dir) = (
            Source::new(client),
            tempfile::tempdir().expect("a directory"),
        );
        let file = dir.path().join("snapshot");
        let taken = eventually("a snapshot", async || source.snapshot(&file).await.ok());
        let (snapshot, feed) = taken.await;
        assert_eq!(snapshot.revision, 1);
        let opened = Store::open(&dir.path().join("store"), &Options::default()).expect("a store");
        let (state, reader) =
            State::open(opened.store, opened.writer, Limits::default()).expect("a state");
        Self {
            source,
            feed,
            cursor: snapshot.cursor,
            reader,
            records: Vec::new(),
            state,
            _dir: dir,
        }
    }

    /// Continues with a new feed, as after a restart.
    pub(super) async fn restart(&mut self) {
        self.feed = self.source.follow(self.cursor).await;
    }

    pub(super) fn revision(&self) -> i64 {
        self.reader.store().current()
    }

    /// Applies the next batch, and returns whether it ends where the source is.
    pub(super) async fn step(&mut self) -> Result<bool, FeedError> {
        let batch = self.feed.next().await?;
        assert_eq!(batch.after, Some(self.cursor));
        self.cursor = end(&batch);
        self.apply(&batch);
        let is_complete = self.cursor.position == batch.source_position;
        if is_complete {
            assert_eq!(self.revision(), batch.source_revision);
        }
        Ok(is_complete)
    }

    fn apply(&mut self, batch: &Batch) {
        for change in &batch.changes {
            let requests = Requests::read(&change.records).expect("known records");
            self.records.extend_from_slice(&change.records);
            let applied = self.state.apply(change.position, Bytes::new(), requests);
            let outcomes = applied.expect("applied").outcomes;
            if self.cursor.by_revision {
                assert!(outcomes.iter().all(Result::is_ok), "{outcomes:?}");
            }
        }
    }

    /// Applies batches until one is complete and `done` holds, or until an error that does not pass
    /// by itself.
    pub(super) async fn until(&mut self, done: impl Fn(&Self) -> bool) -> Result<(), FeedError> {
        let following = async {
            loop {
                match self.step().await {
                    Ok(true) if done(self) => return Ok(()),
                    Ok(_) => {}
                    Err(error @ FeedError::Unreachable(_)) => println!("{error}"),
                    Err(error) => return Err(error),
                }
            }
        };
        timeout(LIMIT, following).await.expect("a result in time")
    }

    pub(super) async fn reach(&mut self, revision: i64) {
        let reached = self.until(|it| it.revision() >= revision).await;
        reached.expect("the feed continues");
    }

    pub(super) async fn failure(&mut self) -> FeedError {
        self.until(|_| false).await.expect_err("it never ends")
    }

    pub(super) async fn needs_snapshot(&mut self) -> GapReason {
        match self.failure().await {
            FeedError::NeedsSnapshot(why) => why,
            other => panic!("{other}"),
        }
    }

    /// Catches up with a source that has stopped at `revision`, and compares history and leases.
    pub(super) async fn assert_equal(&mut self, revision: i64) {
        self.feed.refresh();
        self.reach(revision).await;
        let client = self.source.client();
        let theirs = eventually("a hash", async || client.hash(revision).await.ok()).await;
        let ours = self.reader.store().hash_kv(revision).expect("a hash");
        // A compaction at revision 1 removes nothing, and etcd's API does not show it.
        assert_eq!(
            (ours.hash, ours.compact_revision.max(1)),
            (theirs.hash, theirs.compact_revision.max(1))
        );
        let mut ids = eventually("the leases", async || client.leases().await.ok()).await;
        ids.sort_unstable();
        let mut leases = Vec::new();
        for id in ids {
            let lease = eventually("a lease", async || client.time_to_live(id).await.ok()).await;
            leases.push((id, lease.granted.as_secs() as i64));
        }
        assert_eq!(self.leases(), leases);
    }

    /// The ids and TTLs of the leases.
    pub(super) fn leases(&self) -> Vec<(i64, i64)> {
        let leases = self.reader.leases().into_iter();
        leases.map(|(id, lease)| (id, lease.ttl_secs)).collect()
    }
}

/// A client of these servers. While authentication is on, it logs in as `user`, whose password is
/// `pw`.
pub(super) fn client<'a>(servers: impl IntoIterator<Item = &'a Server>, user: &str) -> Client {
    let endpoints = servers.into_iter().map(|it| it.address().to_string());
    let mut options = ConnectOptions::new(endpoints);
    options.credentials = Some(Credentials::new(user, "pw"));
    options.call.deadline = Duration::from_secs(30);
    // A member retains its log only while the stream lasts, which a slow machine must not end.
    options.keepalive_timeout = LIMIT;
    Client::lazy(options).expect("valid endpoints")
}

/// Writes a key at least once, and returns the revision.
pub(super) async fn write(client: &Client, key: &str, value: impl Into<Bytes>) -> i64 {
    let (key, value) = (Bytes::from(key.to_owned()), value.into());
    let put = async || client.put(key.clone(), value.clone()).await.ok();
    eventually("a write", put).await.header.revision
}
