//! The feed of an etcd cluster: one watch of all keys, and a poll each second for the rest.
//!
//! A poll ends by reading the source's revision. Its result is delivered only after that revision,
//! so the revocation of a lease follows the deletions of its keys, and a compaction follows the
//! revisions that it removes.

mod backlog;
mod digest;
mod leases;
mod poll;
mod revisions;
mod session;

use std::time::Duration;

use keystead_client::relay::Relay;
use keystead_proto::internal::{CopiedRow, Copy, Cursor, Record, RecordKind};
use keystead_proto::replication::{Batch, Change};
use keystead_server::snapshot::EndState;
use keystead_state::Format;
use prost::Message;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::error::{FeedError, GapReason};
use backlog::Backlog;
use digest::Digest;
use leases::Leases;
use poll::Poll;
pub(crate) use poll::cluster_id;
use session::{Polling, Session};

/// How long revisions wait for later ones, with which they share a batch.
const BATCH_DELAY: Duration = Duration::from_millis(50);
/// The most bytes of rows in a batch. A larger revision gets a batch of its own.
const BATCH_BYTES: usize = 1 << 20;
/// Each lease adds this much to the pause between two listings, because it costs etcd a few
/// microseconds in each one.
const LISTING_PAUSE_PER_LEASE: Duration = Duration::from_micros(200);
/// How many known TTLs a poll reads again.
const RECHECKS: usize = 8;
/// The same for a refresh, which may take about half a second because writes are paused meanwhile.
const REFRESH_RECHECKS: usize = 4096;

/// Reads the revisions after a cursor.
pub(crate) struct History {
    relay: Relay,
    cursor: Cursor,
    backlog: Backlog,
    leases: Leases,
    /// When the leases are listed next.
    listing_due: Instant,
    /// The last compaction that was delivered.
    compacted: i64,
    /// Whether a refresh was requested and its poll is not delivered yet.
    is_refreshing: bool,
    session: Option<Session>,
    /// How often the watch has fallen silent since the last batch.
    stalls: u32,
}

impl History {
    pub(crate) fn after(relay: Relay, cursor: Cursor) -> Self {
        Self {
            relay,
            cursor,
            backlog: Backlog::default(),
            leases: Leases::default(),
            listing_due: Instant::now(),
            compacted: 0,
            is_refreshing: false,
            session: None,
            stalls: 0,
        }
    }

    pub(crate) fn after_snapshot(relay: Relay, cluster_id: u64, end_state: &EndState) -> Self {
        let digest = Digest {
            users: digest::of_users(end_state.auth_revision, end_state.auth_enabled),
            rows: digest::of_rows(&end_state.last_rows),
        };
        let cursor = Cursor {
            origin: cluster_id,
            by_revision: true,
            position: end_state.revision as u64,
            digest: digest.into(),
        };
        Self {
            backlog: Backlog::after_snapshot(),
            leases: Leases::of_snapshot(&end_state.leases),
            compacted: end_state.compacted,
            ..Self::after(relay, cursor)
        }
    }

    pub(crate) fn cursor(&self) -> Cursor {
        self.cursor
    }

    pub(crate) fn is_refreshing(&self) -> bool {
        self.is_refreshing
    }

    /// The next batch. The future must not be dropped.
    pub(crate) async fn next(
        &mut self,
        refresh: &mut watch::Receiver<()>,
    ) -> Result<Batch, FeedError> {
        let mut session = match self.session.take() {
            Some(session) => session,
            None => Session::open(&self.relay, self.cursor, &mut self.backlog).await?,
        };
        if let Err(error) = self.gather(&mut session, refresh).await {
            return Err(self.explain(session, error).await);
        }
        let batch = self.batch(&mut session).await?;
        (self.session, self.stalls) = (Some(session), 0);
        Ok(batch)
    }

    /// Waits until there is something to deliver.
    async fn gather(
        &mut self,
        session: &mut Session,
        refresh: &mut watch::Receiver<()>,
    ) -> Result<(), FeedError> {
        let mut gathered_at = None;
        loop {
            self.backlog.admit(session.unsent())?;
            if refresh.has_changed().unwrap_or(false) {
                refresh.mark_unchanged();
                (self.is_refreshing, session.confirmed) = (true, None);
                session.polling = Polling::Due(Instant::now());
            }
            let (now, queued_bytes) = (Instant::now(), session.revisions.queued_bytes());
            if matches!(session.polling, Polling::Due(due) if due <= now) {
                let poll = self.poll(session.confirmed);
                session.start(poll);
            }
            if queued_bytes > 0 && !self.is_refreshing {
                gathered_at.get_or_insert(now + BATCH_DELAY);
            }
            let is_gathered = gathered_at.is_some_and(|at| at <= now);
            if session.has_poll() || queued_bytes >= BATCH_BYTES || is_gathered {
                return Ok(());
            }
            let due = match session.polling {
                Polling::Due(due) => Some(due),
                Polling::Running(_) | Polling::Done(..) => None,
            };
            let stalled_at = session.stalled_at();
            tokio::select! {
                biased;
                received = session.receive() => received?,
                Ok(()) = refresh.changed() => refresh.mark_changed(),
                () = until(gathered_at) => {}
                () = until(due) => {}
                () = until(stalled_at) => if session.stalled_at() <= stalled_at {
                    self.stalls += 1;
                    return Err(session.eject_endpoint("the member has stopped sending its events"));
                }
            }
        }
    }

    fn poll(&mut self, applied: Option<i64>) -> Poll {
        let rechecks = match self.is_refreshing {
            true => Some(REFRESH_RECHECKS),
            false => (self.listing_due <= Instant::now()).then_some(RECHECKS),
        };
        Poll {
            relay: self.relay.clone(),
            cursor: self.cursor,
            applied,
            compacted: self.compacted,
            trusted: rechecks.map(|rechecks| self.leases.trusted(rechecks)),
        }
    }

    /// Checks whether a compaction is the real cause of a watch's error. etcd before 3.5.16 drops
    /// the deletions at the compacted revision, so the rows of the cursor's revision may differ or
    /// never come, although the source was not restored.
    async fn explain(&mut self, session: Session, error: FeedError) -> FeedError {
        let revision = self.cursor.position as i64;
        let is_suspect = match &error {
            FeedError::NeedsSnapshot(GapReason::Restored) => true,
            _ => self.stalls >= 2 && !session.revisions.has_received(revision),
        };
        if !is_suspect {
            return error;
        }
        match poll::compaction(&self.relay, revision - 1).await {
            Ok(Some(_)) => GapReason::Compacted.into(),
            Ok(None) => error,
            Err(error) => error.into(),
        }
    }

    /// Delivers the oldest revisions, and the poll if they reach it.
    async fn batch(&mut self, session: &mut Session) -> Result<Batch, FeedError> {
        let revisions = session.revisions.take(BATCH_BYTES);
        let missing = self.leases.missing(&revisions).into_iter().collect();
        let read = poll::ttls(&self.relay, missing).await?;
        let (after, mut copy) = (self.cursor, Copy::default());
        if let Some(last) = revisions.last() {
            let rows = digest::of_rows(&last.rows);
            self.cursor.position = last.main as u64;
            self.cursor.digest = Digest {
                rows,
                ..after.digest.into()
            }
            .into();
        }
        self.leases.learn(&read, &mut copy);
        for revision in revisions {
            for id in revision.leases {
                self.leases.attach(id, revision.main);
            }
            copy.rows.extend(revision.rows);
        }
        if let Some(polled) = session.take_poll(self.cursor.position as i64) {
            self.add_poll(&polled, &mut copy);
        }
        let change = (copy != Copy::default()).then(|| change(self.cursor, &copy));
        Ok(Batch {
            after: Some(after),
            changes: change.into_iter().collect(),
            source_position: session.head as u64,
            source_revision: session.head,
            cluster_id: after.origin,
            ..Batch::default()
        })
    }

    fn add_poll(&mut self, polled: &poll::Polled, copy: &mut Copy) {
        if let Some(listing) = &polled.leases {
            self.leases.reconcile(listing, copy);
            let leases = u32::try_from(self.leases.count()).unwrap_or(u32::MAX);
            self.listing_due = Instant::now() + LISTING_PAUSE_PER_LEASE * leases;
        }
        if let Some(compacted) = polled.compacted {
            (self.compacted, copy.compacted) = (compacted, compacted);
        }
        self.is_refreshing = false;
    }
}

/// Whether `rows` are those of the cursor's revision. `None` if the cursor has no checksum.
pub(crate) fn has_rows(cursor: Cursor, rows: &[CopiedRow]) -> Option<bool> {
    let expected = Digest::from(cursor.digest).rows;
    (expected != 0).then(|| digest::of_rows(rows) == expected)
}

fn change(end: Cursor, copy: &Copy) -> Change {
    let record = Record {
        kind: RecordKind::Copy.into(),
        payload: copy.encode_to_vec().into(),
        own: true,
        ..Record::default()
    };
    Change {
        position: end.position,
        digest: end.digest,
        format: Format::needed_by(&record).number(),
        records: vec![record],
    }
}

async fn until(instant: Option<Instant>) {
    match instant {
        Some(instant) => sleep_until(instant).await,
        None => std::future::pending().await,
    }
}
