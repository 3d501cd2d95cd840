//! DeleteRange, as a request of its own or as part of a transaction.

use keystead_mvcc::{Read, ReadError, Txn};
use keystead_proto::etcdserverpb::{DeleteRangeRequest, DeleteRangeResponse, RangeRequest};

use super::range;
use crate::ResponseBudget;
use crate::header::header;
use crate::lease::LeaseTable;

/// Deletes the keys of a range, in order. Only reading the previous values can fail, and that
/// happens before the first write.
pub(crate) fn delete_range(
    txn: &mut Txn<'_>,
    lease_table: &LeaseTable,
    request: &DeleteRangeRequest,
    response_budget: &mut ResponseBudget,
) -> Result<DeleteRangeResponse, ReadError> {
    let (key, end) = (&request.key, &request.range_end);
    let prev_kvs = match previous_values(request) {
        Some(previous) => {
            range::select(txn, &previous, response_budget)?
                .decode()?
                .kvs
        }
        None => Vec::new(),
    };
    let deleted = txn.delete_range(key, end, &mut |key, meta| lease_table.detach(key, meta));
    Ok(DeleteRangeResponse {
        header: Some(header(txn.current())),
        deleted: deleted as i64,
        prev_kvs,
    })
}

/// The range whose rows the response contains, if the request asks for them.
pub(crate) fn previous_values(request: &DeleteRangeRequest) -> Option<RangeRequest> {
    request.prev_kv.then(|| RangeRequest {
        key: request.key.clone(),
        range_end: request.range_end.clone(),
        ..RangeRequest::default()
    })
}
