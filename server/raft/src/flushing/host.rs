//! The member as the flusher sees it: how far it has applied and synced, and its alarm NOSPACE.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{AlarmMember, AlarmRequest, AlarmType};
use keystead_proto::internal::{Record, RecordKind};
use keystead_state::{Outcome, Reader};
use keystead_storage::wal::Wal;
use keystead_storage::{Position, flusher, position_after};
use prost::Message as _;

use crate::callbacks::ReplySink;
use crate::config::Config;
use crate::log_storage;
use crate::member_state::MemberState;
use crate::proposing::queue::ProposalQueue;

/// The parts of the member that the flusher reaches.
pub(crate) struct FlusherHost {
    pub(crate) config: Config,
    pub(crate) member_state: Arc<MemberState>,
    pub(crate) wal: Arc<Wal>,
    pub(crate) reader: Reader,
    pub(crate) queue: Arc<ProposalQueue>,
    pub(crate) alarm_proposal: Arc<AlarmProposal>,
}

impl flusher::Host for FlusherHost {
    fn applied(&self) -> Position {
        self.member_state.applied()
    }

    fn synced(&self) -> Position {
        log_storage::synced(&self.wal)
    }

    fn sends_snapshot(&self) -> bool {
        self.member_state.transfers.any()
    }

    fn oldest_needed(&self) -> Option<Position> {
        let first = self.wal.purged().map_or(0, |id| position_after(id.index));
        self.member_state.tails.oldest_needed(first)
    }

    fn rank(&self) -> u32 {
        let (members, own) = (self.reader.members(), self.config.identity.member_id);
        members.iter().filter(|member| member.id < own).count() as u32
    }

    fn set_unflushed_bytes(&self, bytes: u64) {
        self.member_state.set_unflushed_bytes(bytes);
    }

    fn ballast_bytes(&self) -> u64 {
        self.config.ballast_bytes(self.wal.next_segment_bytes())
    }

    fn alarm_is_raised(&self) -> bool {
        self.reader.alarms().contains(&AlarmMember {
            member_id: self.config.identity.member_id,
            alarm: AlarmType::Nospace.into(),
        })
    }

    fn propose_alarm(&self) {
        if self.alarm_proposal.0.swap(true, Ordering::AcqRel) {
            return;
        }
        let request = AlarmRequest {
            action: AlarmAction::Activate.into(),
            member_id: self.config.identity.member_id,
            alarm: AlarmType::Nospace.into(),
        };
        let record = Record {
            kind: RecordKind::Alarm.into(),
            payload: request.encode_to_vec().into(),
            ..Record::default()
        };
        let sink: Arc<dyn ReplySink> = self.alarm_proposal.clone();
        self.queue.push(&sink, vec![(0, record)]);
    }
}

/// Whether a proposal of the alarm is in progress. There is one at a time.
#[derive(Default)]
pub(crate) struct AlarmProposal(AtomicBool);

impl ReplySink for AlarmProposal {
    fn deliver(&self, _replies: Vec<(u64, Outcome)>) {
        self.0.store(false, Ordering::Release);
    }
}
