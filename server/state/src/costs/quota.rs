//! Estimates how much space a request needs, as etcd does: from the request's size, not from the
//! file's.
//!
//! Data files differ between members, so applying a request must not depend on their size. Instead,
//! the service that receives a request calls [`Reader::over_quota`](crate::Reader::over_quota). If
//! there is no space, it proposes the alarm NOSPACE. That alarm is replicated, and it makes every
//! member refuse writes.

use keystead_proto::etcdserverpb::{PutRequest, RequestOp, TxnRequest, request_op::Request};

/// The default quota.
pub const DEFAULT_BYTES: u64 = 2 << 30;

/// The cost of a key beside its own bytes and its value's.
pub const KEY_OVERHEAD_BYTES: u64 = 256;

/// The cost of granting a lease.
pub const LEASE_COST: u64 = 64;

/// The limits of a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// etcd's `quota-backend-bytes`: 0 for [`DEFAULT_BYTES`], below 0 for no limit.
    pub quota_bytes: i64,
    /// The memory for the responses of one log entry; `None` for no limit. It may differ between
    /// members.
    pub response_bytes: Option<usize>,
}

impl Limits {
    /// The effective quota. `None` when there is no limit.
    pub fn quota(&self) -> Option<u64> {
        match self.quota_bytes {
            0 => Some(DEFAULT_BYTES),
            bytes => u64::try_from(bytes).ok(),
        }
    }
}

/// The cost of a put.
pub fn put_cost(put: &PutRequest) -> u64 {
    KEY_OVERHEAD_BYTES + put.key.len() as u64 + put.value.len() as u64
}

/// The cost of the more expensive branch of a transaction; 0 when neither puts anything.
///
/// Nested transactions are included. etcd does not count them, so there a nested put succeeds in
/// spite of a raised NOSPACE.
pub fn txn_cost(txn: &TxnRequest) -> u64 {
    let branch = |ops: &[RequestOp]| ops.iter().map(op_cost).sum::<u64>();
    branch(&txn.success).max(branch(&txn.failure))
}

fn op_cost(op: &RequestOp) -> u64 {
    match &op.request {
        Some(Request::RequestPut(put)) => put_cost(put),
        Some(Request::RequestTxn(txn)) => txn_cost(txn),
        Some(Request::RequestRange(_) | Request::RequestDeleteRange(_)) | None => 0,
    }
}
