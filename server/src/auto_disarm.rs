//! `--auto-disarm-nospace`: ends the alarm NOSPACE once every member has room.
//!
//! The alarm is a set of member ids, and blocks writes until that set is empty. Each member judges
//! only its own space: when the alarm begins, it adds its id if its store is nearly full, and it
//! removes its id when it has room. So the alarm of a member that is down stays. Any member with
//! room removes the ids that are not in the cluster.

use std::sync::Arc;
use std::time::Duration;

use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{AlarmRequest, AlarmType};
use keystead_proto::internal::{RecordKind, Role};
use keystead_state::Refusal;
use prost::Message as _;

use crate::member::local_member::LocalMember;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// A member must have room at this many checks in a row, which gives the others time to add their
/// ids.
const CHECKS_WITH_ROOM: u32 = 3;
/// This part of the quota must be free, so that the next writes do not raise the alarm again.
const FREE_PART: u64 = 10;

/// What this member has done since the alarm began.
#[derive(Default)]
struct Progress {
    /// A member adds its id only at first, so that it does not undo an operator's `alarm disarm`.
    has_checked: bool,
    checks_with_room: u32,
    has_warned: bool,
}

/// Runs until the member stops. Returns at once if the flag is false.
pub(crate) async fn run(member: Arc<LocalMember>) {
    if !member.config.auto_disarm_nospace {
        return;
    }
    let mut progress = Progress::default();
    loop {
        member.consensus.cadence().tick(CHECK_INTERVAL).await;
        if alarmed_ids(&member).is_empty() {
            progress = Progress::default();
        } else if let Err(refusal) = check(&member, &mut progress).await {
            tracing::debug!(%refusal, "could not update the NOSPACE alarm; trying again");
        }
    }
}

async fn check(member: &LocalMember, progress: &mut Progress) -> Result<(), Refusal> {
    // A member that lags may see an alarm that has ended, or lack a new member.
    member.consensus.read_barrier().await?;
    let (reader, own) = (&member.reader, member.headers.member_id());
    let alarmed = alarmed_ids(member);
    let margin_bytes = reader.quota().map_or(0, |quota| quota.div_ceil(FREE_PART));
    let is_nearly_full = match (member.role(), reader.quota()) {
        (Role::Primary, _) => reader.over_quota(margin_bytes),
        // A load may take twice the quota, because it holds the old state and the new one.
        (Role::Loading, Some(quota)) => {
            reader.store().sizes().logical_bytes / 2 + margin_bytes >= quota
        }
        // A standby applies whatever its source has admitted.
        _ => false,
    };
    if is_nearly_full && !progress.has_checked && !alarmed.is_empty() && !alarmed.contains(&own) {
        propose(member, AlarmAction::Activate, own).await?;
    }
    progress.has_checked = true;
    if is_nearly_full || member.consensus.metrics().flusher.has_reserves.get() == 0 {
        if !is_nearly_full && alarmed.contains(&own) && !progress.has_warned {
            progress.has_warned = true;
            tracing::warn!(
                "the store is below its quota, but NOSPACE stays until there is room for the disk reserve; free disk \
                 space, or disarm the alarm"
            );
        }
        progress.checks_with_room = 0;
        return Ok(());
    }
    progress.checks_with_room += 1;
    if progress.checks_with_room < CHECKS_WITH_ROOM {
        return Ok(());
    }
    progress.checks_with_room = 0;
    let members = member.consensus.members();
    for id in alarmed {
        if id == own || members.iter().all(|it| it.id != id) {
            tracing::info!("this member has room; disarming the NOSPACE alarm");
            propose(member, AlarmAction::Deactivate, id).await?;
        }
    }
    Ok(())
}

fn alarmed_ids(member: &LocalMember) -> Vec<u64> {
    let alarms = member.reader.alarms().into_iter();
    let no_space = alarms.filter(|it| it.alarm() == AlarmType::Nospace);
    no_space.map(|it| it.member_id).collect()
}

async fn propose(member: &LocalMember, action: AlarmAction, member_id: u64) -> Result<(), Refusal> {
    let request = AlarmRequest {
        action: action.into(),
        member_id,
        alarm: AlarmType::Nospace.into(),
    };
    let outcome = member.propose(RecordKind::Alarm, request.encode_to_vec().into());
    outcome.await.map(drop)
}
