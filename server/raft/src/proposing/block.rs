//! The records that this member refuses because of the members' conditions. They are refused before
//! the log, so that applying an entry never depends on a condition.

use keystead_proto::etcdserverpb::{AlarmMember, AlarmType, TxnRequest};
use keystead_proto::internal::Record;
use keystead_proto::internal::RecordKind::{
    Compaction, DeleteRange, LeaseGrant, LeaseRevoke, Put, Txn,
};
use keystead_state::{Refusal, quota};
use prost::Message as _;

/// Each includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Block {
    /// As under the alarm NOSPACE.
    Growth,
    /// As under the alarm CORRUPT.
    Changes,
    /// This member could not learn the result.
    All,
}

impl Block {
    pub(crate) fn of(alarms: &[AlarmMember], cannot_apply: bool) -> Option<Self> {
        let blocks = alarms.iter().map(|it| match it.alarm() {
            AlarmType::Corrupt => Self::Changes,
            _ => Self::Growth,
        });
        blocks.max().max(cannot_apply.then_some(Self::All))
    }

    pub(super) fn covers(self, record: &Record) -> bool {
        let puts = |txn: TxnRequest| quota::txn_cost(&txn) > 0;
        self >= match record.kind() {
            Put | LeaseGrant => Self::Growth,
            Txn if TxnRequest::decode(record.payload.clone()).is_ok_and(puts) => Self::Growth,
            Txn | DeleteRange | Compaction | LeaseRevoke => Self::Changes,
            _ => Self::All,
        }
    }

    pub(super) fn refusal(self) -> Refusal {
        match self {
            Self::Growth => Refusal::NoSpace,
            Self::Changes | Self::All => Refusal::Corrupt,
        }
    }
}
