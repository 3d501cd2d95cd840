//! Reads many single keys in few transactions.

use bytes::Bytes;
use keystead_client::{Client, Error, KeyRange, KeyValue, Kind, Op, OpResult, Range, Txn};

/// The operations of one transaction: what servers allow by default.
const OPERATIONS: usize = 128;

/// Whether the server has refused a transaction that it may take in parts.
pub(crate) fn is_too_large(error: &Error) -> bool {
    error.kind == Kind::TooLarge || error.message.contains("too many operations")
}

/// Each key as it was at `revision`, or as it is for 0. In the order of `keys`.
pub(crate) async fn read(
    client: &Client,
    mut keys: &[Bytes],
    revision: i64,
) -> Result<Vec<Option<KeyValue>>, Error> {
    let (mut found, mut most) = (Vec::with_capacity(keys.len()), OPERATIONS);
    while !keys.is_empty() {
        let (some, rest) = keys.split_at(most.min(keys.len()));
        let reads = some.iter().map(|key| {
            Op::Range(Range {
                revision,
                ..Range::new(KeyRange::key(key.clone()))
            })
        });
        match client.txn(Txn::default().then(reads)).await {
            Ok(response) => {
                found.extend(response.results.into_iter().map(|result| match result {
                    OpResult::Range(mut range) => range.kvs.pop(),
                    _ => None,
                }));
                keys = rest;
            }
            Err(error) if is_too_large(&error) && some.len() > 1 => most = some.len() / 2,
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}
