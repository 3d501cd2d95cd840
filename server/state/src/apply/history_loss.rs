//! The step with which a cluster continues after its last writes may have been lost. Clients have
//! seen those writes, so the cluster must not appear to continue them:
//!
//! - The revision jumps, so fencing tokens keep rising.
//! - All earlier revisions are compacted, so watchers read their keys again.
//! - Leases cannot be renewed, because a holder may rely on a lock whose key is lost.
//! - A new timeline begins, so a standby or backup that has the lost writes keeps them.
//!
//! A forced promotion and a recovery take this step through the log. A restore has no log, and
//! builds its store with the same result (`server/src/snapshot/restore.rs`).

use keystead_proto::internal::{HistoryLoss, Role};

use super::{Changes, State};
use crate::reply::Reply;
use crate::standby::cluster_role::{self, MAX_REVISION};
use crate::standby::timeline;
use crate::{Refusal, lease};

impl State {
    /// Only a primary takes the step. The other roles must keep the revisions of the cluster that
    /// they follow, or that takes over from them.
    pub(super) fn recover(
        &mut self,
        mut loss: HistoryLoss,
        position: u64,
        changes: &mut Changes,
    ) -> Result<Reply, Refusal> {
        if self.role_state.role == Role::Primary {
            let last = self.writer.revision();
            // The command has exited, so nobody would learn of a refusal.
            loss.bump_revision = loss.bump_revision.min(MAX_REVISION.abs_diff(last));
            // A primary gets its first timeline from its first standby or backup.
            if self.lineage.timeline.as_ref().is_none_or(|it| it.id == 0) {
                loss.timeline_id = 0;
            }
            self.continue_after(last, loss, changes)?;
            self.lineage_mut().recovered_at = position;
        }
        Ok(self.done())
    }

    /// Begins a history that shares the revisions up to `last` with the former one.
    pub(super) fn continue_after(
        &mut self,
        last: i64,
        loss: HistoryLoss,
        changes: &mut Changes,
    ) -> Result<(), Refusal> {
        self.bump(loss.bump_revision, changes)?;
        if !loss.keep_leases && !failpoint!(RenewAfterLoss) {
            let lease_table = &self.shared.lease_table;
            let ids = lease_table.all().into_iter().map(|(id, _)| id);
            lease::end(&mut self.writer, lease_table, ids);
        }
        if loss.timeline_id != 0 {
            let lineage = self.lineage_mut();
            let parent = lineage.timeline.as_ref();
            lineage.timeline = Some(timeline::branch(parent, loss.timeline_id, last));
        }
        Ok(())
    }

    pub(super) fn bump(&mut self, revisions: u64, changes: &mut Changes) -> Result<(), Refusal> {
        if revisions > 0 && !failpoint!(ReuseLostRevisions) {
            changes.compacted = Some(cluster_role::bump(&mut self.writer, revisions)?);
        }
        Ok(())
    }
}
