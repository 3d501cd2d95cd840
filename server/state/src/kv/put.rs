//! Put, as a request of its own or as part of a transaction.

use keystead_mvcc::{Read, Txn};
use keystead_proto::etcdserverpb::{PutRequest, PutResponse};

use super::range::{decode_row, key_value, latest};
use crate::Refusal;
use crate::error::ApplyError;
use crate::header::header;
use crate::lease::LeaseTable;
use crate::response_budget::{ROW_BYTES, ResponseBudget};

/// Applies a put outside of a transaction.
pub(crate) fn put(
    txn: &mut Txn<'_>,
    lease_table: &LeaseTable,
    request: &PutRequest,
    response_budget: &mut ResponseBudget,
) -> Result<PutResponse, ApplyError> {
    verify_lease(lease_table, request)?;
    verify_key(txn, request)?;
    write(txn, lease_table, request, response_budget)
}

/// Checks a put before its transaction writes anything. The order of the checks is etcd's; outside
/// of a transaction etcd uses the other order.
pub(crate) fn verify(
    read: &impl Read,
    lease_table: &LeaseTable,
    request: &PutRequest,
) -> Result<(), ApplyError> {
    verify_key(read, request)?;
    verify_lease(lease_table, request)
}

/// Writes the key. Only reading the store can fail, and that happens before the write.
///
/// With `ignore_value` or `ignore_lease` the key may be missing, if the same transaction has
/// deleted it and [`crate::requests::check`] missed the overlap. The value is then empty and there
/// is no lease. (etcd's members crash on such a transaction.)
pub(crate) fn write(
    txn: &mut Txn<'_>,
    lease_table: &LeaseTable,
    request: &PutRequest,
    response_budget: &mut ResponseBudget,
) -> Result<PutResponse, ApplyError> {
    let before = if request.ignore_value || request.prev_kv {
        latest(txn, &request.key)?
    } else {
        None
    };
    let value = match &before {
        Some(row) if request.ignore_value => key_value(row)?.value,
        _ => &request.value,
    };
    let lease = if request.ignore_lease {
        txn.meta(&request.key)?.map_or(0, |meta| meta.lease)
    } else {
        request.lease
    };

    let replaced = txn.put(&request.key, value, lease);
    lease_table.move_key(&request.key, replaced.map_or(0, |meta| meta.lease), lease);

    let prev_kv = before
        .filter(|row| request.prev_kv && response_budget.spend(row.payload.len() + ROW_BYTES))
        .map(decode_row)
        .transpose()?;
    Ok(PutResponse {
        header: Some(header(txn.current())),
        prev_kv,
    })
}

fn verify_lease(lease_table: &LeaseTable, request: &PutRequest) -> Result<(), ApplyError> {
    if request.lease != 0 && lease_table.get(request.lease).is_none() {
        return Err(Refusal::LeaseNotFound.into());
    }
    Ok(())
}

fn verify_key(read: &impl Read, request: &PutRequest) -> Result<(), ApplyError> {
    if (request.ignore_value || request.ignore_lease) && read.meta(&request.key)?.is_none() {
        return Err(Refusal::KeyNotFound.into());
    }
    Ok(())
}
