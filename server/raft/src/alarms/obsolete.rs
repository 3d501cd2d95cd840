//! Disarms the alarms of members on which the cluster no longer depends.
//!
//! The leader does that, because a member whose disk is full may never apply its own alarm. If the quota is exceeded too,
//! the next write raises that alarm again.

use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{AlarmMember, AlarmType};

use super::Alarms;
use crate::raft_handle::member_ids;

impl Alarms {
    pub(super) async fn disarm_obsolete(&self) {
        for alarm in self.reader.alarms() {
            if self.raft.is_leader() && self.is_obsolete(alarm).await {
                self.propose(AlarmAction::Deactivate, alarm);
            }
        }
    }

    async fn is_obsolete(&self, alarm: AlarmMember) -> bool {
        if !member_ids(&self.raft).contains(&alarm.member_id) {
            return self.reader.was_removed(alarm.member_id);
        }
        let disks = self.ping(alarm.member_id).await.and_then(|pong| pong.disks);
        disks.is_some_and(|disks| match alarm.alarm() {
            AlarmType::Nospace => disks.withdrawn && disks.full,
            AlarmType::Corrupt => disks.withdrawn && disks.damaged,
            AlarmType::None => false,
        })
    }
}
