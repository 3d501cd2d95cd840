//! The transaction that writes a key if it is unchanged, and reads it otherwise.

use bytes::Bytes;
use keystead_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use keystead_proto::etcdserverpb::request_op::Request as Operation;
use keystead_proto::etcdserverpb::response_op::Response;
use keystead_proto::etcdserverpb::{Compare, RangeRequest, RequestOp, TxnRequest, TxnResponse};

/// Runs `write` if `key` has the mod revision `revision`, which is 0 for a missing key.
pub fn if_unchanged(key: Bytes, revision: i64, write: Operation) -> TxnRequest {
    let compare = Compare {
        result: CompareResult::Equal as i32,
        target: CompareTarget::Mod as i32,
        key: key.clone(),
        target_union: Some(TargetUnion::ModRevision(revision)),
        ..Default::default()
    };
    let read = RangeRequest {
        key,
        ..Default::default()
    };
    TxnRequest {
        compare: vec![compare],
        success: vec![RequestOp {
            request: Some(write),
        }],
        failure: vec![RequestOp {
            request: Some(Operation::RequestRange(read)),
        }],
    }
}

/// The revision of the write, or else the mod revision that the read has found.
pub fn mod_revision(response: &TxnResponse) -> i64 {
    let first = response.responses.first();
    match first.and_then(|operation| operation.response.as_ref()) {
        Some(Response::ResponseRange(range)) => range.kvs.first().map_or(0, |kv| kv.mod_revision),
        _ => response.header.as_ref().map_or(0, |header| header.revision),
    }
}
