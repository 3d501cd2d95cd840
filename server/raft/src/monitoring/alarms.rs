//! Keeps the stored alarms in line with the members' conditions.
//!
//! The alarms of disk faults are derived, so that they end with their cause. Only a damaged single
//! voter and a cluster with a release before 0.4.0 store them, as etcd's ordinary alarm records.

use std::sync::Arc;

use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{AlarmMember, AlarmRequest};
use keystead_proto::internal::{Record, RecordKind};
use keystead_state::Reader;
use prost::Message as _;

use crate::applying::replies::OneReply;
use crate::health::condition::Grade;
use crate::peers::Shared;
use crate::proposing::queue::ProposalQueue;

/// Runs until it is dropped.
pub(crate) async fn maintain(shared: Arc<Shared>, reader: Reader, queue: Arc<ProposalQueue>) {
    let mut health = shared.member_state.health.subscribe();
    loop {
        if let Some((action, AlarmMember { member_id, alarm })) = next_change(&shared, &reader) {
            let request = AlarmRequest {
                action: action.into(),
                member_id,
                alarm,
            };
            let record = Record {
                kind: RecordKind::Alarm.into(),
                payload: request.encode_to_vec().into(),
                ..Record::default()
            };
            // After a failure, the next check repeats what is still needed.
            OneReply::to(|sink| queue.push(sink, vec![(0, record)]))
                .await
                .ok();
        }
        tokio::select! {
            // NOSPACE cannot wait for the tick: until it is raised, writes use the reserved space.
            _ = health.changed() => {}
            () = shared.member_state.cadence.tick(shared.timing.election / 5) => {}
        }
    }
}

fn next_change(shared: &Shared, reader: &Reader) -> Option<(AlarmAction, AlarmMember)> {
    let (state, stored) = (&shared.member_state, reader.alarms());
    // The table may not show yet that an operator has disarmed the alarm.
    let own = state.faults.borrow().alarm();
    let table = state.table.lock();
    let is_missing = |it: &AlarmMember| {
        it.member_id == shared.me.member_id && Some(it.alarm()) == own && !stored.contains(it)
    };
    if own.is_some_and(|it| table.stores(it))
        && let Some(alarm) = table.alarms().into_iter().find(is_missing)
    {
        return Some((AlarmAction::Activate, alarm));
    }

    // The leader disarms, because a member whose disk is full may never apply its own alarm. If the
    // quota is exceeded too, the next write raises that alarm again.
    let is_obsolete = |it: &AlarmMember| {
        let is_of_disk = table.condition(it.member_id).alarm() == Some(it.alarm());
        is_of_disk && table.best_quorum() > Some(Grade::Out) || reader.was_removed(it.member_id)
    };
    let obsolete = stored
        .into_iter()
        .find(is_obsolete)
        .filter(|_| state.is_leading())?;
    Some((AlarmAction::Deactivate, obsolete))
}
