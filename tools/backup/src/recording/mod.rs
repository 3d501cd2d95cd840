//! Keeps a backup up to date: `keystead backup run`.
//!
//! ```text
//! start ─► recorder ─► queue ─► uploader      one primary and one chain; when either changes, it starts again
//!          merger                             one chunk in the place of many small ones
//!          snapshots                          the chain's first snapshot, and one at each interval
//!          inspection, retention              what a restore would find, and what it no longer needs
//! metrics                                     updated concurrently
//! ```
//! All of them are futures of the caller's task. Once a chain has begun, only an object of a newer
//! release stops the backup: every other failure is logged and retried.

mod http;
mod inspection;
mod merger;
mod metrics;
mod period;
mod queue;
mod recorder;
mod retention;
#[cfg(test)]
mod simulation;
mod snapshots;
mod start;
mod uploader;

use std::convert::Infallible;
use std::future::pending;
use std::net::SocketAddr;
use std::time::Duration;

use keystead_client::Client;
use keystead_feed::{Primary, RolePoller};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use crate::error::Error;
use crate::keys::Recipients;
use crate::layout::Head;
use crate::storage::Storage;
use crate::time::Time;
use metrics::Metrics;
use period::Period;
use queue::{Queue, UploadState};
use recorder::{FINAL_READ_TIMEOUT, Interruption};
use snapshots::SnapshotFile;
use start::{Origin, Start};

/// The pause before failed work is tried again. The storage and the feed also retry by themselves.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How long a stopped backup tries to store its last changes. Kubernetes kills a pod after 30
/// seconds.
const STOP_TIMEOUT: Duration = Duration::from_secs(25);
/// The times of a chain never go back. If the clock is further behind them, a new chain begins with
/// the right ones.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(10);
/// A source without a change for this long is idle.
const IDLE_AFTER: Duration = Duration::from_secs(30);

/// How a backup is kept.
#[derive(Clone)]
#[non_exhaustive]
pub struct Options {
    /// How far back every state can be restored. Only time during which a backup agent is running
    /// counts. It is stored with the backup. Without it, the stored one applies, or else 7 days.
    pub retention: Option<Duration>,
    /// The time between snapshots. A restore replays at most the changes of this time.
    pub snapshot_interval: Duration,
    /// The least time between two chunks, unless one is full.
    pub write_interval: Duration,
    /// Where `/metrics` and `/readyz` are served.
    pub http: Option<SocketAddr>,
    /// The keys to which the data are encrypted.
    pub recipients: Recipients,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            retention: None,
            snapshot_interval: Duration::from_secs(6 * 3600),
            write_interval: Duration::from_secs(1),
            http: None,
            recipients: Recipients::default(),
        }
    }
}

/// What the parts of a running backup share.
struct Backup {
    storage: Storage,
    options: Options,
    period: Period,
    metrics: Metrics,
    is_stopping: watch::Sender<bool>,
}

/// Backs up the primary among the client's endpoints until `stop` completes, and then stores the
/// last changes. It succeeds only if all that the primary had by then can be restored.
///
/// # Errors
/// [`Error::Listen`]; at the start, a refusal by the cluster or the storage,
/// [`Error::OtherCluster`], [`Error::OtherRecorder`] and [`Error::Encrypted`]; after `stop`,
/// [`Error::Unread`], [`Error::Unfinished`] and [`Error::Vanished`]. Whatever was stored before can be restored.
pub async fn run(
    client: Client,
    storage: Storage,
    options: Options,
    stop: impl Future<Output = ()>,
) -> Result<(), Error> {
    let listener = match options.http {
        Some(address) => {
            let bound = TcpListener::bind(address).await;
            Some(bound.map_err(|error| Error::Listen(address, error))?)
        }
        None => None,
    };
    let backup = Backup::new(storage, options);
    let serving = async {
        match listener {
            Some(listener) => http::serve(listener, &backup).await,
            None => pending::<Infallible>().await,
        }
    };
    let stopping = async {
        stop.await;
        backup.is_stopping.send_replace(true);
        sleep(STOP_TIMEOUT).await;
    };
    tokio::select! {
        ended = backup.record_chains(&client) => ended,
        () = stopping => Err(Error::Unfinished),
        never = serving => match never {},
    }
}

impl Backup {
    fn new(storage: Storage, options: Options) -> Backup {
        Backup {
            storage,
            period: Period::new(options.retention),
            options,
            metrics: Metrics::default(),
            is_stopping: watch::Sender::new(false),
        }
    }

    async fn record_chains(&self, client: &Client) -> Result<(), Error> {
        let mut is_first = true;
        loop {
            let next = Instant::now() + RETRY_PAUSE;
            let overdue = async {
                self.stopped().await;
                sleep(FINAL_READ_TIMEOUT).await;
            };
            let start = tokio::select! {
                start = start::find(self, client, is_first) => start?,
                () = overdue => return Err(Error::unread_in_time()),
                never = inspection::watch_earlier(self) => match never {},
            };
            let stopped = self.record_chain(start).await;
            self.metrics.queued_bytes.set(0);
            if let Some(result) = stopped {
                return result;
            }
            is_first = false;
            sleep_until(next).await;
        }
    }

    /// Returns when the feed has ended and all that it gave is stored, or when the chain is given
    /// up. `None` if the agent must continue with another chain or primary, even if it is stopping.
    async fn record_chain(&self, start: Start) -> Option<Result<(), Error>> {
        let (place, source) = (start.place, &start.primary.source);
        let queue = Queue::new(place.dir, place.label, place.head, start.run_time);
        let first = match place.origin {
            Origin::New(file) => Some(file),
            Origin::Continued(batch, last_head) => {
                last_head.into_iter().for_each(|it| queue.set_last_head(it));
                queue.set_has_snapshot();
                queue.push(batch);
                None
            }
        };
        let mut read = None;
        let recording = async {
            let until = self.interruption(&queue, &start.poller, &start.primary);
            read = recorder::record(self, &queue, source, place.feed, place.opened, until).await;
            queue.close();
        };
        let take_snapshot = async || Ok(SnapshotFile::take(source).await?.0);
        let storing = self.store_chain(&queue, recording, first, take_snapshot);
        let is_stored = storing.await;
        let (head, is_outdated) = queue.read(|state| (state.stored.head, state.is_outdated));
        match read? {
            Ok(()) if !is_stored || is_outdated => None,
            Ok(()) => Some(inspection::require_restorable(&self.storage, queue.dir, head).await),
            Err(error) => Some(Err(error)),
        }
    }

    /// Does all work on the storage, while `recording` fills the queue and finally closes it.
    /// Returns false if the chain was given up before that.
    async fn store_chain(
        &self,
        queue: &Queue,
        recording: impl Future<Output = ()>,
        first: Option<SnapshotFile>,
        take_snapshot: impl AsyncFn() -> Result<SnapshotFile, Error>,
    ) -> bool {
        if let Err(error) = period::refresh(self).await {
            self.report("read the retention period", &error);
        }
        let (collector, merging) = merger::start(self, queue);
        let uploading = uploader::upload(self, queue, collector);
        let storing = async { tokio::join!(recording, uploading, merging) };
        tokio::select! {
            _ = storing => true,
            () = inspection::watch(self, queue) => false,
            never = snapshots::keep(self, queue, first, take_snapshot) => match never {},
            never = retention::apply(self, queue) => match never {},
        }
    }

    /// Waits for a shutdown, a backward clock jump or a change of the primary.
    async fn interruption(
        &self,
        queue: &Queue,
        poller: &RolePoller,
        primary: &Primary,
    ) -> Interruption {
        let is_ahead = |state: &UploadState| is_ahead_of_clock(&state.received().head);
        let moved = async {
            tokio::select! {
                () = poller.moved(primary, queue.label.timeline.as_ref()) => {}
                () = queue.wait_until(|state| state.is_outdated) => {}
            }
        };
        tokio::select! {
            () = self.stopped() => return Interruption::Stop,
            () = queue.wait_until(is_ahead) => tracing::warn!("the system clock moved backwards, so a new chain begins"),
            () = moved => {
                tracing::info!("the endpoints or their roles have changed");
                queue.set_outdated();
            }
        }
        Interruption::Switch
    }

    /// Whether periodic work slows down: the source is idle, and a bucket charges for each request.
    fn saves_requests(&self, state: &UploadState) -> bool {
        !self.storage.is_directory() && !state.is_closed && state.last_chunk.elapsed() >= IDLE_AFTER
    }

    async fn stopped(&self) {
        let mut is_stopping = self.is_stopping.subscribe();
        drop(is_stopping.wait_for(|is_stopping| *is_stopping).await);
    }

    fn report(&self, work: &str, error: &Error) {
        tracing::warn!(%error, "cannot {work}");
        self.metrics.failed(error);
    }

    /// Reports a failure, and pauses.
    async fn failed(&self, work: &str, error: &Error) {
        self.report(work, error);
        sleep(RETRY_PAUSE).await;
    }

    /// Repeats a write until it succeeds, and counts its bytes.
    async fn write<F>(&self, work: &str, write: impl Fn() -> F)
    where
        F: Future<Output = Result<u64, Error>>,
    {
        loop {
            match write().await {
                Ok(bytes) => return self.metrics.written_bytes.add(bytes),
                Err(error) => self.failed(work, &error).await,
            }
        }
    }
}

fn is_ahead_of_clock(head: &Head) -> bool {
    head.time().since(Time::now()) > CLOCK_TOLERANCE
}
