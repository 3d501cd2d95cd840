//! Transactions: compares, then one of two lists of operations, which may contain nested
//! transactions.
//!
//! ```text
//! choose    evaluates all compares, also of nested transactions, on the state before the transaction
//! verify    checks leases, keys and revisions of the operations that will run; a refusal has changed nothing
//! execute   runs them in order; ranges see earlier writes; all writes share one revision
//! ```

use keystead_mvcc::{Read, ReadError, Txn};
use keystead_proto::etcdserverpb::request_op::Request;
use keystead_proto::etcdserverpb::response_op::Response;
use keystead_proto::etcdserverpb::{
    RangeRequest, RequestOp, ResponseHeader, ResponseOp, TxnRequest, TxnResponse,
};

use super::compare::holds;
use super::delete_range::delete_range;
use super::{put, range};
use crate::error::ApplyError;
use crate::header::header;
use crate::lease::LeaseTable;
use crate::{Refusal, ResponseBudget};

/// Whether a transaction only reads, so that it need not go through the log. A transaction with a
/// nested one never counts as read-only.
pub fn is_read_only(request: &TxnRequest) -> bool {
    ranges(request).all(|range| range.is_some())
}

/// Whether a member may serve a read-only transaction from its own state, which may be behind the
/// leader. As in etcd, this is so when every operation is a serializable range, and also when there
/// is no operation.
pub fn is_serializable(request: &TxnRequest) -> bool {
    ranges(request).all(|range| range.is_some_and(|range| range.serializable))
}

/// Runs a read-only transaction without the log. Pass a [`View`](keystead_mvcc::View), so that
/// everything is read at one revision.
///
/// # Errors
/// [`Refusal::Compacted`] and [`Refusal::FutureRevision`] when a requested revision cannot be read;
/// [`Refusal::DamagedRow`] and [`Refusal::Storage`] when this member cannot read its rows;
/// [`Refusal::ResponseTooLarge`].
pub fn read(
    read: &impl Read,
    request: &TxnRequest,
    response_budget: &mut ResponseBudget,
) -> Result<TxnResponse, Refusal> {
    let succeeded = all_hold(read, request)?;
    let ops = branch(request, succeeded);
    for op in ops {
        if let Some(Request::RequestRange(range)) = &op.request {
            verify_revision(read, range)?;
        }
    }
    let respond = |op: &RequestOp| match &op.request {
        Some(Request::RequestRange(request)) => execute_range(read, request, response_budget),
        _ => Ok(ResponseOp { response: None }),
    };
    let responses = ops.iter().map(respond).collect::<Result<_, _>>()?;
    response_budget.check()?;
    Ok(TxnResponse {
        header: Some(header(read.current())),
        succeeded,
        responses,
    })
}

/// Applies a transaction.
pub(crate) fn txn(
    txn: &mut Txn<'_>,
    lease_table: &LeaseTable,
    request: &TxnRequest,
    response_budget: &mut ResponseBudget,
) -> Result<TxnResponse, ApplyError> {
    let mut path = Vec::with_capacity(1);
    choose(txn, request, &mut path)?;
    verify(txn, lease_table, request, &mut Path(path.iter()))?;
    let mut path = Path(path.iter());
    let mut response = execute(txn, lease_table, request, &mut path, response_budget)?;
    assert_eq!(path.0.len(), 0, "a chosen branch has not run");
    response.header = Some(header(txn.current()));
    Ok(response)
}

/// For each transaction that runs, nested ones included, whether its compares succeeded. In the
/// order of execution.
struct Path<'a>(std::slice::Iter<'a, bool>);

impl Path<'_> {
    fn step(&mut self) -> bool {
        *self
            .0
            .next()
            .expect("`choose` visited the same transactions")
    }
}

fn choose(read: &impl Read, request: &TxnRequest, path: &mut Vec<bool>) -> Result<(), ReadError> {
    let succeeded = all_hold(read, request)?;
    path.push(succeeded);
    for op in branch(request, succeeded) {
        if let Some(Request::RequestTxn(nested)) = &op.request {
            choose(read, nested, path)?;
        }
    }
    Ok(())
}

fn verify(
    read: &impl Read,
    lease_table: &LeaseTable,
    request: &TxnRequest,
    path: &mut Path<'_>,
) -> Result<(), ApplyError> {
    for op in branch(request, path.step()) {
        match &op.request {
            Some(Request::RequestRange(range)) => verify_revision(read, range)?,
            Some(Request::RequestPut(request)) => put::verify(read, lease_table, request)?,
            Some(Request::RequestTxn(nested)) => verify(read, lease_table, nested, path)?,
            Some(Request::RequestDeleteRange(_)) | None => {}
        }
    }
    Ok(())
}

fn execute(
    txn: &mut Txn<'_>,
    lease_table: &LeaseTable,
    request: &TxnRequest,
    path: &mut Path<'_>,
    response_budget: &mut ResponseBudget,
) -> Result<TxnResponse, ApplyError> {
    let succeeded = path.step();
    let ops = branch(request, succeeded);
    let mut responses = Vec::with_capacity(ops.len());
    for op in ops {
        let response = match &op.request {
            Some(Request::RequestRange(request)) => {
                execute_range(txn, request, response_budget)?.response
            }
            Some(Request::RequestPut(request)) => Some(Response::ResponsePut(put::write(
                txn,
                lease_table,
                request,
                response_budget,
            )?)),
            Some(Request::RequestDeleteRange(request)) => Some(Response::ResponseDeleteRange(
                delete_range(txn, lease_table, request, response_budget)?,
            )),
            Some(Request::RequestTxn(nested)) => Some(Response::ResponseTxn(execute(
                txn,
                lease_table,
                nested,
                path,
                response_budget,
            )?)),
            None => None,
        };
        responses.push(ResponseOp { response });
    }
    // As in etcd, the header of a nested transaction stays empty. The caller fills the outer one.
    Ok(TxnResponse {
        header: Some(ResponseHeader::default()),
        succeeded,
        responses,
    })
}

fn execute_range(
    read: &impl Read,
    request: &RangeRequest,
    response_budget: &mut ResponseBudget,
) -> Result<ResponseOp, ReadError> {
    let response = range::select(read, request, response_budget)?.decode()?;
    Ok(ResponseOp {
        response: Some(Response::ResponseRange(response)),
    })
}

/// Checks the revision of a range within a transaction. As in etcd, a negative revision counts as
/// compacted here, not as the latest, and the revision that the transaction itself will make is in
/// the future.
fn verify_revision(read: &impl Read, request: &RangeRequest) -> Result<(), Refusal> {
    match request.revision {
        0 => Ok(()),
        revision if revision > read.current() => Err(Refusal::FutureRevision),
        revision if revision < read.compacted() => Err(Refusal::Compacted),
        _ => Ok(()),
    }
}

pub(crate) fn all_hold(read: &impl Read, request: &TxnRequest) -> Result<bool, ReadError> {
    for compare in &request.compare {
        if !holds(read, compare)? {
            return Ok(false);
        }
    }
    Ok(true)
}

pub(crate) fn branch(request: &TxnRequest, succeeded: bool) -> &[RequestOp] {
    if succeeded {
        &request.success
    } else {
        &request.failure
    }
}

/// The operations of both branches: the range, or `None` for any other operation.
fn ranges(request: &TxnRequest) -> impl Iterator<Item = Option<&RangeRequest>> {
    request
        .success
        .iter()
        .chain(&request.failure)
        .map(|op| match &op.request {
            Some(Request::RequestRange(range)) => Some(range),
            _ => None,
        })
}
