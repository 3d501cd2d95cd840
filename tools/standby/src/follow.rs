//! Runs on the leader: applies the source's changes, and loads a snapshot when the source cannot
//! resume from the standby's position.

use std::convert::Infallible;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use keystead_client::Client;
use keystead_client::relay::client_among;
use keystead_feed::{self as feed, Feed, FeedError, GapReason};
use keystead_server::snapshot::UnlinkedFile;
use keystead_server::standby::StandbyError;
use tokio::time::{sleep, sleep_until};
use tracing::info;

use crate::member::{Member, whenever};
use crate::problem::Problem;

/// The pause after an error, and the minimum time between two snapshots.
const PAUSE: Duration = Duration::from_secs(1);
/// The pause between two snapshots doubles up to this while they fail, because each one burdens the
/// source.
const LONGEST_PAUSE: Duration = Duration::from_secs(300);

/// Replicates from the source whenever this member is the leader of a standby. `bulk` has all
/// configured endpoints. Runs until the future is dropped.
pub(crate) async fn run(member: &Member, bulk: &Client) {
    let should_run = || member.standby.leads() && member.follows() && !member.is_held();
    let mut selected = member.source.selected.subscribe();
    loop {
        let endpoints = selected.borrow_and_update().endpoints().to_vec();
        let client = client_among(bulk, endpoints).unwrap_or_else(|_| bulk.clone());
        let source = feed::Source::new(client);
        tokio::select! {
            () = whenever(should_run, || Leader::new(member, &source).run()) => {}
            _ = selected.changed() => {}
        }
    }
}

/// The replication state during one period of leadership.
struct Leader<'a> {
    member: &'a Member,
    source: &'a feed::Source,
    /// No snapshot is taken before this time.
    next_snapshot: Instant,
    snapshot_pause: Duration,
}

impl<'a> Leader<'a> {
    fn new(member: &'a Member, source: &'a feed::Source) -> Self {
        Self {
            member,
            source,
            next_snapshot: Instant::now(),
            snapshot_pause: PAUSE,
        }
    }

    async fn run(mut self) {
        loop {
            let Err(problem) = self.follow().await;
            if !matches!(problem, Problem::Standby(StandbyError::Moved)) {
                self.member.progress.lock().feed.set(Some(&problem));
            }
            if problem.is_loss() {
                return self.hold(&problem).await;
            }
            sleep(PAUSE).await;
        }
    }

    /// Records the source's data loss in the log, because a later compaction at the source could
    /// hide it. Nothing is applied meanwhile.
    async fn hold(&self, loss: &Problem) {
        // If this fails, the monitor makes up for it.
        if let Ok(status) = self.member.check_source().await {
            self.member.remember_revision(status.revision).await;
        }
        while self.member.standby.hold(loss.to_string()).await.is_err() {
            sleep(PAUSE).await;
        }
    }

    async fn follow(&mut self) -> Result<Infallible, Problem> {
        let is_etcd = self.member.check_source().await?.is_etcd;
        let mut feed = match self.member.standby.place().cursor {
            Some(cursor) if cursor.by_revision == is_etcd => self.source.follow(cursor).await,
            _ => {
                self.load("the standby has no position in the source's change stream")
                    .await?
            }
        };
        loop {
            let reason = self.apply(feed, is_etcd).await?;
            feed = self.load(&reason).await?;
        }
    }

    /// Applies batches until a snapshot is needed, and returns why.
    async fn apply(&self, mut feed: Feed, is_etcd: bool) -> Result<String, Problem> {
        let Member {
            standby,
            progress,
            wants_refresh,
            ..
        } = self.member;
        let mut requests = wants_refresh.subscribe();
        requests.mark_changed();
        let mut is_refreshing = false;
        loop {
            let next = tokio::select! {
                biased;
                Ok(()) = requests.changed() => {
                    is_refreshing = *requests.borrow_and_update();
                    if is_refreshing {
                        feed.refresh();
                    }
                    continue;
                }
                next = feed.next() => next,
            };
            let batch = match next {
                Ok(batch) => batch,
                Err(FeedError::NeedsSnapshot(GapReason::Restored))
                    if self.has_later_timeline(is_etcd).await =>
                {
                    return Ok("the source has a later timeline".to_owned());
                }
                Err(FeedError::NeedsSnapshot(GapReason::Restored)) => {
                    return Err(Problem::Restored);
                }
                Err(FeedError::NeedsSnapshot(why)) => return Ok(why.to_string()),
                Err(error) => {
                    progress.lock().feed.set(Some(&error.into()));
                    // If Keystead has replaced the etcd source, restart with a feed of its log,
                    // which a promotion requires.
                    if is_etcd && !self.member.check_source().await?.is_etcd {
                        return Err(StandbyError::Moved.into());
                    }
                    continue;
                }
            };
            self.member.check_cluster(batch.cluster_id)?;
            let is_complete = feed::end(&batch).position == batch.source_position;
            match standby.apply(batch).await {
                Err(error @ StandbyError::Diverged { .. }) => return Ok(error.to_string()),
                applied => applied?,
            }
            progress.lock().feed.set(None);
            if is_refreshing && is_complete && !requests.has_changed().unwrap_or(false) {
                wants_refresh.send_replace(false);
            }
        }
    }

    /// Distinguishes a promoted successor from a restored source. The log of either fails to match
    /// the cursor.
    async fn has_later_timeline(&self, is_etcd: bool) -> bool {
        let Some(own) = self.member.standby.timeline().filter(|_| !is_etcd) else {
            return false;
        };
        let checked = self.member.check_history(is_etcd).await;
        matches!(checked, Ok(Some(source)) if source.id != own.id)
    }

    /// Brings the standby to the state of a new snapshot, and returns the feed that continues
    /// there.
    async fn load(&mut self, reason: &str) -> Result<Feed, Problem> {
        sleep_until(self.next_snapshot.into()).await;
        let is_etcd = self.member.check_source().await?.is_etcd;
        self.member.check_history(is_etcd).await?;
        info!(reason, "taking a snapshot of the source");
        let loaded = self.save_and_load().await;
        self.snapshot_pause = match loaded {
            Ok(_) => PAUSE,
            Err(_) => LONGEST_PAUSE.min(self.snapshot_pause * 2),
        };
        self.next_snapshot = Instant::now() + self.snapshot_pause;
        loaded
    }

    async fn save_and_load(&self) -> Result<Feed, Problem> {
        let (standby, begin) = (&self.member.standby, Instant::now());
        let file = Scratch(standby.scratch_dir().join("source.db"));
        let (snapshot, feed) = self.source.snapshot(&file.0).await?;
        self.member.check_cluster(snapshot.cluster_id)?;
        standby
            .load(
                &file.0,
                snapshot.cursor,
                snapshot.cluster_id,
                snapshot.timeline,
            )
            .await?;
        info!(revision = snapshot.revision, took = ?begin.elapsed(), "loaded a snapshot of the source");
        Ok(feed)
    }
}

impl Drop for Leader<'_> {
    fn drop(&mut self) {
        self.member.progress.lock().feed.set(None);
    }
}

/// A file that is removed when it is dropped.
struct Scratch(PathBuf);

impl Drop for Scratch {
    fn drop(&mut self) {
        // The file may not exist. If it stays, the next snapshot or the next start removes it.
        let file = fs::File::options().write(true).open(&self.0);
        fs::remove_file(&self.0).ok();
        drop(file.map(UnlinkedFile::new));
    }
}
