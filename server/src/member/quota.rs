//! What happens to a write that does not fit into the quota.
//!
//! With [early compaction](crate::early_compaction), it waits until that has either made space or
//! raised the alarm NOSPACE. Otherwise it is refused and raises the alarm itself, as in etcd.

use std::sync::Arc;
use std::time::Duration;

use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{AlarmRequest, AlarmType};
use keystead_proto::internal::{Record, RecordKind, Role};
use keystead_raft::ReplySink;
use keystead_state::{Outcome, Refusal};
use prost::Message as _;

use super::local_member::LocalMember;

/// How often a waiting write looks at the store. A compaction frees space in steps about this far
/// apart.
const SPACE_POLL: Duration = Duration::from_millis(10);

impl LocalMember {
    /// Whether this member compacts when its store nears the quota. A standby takes its compactions
    /// from its source, and a learner accepts no writes.
    pub(crate) fn compacts_early(&self) -> bool {
        self.config.compacts_early && self.role() == Role::Primary && !self.consensus.is_learner()
    }

    /// Whether a write of this cost should first wait for [`space_for`](Self::space_for).
    pub(crate) fn must_wait_for_space(&self, cost: u64) -> bool {
        self.reader.over_quota(cost) && self.compacts_early() && self.alarms().is_empty()
    }

    /// Returns when a write of this cost fits, or an alarm refuses it.
    pub(crate) async fn space_for(&self, cost: u64) {
        while self.must_wait_for_space(cost) {
            self.space_requests.add(cost);
            tokio::time::sleep(SPACE_POLL).await;
        }
    }

    /// Refuses a request that needs space while there is none.
    ///
    /// # Errors
    /// [`Refusal::NoSpace`].
    pub fn admit_cost(&self, cost: u64) -> Result<(), Refusal> {
        if !self.must_wait_for_space(cost) {
            return self.refuse_over_quota(cost);
        }
        // The request is a lease grant, or has just had its turn. It may exceed the quota until the
        // next check, which it asks for.
        self.space_requests.add(1);
        Ok(())
    }

    /// Refuses a request that exceeds the quota, and raises the alarm NOSPACE.
    ///
    /// # Errors
    /// [`Refusal::NoSpace`].
    pub(crate) fn refuse_over_quota(&self, cost: u64) -> Result<(), Refusal> {
        if cost > 0 && self.reader.no_space() {
            // The state would refuse the request too. Refusing it here keeps it out of the log.
            return Err(Refusal::NoSpace);
        }
        if !self.reader.over_quota(cost) {
            return Ok(());
        }

        // The replicated state refuses writes only after the alarm is applied.
        let own = (self.headers.member_id(), AlarmType::Nospace);
        let alarms = self.reader.alarms();
        if !alarms.iter().any(|it| (it.member_id, it.alarm()) == own) {
            let sink: Arc<dyn ReplySink> = Arc::new(IgnoreReplies);
            let alarm = self.no_space_alarm();
            self.consensus.propose(&sink, vec![(0, alarm)]);
        }
        Err(Refusal::NoSpace)
    }

    /// Logs that the quota is exceeded, and returns the record that raises the alarm.
    pub(crate) fn no_space_alarm(&self) -> Record {
        tracing::warn!("the storage quota is exceeded; raising the NOSPACE alarm");
        let request = AlarmRequest {
            action: AlarmAction::Activate.into(),
            member_id: self.headers.member_id(),
            alarm: AlarmType::Nospace.into(),
        };
        Record {
            kind: RecordKind::Alarm.into(),
            payload: request.encode_to_vec().into(),
            ..Record::default()
        }
    }
}

/// Discards the outcome. If the alarm was not raised, the next request over the quota proposes it
/// again.
struct IgnoreReplies;

impl ReplySink for IgnoreReplies {
    fn deliver(&self, _replies: Vec<(u64, Outcome)>) {}
}
