//! Estimates how many rows a log entry reads from the store's file, where a read may have to wait
//! for the disk.
//!
//! Writes read a row for `prev_kv`, for `ignore_value`, for a compare of values and for a range in
//! a transaction. The applier uses the estimate to choose a thread, so it has no effect on any
//! outcome. It reads only the index.

use keystead_mvcc::Store;
use keystead_proto::etcdserverpb::compare::CompareTarget;
use keystead_proto::etcdserverpb::request_op::Request as Operation;
use keystead_proto::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};

use super::cost_estimate::sum;
use crate::kv::compare::holds;
use crate::kv::range;
use crate::requests::request::{Command, Request, Requests};

/// The most rows that the next entry reads from the file of `store`. `u64::MAX` if that cannot be
/// determined quickly.
pub fn stored_rows(store: &Store, requests: &Requests) -> u64 {
    of_commands(store, &requests.commands)
}

fn of_commands(store: &Store, commands: &[Command]) -> u64 {
    sum(commands.iter().map(|command| match &command.request {
        Request::Put(request) => of_put(store, request),
        Request::DeleteRange(request) => of_delete(store, request),
        Request::Txn(request) => of_txn(store, request),
        Request::Follow(follow) => of_commands(store, &follow.commands),
        _ => 0,
    }))
}

fn of_put(store: &Store, put: &PutRequest) -> u64 {
    if put.prev_kv || put.ignore_value {
        store.stored_rows(&put.key, b"", 0)
    } else {
        0
    }
}

fn of_delete(store: &Store, delete: &DeleteRangeRequest) -> u64 {
    if delete.prev_kv {
        store.stored_rows(&delete.key, &delete.range_end, 0)
    } else {
        0
    }
}

fn of_range(store: &Store, range: &RangeRequest) -> u64 {
    match (range.count_only, range.revision > 0) {
        (true, _) => 0,
        (_, true) if range.range_end.is_empty() => 1,
        (_, true) => u64::MAX,
        _ => store.stored_rows(&range.key, &range.range_end, range::max_rows_read(range)),
    }
}

fn of_txn(store: &Store, txn: &TxnRequest) -> u64 {
    let compares = txn.compare.iter();
    let values = compares.filter(|compare| compare.target == CompareTarget::Value as i32);
    let compared = sum(values.map(|it| store.stored_rows(&it.key, &it.range_end, 0)));
    let branch = |ops: &[RequestOp]| sum(ops.iter().map(|op| of_op(store, op)));
    let failure = if is_current_swap(store, txn) {
        0
    } else {
        branch(&txn.failure)
    };
    compared.saturating_add(branch(&txn.success).max(failure))
}

fn of_op(store: &Store, op: &RequestOp) -> u64 {
    match &op.request {
        Some(Operation::RequestRange(range)) => of_range(store, range),
        Some(Operation::RequestPut(put)) => of_put(store, put),
        Some(Operation::RequestDeleteRange(delete)) => of_delete(store, delete),
        Some(Operation::RequestTxn(txn)) => of_txn(store, txn),
        None => 0,
    }
}

/// Whether a transaction compares a number of one key, reads only that key if it fails, and would
/// succeed now. Every update of Kubernetes is like that. It can fail only if the same entry writes
/// the key first, and then the row is in memory.
fn is_current_swap(store: &Store, txn: &TxnRequest) -> bool {
    let ([compare], [op]) = (&txn.compare[..], &txn.failure[..]) else {
        return false;
    };
    let Some(Operation::RequestRange(read)) = &op.request else {
        return false;
    };
    compare.target != CompareTarget::Value as i32
        && compare.range_end.is_empty()
        && read.key == compare.key
        && read.range_end.is_empty()
        && read.revision == 0
        && holds(store, compare).unwrap_or(false)
}
