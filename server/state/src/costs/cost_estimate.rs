//! Estimates how many keys a log entry visits, beyond one per operation.
//!
//! The applier uses the estimate to decide whether an entry takes long. It comes from the counts of
//! the index and of the leases, so nothing is read or changed.

use bytes::Bytes;
use keystead_mvcc::Writer;
use keystead_proto::etcdserverpb::request_op::Request as Operation;
use keystead_proto::etcdserverpb::{RangeRequest, RequestOp, TxnRequest};
use keystead_proto::internal::role_step::Step;

use crate::auth::CurrentAuth;
use crate::kv::range;
use crate::lease::LeaseTable;
use crate::requests::request::{Command, Request, Requester, Requests};

/// The sources of the counts.
pub(crate) struct CostEstimate<'a> {
    pub(crate) writer: &'a Writer,
    pub(crate) lease_table: &'a LeaseTable,
    pub(crate) auth: &'a CurrentAuth,
}

impl CostEstimate<'_> {
    /// The number of keys. A range at an old revision within a transaction cannot be counted, and
    /// gives `u64::MAX`.
    pub(crate) fn keys(&self, requests: &Requests) -> u64 {
        sum(requests
            .commands
            .iter()
            .map(|command| self.command(command)))
    }

    fn command(&self, command: &Command) -> u64 {
        let requester = &command.requester;
        match &command.request {
            Request::Put(put) => self.checked(put.lease, requester),
            Request::DeleteRange(delete) => self.within(&delete.key, &delete.range_end),
            Request::LeaseRevoke(revoke) => self.lease_table.key_count(revoke.id),
            Request::LeaseCheckpoint(request) => request.checkpoints.len() as u64,
            Request::Txn(txn) => self.txn(txn, requester),
            Request::Follow(follow) => {
                let keys = follow.commands.iter().map(|it| self.command(it));
                sum(keys).saturating_add(follow.commands.len() as u64)
            }
            Request::Copy(copied) => copied.cost(self.lease_table),
            Request::SourceFacts(facts) => facts.ending_leases.len() as u64,
            Request::Promote { .. } => self.lease_table.count(),
            Request::RoleStep(Step::TakeOver(_)) => {
                self.lease_table.count() + self.writer.count(b"\0", b"\0")
            }
            Request::Compaction(_)
            | Request::Timeline(_)
            | Request::RoleStep(_)
            | Request::RecordAuthors
            | Request::Recovery(_)
            | Request::Demote
            | Request::LeaseGrant(_)
            | Request::Alarm(_)
            | Request::Membership(_)
            | Request::MemberAttributes(_)
            | Request::ClusterVersion(_)
            | Request::Downgrade(_)
            | Request::LogIn(_)
            | Request::Auth(_) => 0,
        }
    }

    /// The keys of a lease that the permission check of a put visits.
    fn checked(&self, lease: i64, requester: &Requester) -> u64 {
        match requester {
            Requester::Client { user, .. } if lease != 0 && self.auth.enabled() => {
                let ranges = self.auth.load_auth().writable_ranges(user);
                self.lease_table.key_count(lease).min(ranges)
            }
            Requester::Client { .. } | Requester::Member => 0,
        }
    }

    fn within(&self, key: &Bytes, end: &Bytes) -> u64 {
        if end.is_empty() {
            0
        } else {
            self.writer.count(key, end)
        }
    }

    /// It is not known yet which branch will run, so the larger one counts.
    fn txn(&self, txn: &TxnRequest, requester: &Requester) -> u64 {
        let compared = txn
            .compare
            .iter()
            .map(|compare| self.within(&compare.key, &compare.range_end));
        let branch = |ops: &[RequestOp]| sum(ops.iter().map(|op| self.op(op, requester)));
        sum(compared).saturating_add(branch(&txn.success).max(branch(&txn.failure)))
    }

    fn op(&self, op: &RequestOp, requester: &Requester) -> u64 {
        match &op.request {
            Some(Operation::RequestRange(range)) => self.range(range),
            Some(Operation::RequestPut(put)) => self.checked(put.lease, requester),
            Some(Operation::RequestDeleteRange(delete)) => {
                self.within(&delete.key, &delete.range_end)
            }
            Some(Operation::RequestTxn(txn)) => self.txn(txn, requester),
            None => 0,
        }
    }

    fn range(&self, range: &RangeRequest) -> u64 {
        if range.range_end.is_empty() {
            0
        } else if range.revision > 0 {
            u64::MAX
        } else if range.count_only {
            0
        } else {
            let keys = self.within(&range.key, &range.range_end);
            match range::max_rows_read(range) {
                0 => keys,
                most => keys.min(most as u64),
            }
        }
    }
}

/// The sum, or `u64::MAX` if it is larger.
pub(crate) fn sum(counts: impl Iterator<Item = u64>) -> u64 {
    counts.fold(0, u64::saturating_add)
}
