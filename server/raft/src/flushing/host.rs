//! The member as the flusher sees it: how far it has applied and synced, and whether it is full.

use std::sync::Arc;

use keystead_proto::etcdserverpb::{AlarmMember, AlarmType};
use keystead_state::Reader;
use keystead_storage::wal::Wal;
use keystead_storage::{Position, flusher, position_after};

use crate::config::Config;
use crate::log_storage;
use crate::member_state::MemberState;

/// The parts of the member that the flusher reaches.
pub(crate) struct FlusherHost {
    pub(crate) config: Config,
    pub(crate) member_state: Arc<MemberState>,
    pub(crate) wal: Arc<Wal>,
    pub(crate) reader: Reader,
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

    fn is_out_of_space(&self) -> bool {
        let alarm = AlarmMember {
            member_id: self.config.identity.member_id,
            alarm: AlarmType::Nospace.into(),
        };
        self.reader.alarms().contains(&alarm) || self.member_state.faults.borrow().is_full
    }

    fn set_full(&self, is_full: bool) {
        self.member_state.report(|it| it.is_full = is_full);
    }
}
