//! Reads the change feed into the queue, until the caller stops it or the source cannot continue
//! the chain.

use std::mem;
use std::time::Duration;

use keystead_feed::{Feed, FeedError, GapReason, Source};
use keystead_proto::replication::Batch;
use tokio::time::{Instant, timeout};

use super::Backup;
use super::queue::{Queue, UploadState, checked};
use crate::error::Error;

/// How long a stopping agent reads the source's last changes.
pub(super) const FINAL_READ_TIMEOUT: Duration = Duration::from_secs(10);
/// The same before the agent switches to another primary or chain. It is short, because a former
/// primary may be down.
const FINAL_READ_TIMEOUT_ON_SWITCH: Duration = Duration::from_secs(2);
/// A feed that was not read for this long is reopened. Its buffered batches would make the backup's
/// lag look too small.
const STALE_AFTER: Duration = Duration::from_secs(2);
/// Enough to pass two members that are down, without delaying the stop for long if all are.
const CATCH_UP_RETRIES: usize = 2;

/// Why the recording of a chain is interrupted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Interruption {
    /// The agent stops.
    Stop,
    /// The agent switches to another primary or chain.
    Switch,
}

/// Reads until the interruption, and then reads the source's last changes. Only after a stop, it
/// returns whether the queue has them all.
pub(super) async fn record(
    backup: &Backup,
    queue: &Queue,
    source: &Source,
    feed: Feed,
    opened: Instant,
    until: impl Future<Output = Interruption>,
) -> Option<Result<(), Error>> {
    let mut recorder = Recorder {
        backup,
        queue,
        source,
        feed,
    };
    let interruption = tokio::select! {
        () = recorder.follow(opened) => return None,
        interruption = until => interruption,
    };
    let limit = match interruption {
        Interruption::Stop => FINAL_READ_TIMEOUT,
        Interruption::Switch => FINAL_READ_TIMEOUT_ON_SWITCH,
    };
    let read = match timeout(limit, recorder.catch_up()).await {
        Ok(read) => read.map_err(|error| Error::Unread(error.to_string())),
        Err(_) => Err(Error::unread_in_time()),
    };
    match (interruption, read) {
        (Interruption::Stop, read) => return Some(read),
        (Interruption::Switch, Ok(())) => {}
        (Interruption::Switch, Err(error)) => tracing::warn!(%error, "the chain ends"),
    }
    None
}

struct Recorder<'a> {
    backup: &'a Backup,
    queue: &'a Queue,
    source: &'a Source,
    feed: Feed,
}

impl Recorder<'_> {
    async fn follow(&mut self, opened: Instant) {
        // A feed of etcd's history polls the source only while it is read, so a slow start does not
        // make it stale.
        let is_history = self
            .queue
            .read(UploadState::received)
            .head
            .cursor
            .by_revision;
        let mut unread_since = if is_history { Instant::now() } else { opened };
        loop {
            self.queue.wait_until(UploadState::has_room).await;
            let read = match unread_since.elapsed() > STALE_AFTER {
                true => self.reopen().await,
                false => self.next().await,
            };
            unread_since = Instant::now();
            match read {
                Ok(batch) => self.queue.push(batch),
                Err(why @ FeedError::NeedsSnapshot(_)) => {
                    return tracing::warn!(chain = %self.queue.dir.chain, %why, "the change feed has stopped");
                }
                // The feed pauses by itself.
                Err(error) => self.backup.report("read changes", &error.into()),
            }
        }
    }

    /// Reads everything that the source had when this was called.
    async fn catch_up(&mut self) -> Result<(), FeedError> {
        let mut read = self.reopen().await;
        let (mut goal, mut failures) = (None, 0);
        loop {
            match read {
                Ok(batch) => {
                    let goal = *goal.get_or_insert(batch.source_position);
                    let is_last = keystead_feed::end(&batch).position >= goal;
                    self.queue.push(batch);
                    if is_last {
                        return Ok(());
                    }
                }
                Err(FeedError::Unreachable(_)) if failures < CATCH_UP_RETRIES => failures += 1,
                Err(error) => return Err(error),
            }
            self.queue.wait_until(UploadState::has_room).await;
            read = self.next().await;
        }
    }

    /// Replaces the feed, and returns the new one's first batch. The old one keeps the source's log
    /// until then.
    async fn reopen(&mut self) -> Result<Batch, FeedError> {
        let cursor = self.queue.read(UploadState::received).head.cursor;
        let mut feed = self.source.follow(cursor).await;
        feed.refresh();
        let _old = mem::replace(&mut self.feed, feed);
        self.next().await
    }

    async fn next(&mut self) -> Result<Batch, FeedError> {
        let batch = self.feed.next().await?;
        if batch.timeline != self.queue.label.timeline {
            return Err(GapReason::Log("the source has a new timeline".to_owned()).into());
        }
        checked(&self.queue.read(UploadState::received).head, batch)
    }
}
