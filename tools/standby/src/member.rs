//! What the replicator's tasks share: the member, its source, and the rule for which source it may
//! follow.

use std::time::Duration;

use keystead_proto::internal::{Role, Timeline};
use keystead_server::standby::Standby;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::problem::Problem;
use crate::progress::Progress;
use crate::source::{SourceControl, Status};

/// How often a task that waits for the member's role or leadership looks again.
const TICK: Duration = Duration::from_millis(100);
/// The same for a promotion, during which writes are paused.
const SHORT_TICK: Duration = Duration::from_millis(5);
/// A smaller lead of the source is not worth a log entry: any useful revision bump exceeds it.
const REMEMBERED_LEAD: i64 = 1000;

/// A running member with `--standby-of`.
pub(crate) struct Member {
    pub(crate) standby: Standby,
    pub(crate) source: SourceControl,
    pub(crate) progress: Mutex<Progress>,
    /// Set by a promotion to request an immediate poll of etcd. The leader clears it after applying
    /// the result.
    pub(crate) wants_refresh: watch::Sender<bool>,
    pub(crate) unanswered: Mutex<Unanswered>,
}

/// The changes of etcd's alarms that this process has requested without getting a response. They
/// may still arrive.
#[derive(Default)]
pub(crate) struct Unanswered {
    /// The promotion and the alarm's member id of each request to stop etcd, oldest first.
    pub(crate) stops: Vec<(u64, u64)>,
    /// Whether there is a request to let etcd continue.
    pub(crate) release: bool,
}

impl Member {
    /// Whether the cluster follows its source or waits for it. A primary with data never does.
    pub(crate) fn follows(&self) -> bool {
        let place = self.standby.place();
        place.empty || place.role != Role::Primary
    }

    /// Whether the cluster keeps its data, and follows nothing until an operator decides.
    pub(crate) fn is_held(&self) -> bool {
        self.standby.lineage().is_held()
    }

    /// The status of the source, if the cluster may follow it.
    pub(crate) async fn check_source(&self) -> Result<Status, Problem> {
        let status = self.source.status().await?;
        match (status.role, self.standby.place().role) {
            // With the same role, the source may be this very cluster.
            (Role::Standby | Role::Loading, _) | (Role::Demoted, Role::Demoted) => {
                Err(Problem::NotPrimary)
            }
            _ => {
                // A restore at a promoted site changes the cluster id, and keeps the clients.
                let (is_held, same_id) = (self.is_held(), self.check_cluster(status.cluster_id));
                if is_held || same_id.is_err() {
                    self.remember_revision(status.revision).await;
                }

                let mut progress = self.progress.lock();
                if is_held {
                    progress.observe_unreachable(status.revision);
                }
                same_id?;
                progress.source_term = progress.source_term.max(status.term);
                Ok(status)
            }
        }
    }

    /// Fails if a linearizable read shows that the source lacks revisions of this member. Returns
    /// the source's timeline.
    pub(crate) async fn check_history(&self, is_etcd: bool) -> Result<Option<Timeline>, Problem> {
        let own = self.standby.place().revision;
        let (cluster_id, revision, timeline) = if is_etcd {
            let header = self.source.read(0).await?.header;
            (header.cluster_id, header.revision, None)
        } else {
            let last = self.source.end_of_log().await?;
            (last.cluster_id, last.source_revision, last.timeline)
        };
        self.check_cluster(cluster_id)?;
        self.standby.check_timeline(timeline.as_ref())?;
        match revision < own {
            true => Err(Problem::Restored),
            false => Ok(timeline),
        }
    }

    /// Stores how far the source has got beyond a standby that cannot follow it, so that a forced
    /// promotion passes that revision even after a restart. A failure is left to the next call.
    pub(crate) async fn remember_revision(&self, revision: i64) {
        let (own, stored) = (
            self.standby.place().revision,
            self.standby.lineage().source_revision,
        );
        if revision - own.max(stored) >= REMEMBERED_LEAD && self.standby.leads() {
            self.standby.remember_source_revision(revision).await.ok();
        }
    }

    /// Fails unless the member's data, if it has any, came from the cluster with this id.
    pub(crate) fn check_cluster(&self, found: u64) -> Result<(), Problem> {
        let expected = self.standby.cluster_id();
        match found == expected || self.standby.place().empty {
            true => Ok(()),
            false => Err(Problem::OtherCluster { expected, found }),
        }
    }
}

/// Waits for a condition of the member's own state.
pub(crate) async fn until(condition: impl Fn() -> bool) {
    while !condition() {
        sleep(SHORT_TICK).await;
    }
}

/// Runs `work` whenever `should_run` holds, and drops it when that ends.
pub(crate) async fn whenever<F: Future<Output = ()>>(
    should_run: impl Fn() -> bool,
    work: impl Fn() -> F,
) {
    let wait = async |wanted: bool| {
        while should_run() != wanted {
            sleep(TICK).await;
        }
    };
    loop {
        wait(true).await;
        tokio::select! {
            () = work() => {}
            () = wait(false) => {}
        }
    }
}
