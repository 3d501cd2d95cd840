//! Keeps a backup up to date: `keystead backup run`.
//!
//! ```text
//! start ─► recorder ─► queue ─► uploader      one chain; when the feed breaks it, the next one begins
//!          snapshots                          its first snapshot, and one at each interval
//! retention, metrics                          beside them
//! ```
//! All of them are futures of the caller's task. Once a chain has begun, only a wrong cluster ends the backup:
//! every other failure is logged and tried again.

mod http;
mod metrics;
mod queue;
mod recorder;
mod retention;
mod snapshots;
mod start;
mod uploader;

use std::convert::Infallible;
use std::future::pending;
use std::net::SocketAddr;
use std::time::Duration;

use keystead_client::Client;
use keystead_feed::Source;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::error::Error;
use crate::storage::Storage;
use metrics::Metrics;
use queue::Queue;
use start::Start;

/// The pause before failed work is tried again. The storage and the feed also retry by themselves.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How long a stopped backup tries to store its last changes. Kubernetes kills a pod after 30 seconds.
const STOP_TIMEOUT: Duration = Duration::from_secs(25);

/// How a backup is kept.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Options {
    /// How far back every state can be restored.
    pub retention: Duration,
    /// The time between snapshots. A restore replays at most the changes of this time.
    pub snapshot_interval: Duration,
    /// The least time between two pieces, unless one is full.
    pub write_interval: Duration,
    /// Where `/metrics` is served.
    pub http: Option<SocketAddr>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            retention: Duration::from_secs(7 * 24 * 3600),
            snapshot_interval: Duration::from_secs(6 * 3600),
            write_interval: Duration::from_secs(1),
            http: None,
        }
    }
}

/// What the parts of a running backup share.
struct Backup {
    source: Source,
    storage: Storage,
    options: Options,
    metrics: Metrics,
    is_stopping: watch::Sender<bool>,
}

/// Backs up the client's cluster until `stop` completes, and then stores the last changes.
///
/// # Errors
/// [`Error::OtherCluster`] and [`Error::Listen`]; at the start, a refusal by the cluster or the storage; after `stop`,
/// [`Error::Unfinished`]. Whatever was stored before can be restored.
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
    let backup = Backup {
        source: Source::new(client),
        storage,
        options,
        metrics: Metrics::new(),
        is_stopping: watch::Sender::new(false),
    };
    let serving = async {
        match listener {
            Some(listener) => http::serve(listener, &backup.metrics).await,
            None => pending::<Infallible>().await,
        }
    };
    let stopping = async {
        stop.await;
        backup.is_stopping.send_replace(true);
        sleep(STOP_TIMEOUT).await;
    };
    tokio::select! {
        ended = backup.record_chains() => ended,
        () = stopping => Err(Error::Unfinished),
        never = serving => match never {},
    }
}

impl Backup {
    async fn record_chains(&self) -> Result<(), Error> {
        let mut broken = None;
        loop {
            let start = tokio::select! {
                start = start::find(self, broken) => start?,
                () = self.stopped() => return Ok(()),
            };
            let folder = start.folder;
            tokio::select! {
                () = self.record_chain(start) => {}
                never = retention::apply(self, folder.cluster) => match never {},
            }
            if *self.is_stopping.borrow() {
                return Ok(());
            }
            broken = Some(folder);
        }
    }

    /// Returns when the feed has ended and all that it gave is stored.
    async fn record_chain(&self, start: Start) {
        let queue = Queue::new(start.folder, start.head, start.file.is_none());
        let recording = async {
            recorder::record(self, &queue, start.feed, start.batch).await;
            queue.close();
        };
        let storing = async { tokio::join!(recording, uploader::upload(self, &queue)) };
        tokio::select! {
            _ = storing => {}
            never = snapshots::keep(self, &queue, start.file) => match never {},
        }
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
                Ok(bytes) => return self.metrics.written_bytes.inc_by(bytes),
                Err(error) => self.failed(work, &error).await,
            }
        }
    }
}
