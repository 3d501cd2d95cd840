//! Refuses a request that deletes more keys than fit into memory, before it is proposed.
//!
//! A revision is written to the store as a whole, so every member holds all its tombstones at once,
//! and again if it replays the entry. The result is an estimate: the keys may change before the
//! request is applied.

use keystead_mvcc::{Read as _, ReadError, Store};
use keystead_proto::etcdserverpb::request_op::Request;
use keystead_proto::etcdserverpb::{DeleteRangeRequest, RequestOp, TxnRequest};

use crate::Refusal;

/// What a deleted key takes until its flush is complete, beside two copies of the key: its packed
/// row, and its part of the pages that LMDB writes.
const TOMBSTONE_BYTES: u64 = 90;

/// Whether a transaction may delete a range of keys. It looks only at the request.
pub fn has_range(request: &TxnRequest) -> bool {
    let is_range = |op: &RequestOp| match &op.request {
        Some(Request::RequestDeleteRange(delete)) => !delete.range_end.is_empty(),
        Some(Request::RequestTxn(nested)) => has_range(nested),
        _ => false,
    };
    request.success.iter().chain(&request.failure).any(is_range)
}

/// Checks that the range deletes of each branch fit into `limit_bytes`. It reads only the index.
///
/// # Errors
/// [`Refusal::DeletionTooLarge`], and the errors of reading the store.
pub fn check(store: &Store, request: &TxnRequest, limit_bytes: u64) -> Result<(), Refusal> {
    let all = Room {
        keys: 0,
        left_bytes: limit_bytes,
    };
    all.after_txn(store, request).map(drop)
}

/// The keys so far, and the memory that they leave.
#[derive(Clone, Copy)]
struct Room {
    keys: u64,
    left_bytes: u64,
}

impl Room {
    /// It is not known yet which branch will run, so the larger one counts.
    fn after_txn(self, store: &Store, request: &TxnRequest) -> Result<Self, Refusal> {
        let step = |room: Self, op: &RequestOp| match &op.request {
            Some(Request::RequestDeleteRange(delete)) if !delete.range_end.is_empty() => {
                room.after_delete(store, delete)
            }
            Some(Request::RequestTxn(nested)) => room.after_txn(store, nested),
            _ => Ok(room),
        };
        let success = request.success.iter().try_fold(self, step)?;
        let failure = request.failure.iter().try_fold(self, step)?;
        Ok(std::cmp::min_by_key(success, failure, |it| it.left_bytes))
    }

    fn after_delete(self, store: &Store, delete: &DeleteRangeRequest) -> Result<Self, Refusal> {
        loop {
            let (mut room, mut fits) = (self, true);
            let scan = store.scan(&delete.key, &delete.range_end, store.current());
            let scanned = scan.metas(0, |key, _| {
                let bytes = TOMBSTONE_BYTES + 2 * key.len() as u64;
                fits = bytes <= room.left_bytes;
                if fits {
                    room.keys += 1;
                    room.left_bytes -= bytes;
                }
                Ok(fits)
            });
            match scanned {
                // A compaction has passed the scan's revision.
                Err(ReadError::Compacted) => {}
                Err(error) => return Err(error.into()),
                Ok(()) if fits => return Ok(room),
                Ok(()) => return Err(Refusal::DeletionTooLarge { keys: room.keys }),
            }
        }
    }
}
