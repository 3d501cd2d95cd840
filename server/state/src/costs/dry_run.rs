//! Finds the size of a write's response before the write is proposed, so that it can wait for
//! memory, or be refused while it has changed nothing.
//!
//! The result is an estimate: the state may change before the write is applied, and the write's own
//! changes are ignored.

use keystead_mvcc::{Read, ReadError};
use keystead_proto::etcdserverpb::request_op::Request;
use keystead_proto::etcdserverpb::{RangeRequest, RequestOp, TxnRequest};

use super::cost_estimate::sum;
use crate::kv::delete_range::previous_values;
use crate::kv::range;
use crate::kv::txn::{all_hold, branch};
use crate::{Refusal, ResponseBudget};

/// A write whose response has at most this many rows is not worth a second read.
const FEW_ROWS: u64 = 8;

/// Whether the response to a transaction may have more than a few rows. It looks only at the
/// request.
pub fn is_needed(request: &TxnRequest) -> bool {
    max_rows(request) > FEW_ROWS
}

/// Reads what the response to a transaction would contain now, and counts it in `response_budget`.
/// Writes nothing.
///
/// # Errors
/// [`Refusal::ResponseTooLarge`]. Other errors are left to the write itself.
pub fn measure_response(
    read: &impl Read,
    request: &TxnRequest,
    response_budget: &mut ResponseBudget,
) -> Result<(), Refusal> {
    let _refused_when_applied = read_all(read, request, response_budget);
    response_budget.check()
}

fn read_all(
    read: &impl Read,
    request: &TxnRequest,
    response_budget: &mut ResponseBudget,
) -> Result<(), ReadError> {
    for op in branch(request, all_hold(read, request)?) {
        if let Some(Request::RequestTxn(nested)) = &op.request {
            read_all(read, nested, response_budget)?;
        } else if let Some(range) = returned_range(op) {
            range::select(read, &range, response_budget)?;
        }
    }
    Ok(())
}

fn max_rows(request: &TxnRequest) -> u64 {
    let of_op = |op: &RequestOp| match (&op.request, returned_range(op)) {
        (Some(Request::RequestTxn(nested)), _) => max_rows(nested),
        (_, None) => 0,
        (_, Some(range)) if range.range_end.is_empty() => 1,
        (_, Some(range)) if range.limit > 0 => range.limit.unsigned_abs(),
        (_, Some(_)) => u64::MAX,
    };
    let of_branch = |ops: &[RequestOp]| sum(ops.iter().map(of_op));
    of_branch(&request.success).max(of_branch(&request.failure))
}

/// The range whose rows the response to an operation contains.
fn returned_range(op: &RequestOp) -> Option<RangeRequest> {
    match op.request.as_ref()? {
        Request::RequestRange(range) => (!range.count_only).then(|| range.clone()),
        Request::RequestDeleteRange(delete) => previous_values(delete),
        Request::RequestPut(put) => put.prev_kv.then(|| RangeRequest {
            key: put.key.clone(),
            ..RangeRequest::default()
        }),
        Request::RequestTxn(_) => None,
    }
}
