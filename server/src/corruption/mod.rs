//! Checks that all members store the same data, with etcd's checks and rules.
//!
//! When they differ, the leader raises the alarm CORRUPT for the member whose data must be
//! replaced. The cluster then refuses writes until that member is removed. The check at a
//! member's start is part of the consensus crate. These checks run on the background thread and
//! compute hashes at low priority.

mod compaction;
mod periodic;

use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{AlarmMember, AlarmRequest, AlarmType};
use keystead_proto::internal::RecordKind;
use prost::Message as _;

use crate::member::local_member::LocalMember;

/// Runs all checks until the member stops.
pub(crate) async fn run(member: &LocalMember) {
    tokio::join!(periodic::run(member), compaction::run(member));
}

/// Raises CORRUPT for a member, or for 0 if the corrupt member is unknown. Does nothing if the
/// alarm is already active.
async fn raise_alarm(member: &LocalMember, culprit: u64) {
    let alarm = AlarmType::Corrupt.into();
    let active = AlarmMember {
        member_id: culprit,
        alarm,
    };
    if member.reader.alarms().contains(&active) {
        return;
    }
    let request = AlarmRequest {
        action: AlarmAction::Activate.into(),
        member_id: culprit,
        alarm,
    };
    let raised = member.propose(RecordKind::Alarm, request.encode_to_vec().into());
    if let Err(refusal) = raised.await {
        let member = id(culprit);
        tracing::warn!(member, %refusal, "could not raise the CORRUPT alarm; trying again later");
    }
}

/// Formats a member id as etcd does.
fn id(member_id: u64) -> String {
    format!("{member_id:016x}")
}
