//! Early compaction: discards the oldest history when the store nears its quota, whatever the
//! retention, so that history never stops writes.
//!
//! Stores differ in size, so each member judges its own and proposes an ordinary compaction. It
//! first waits for any running compaction to finish. `history.rs` measures what a compaction
//! would free, and `plan.rs` decides. Writes that reach the quota meanwhile wait
//! (`member/quota.rs`), and only this task raises the alarm NOSPACE for them.

mod history;
mod plan;

use std::sync::Arc;
use std::time::Duration;

use keystead_mvcc::Read as _;
use keystead_proto::etcdserverpb::CompactionRequest;
use keystead_proto::internal::RecordKind;
use keystead_state::Refusal;
use prost::Message as _;

use self::history::History;
use self::plan::{Action, Space};
use crate::member::local_member::LocalMember;

/// How often to look at the size of the store, which costs nothing, and the pause after a failure.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Runs until the member stops. Returns at once if early compaction is off.
pub(crate) async fn run(member: Arc<LocalMember>) {
    let (true, Some(quota_bytes)) = (member.config.compacts_early, member.reader.quota()) else {
        return;
    };
    let mut task = Task {
        member: &member,
        quota_bytes,
        history: History::new(member.reader.store().compacted()),
        unrecovered_bytes: 0,
    };
    loop {
        tokio::select! {
            () = member.consensus.cadence().tick(CHECK_INTERVAL) => {}
            () = member.space_requests.arrived() => {}
        }
        match task.check().await {
            // Another compaction came first. The next check begins with its result.
            Ok(()) | Err(Refusal::Compacted) => {}
            Err(refusal) => {
                tracing::debug!(%refusal, "could not make space in the store; trying again");
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        }
    }
}

struct Task<'a> {
    member: &'a LocalMember,
    quota_bytes: u64,
    history: History,
    /// The stranded bytes that a failed defragmentation has left. They cause no further attempt.
    unrecovered_bytes: u64,
}

impl Task<'_> {
    async fn check(&mut self) -> Result<(), Refusal> {
        let (member, store) = (self.member, self.member.reader.store());
        let compacted = store.compacted();
        member.consensus.physically_compacted(compacted).await;
        let wanted_bytes = member.space_requests.take();
        if self.plan(compacted, wanted_bytes).await? == Action::None {
            return Ok(());
        }

        // Each action is costly, so it needs exact figures. A member that lags may have missed a
        // compaction, and the size of unflushed rows is an estimate.
        member.consensus.read_barrier().await?;
        if let Err(error) = member.consensus.flush().await {
            tracing::debug!(%error, "could not flush the store before measuring it");
        }
        match self.plan(compacted, wanted_bytes).await? {
            Action::None => Ok(()),
            Action::Compact { bytes } => self.compact(bytes).await,
            Action::Defragment => {
                self.defragment().await;
                Ok(())
            }
            Action::RaiseAlarm => {
                let alarm = member.no_space_alarm();
                member.consensus.propose_one(alarm).await.map(drop)
            }
        }
    }

    /// Fails with [`Refusal::Compacted`] if the store is no longer compacted at `compacted`.
    async fn plan(&mut self, compacted: i64, wanted_bytes: u64) -> Result<Action, Refusal> {
        let (member, store) = (self.member, self.member.reader.store());
        let stranded_bytes = store.stranded_bytes();
        self.unrecovered_bytes = self.unrecovered_bytes.min(stranded_bytes);
        let space = Space {
            quota_bytes: self.quota_bytes,
            needed_bytes: store.sizes().logical_bytes + wanted_bytes,
            stranded_bytes: match member.config.consensus.auto_defrag.enabled {
                true => stranded_bytes - self.unrecovered_bytes,
                false => 0,
            },
            has_alarm: member.reader.no_space(),
        };
        if !member.compacts_early() || space.history_to_measure() == 0 {
            member.metrics.compactable_bytes.set(0);
            return Ok(Action::None);
        }

        let history_bytes = self.history.measure(member, compacted, &space).await?;
        if store.compacted() != compacted {
            return Err(Refusal::Compacted);
        }
        member.metrics.compactable_bytes.set(history_bytes);
        Ok(space.action(history_bytes))
    }

    async fn compact(&self, bytes: u64) -> Result<(), Refusal> {
        let (member, store) = (self.member, self.member.reader.store());
        let (current, used_bytes) = (store.current(), store.sizes().logical_bytes);
        let revision = self.history.revision_that_frees(bytes).min(current);
        let request = CompactionRequest {
            revision,
            physical: false,
        };
        let compaction = member.propose(RecordKind::Compaction, request.encode_to_vec().into());
        compaction.await?;
        member.metrics.early_compactions.add(1);
        tracing::warn!(
            revision,
            "kept-revisions" = current - revision,
            "used-bytes" = used_bytes,
            "quota-bytes" = self.quota_bytes,
            "compacted the oldest history early, because the store is near its quota; raise \
             --quota-backend-bytes to keep more"
        );
        Ok(())
    }

    async fn defragment(&mut self) {
        let store = self.member.reader.store();
        tracing::info!(
            "stranded-bytes" = store.stranded_bytes(),
            "defragmenting, because partly empty pages fill the quota"
        );
        // The flusher logs the cause of a failure.
        if self.member.consensus.defragment().await.is_err() {
            self.unrecovered_bytes = store.stranded_bytes();
        }
    }
}
