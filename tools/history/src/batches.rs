//! Reads many single keys or small ranges in few transactions.

use bytes::Bytes;
use keystead_client::{
    Client, Error, KeyRange, KeyValue, Kind, Op, OpResult, Range, RangeResult, Txn,
};

/// The operations of one transaction: what servers allow by default.
const OPERATIONS: usize = 128;

/// Whether the server has refused a transaction that it may take in parts.
pub(crate) fn is_too_large(error: &Error) -> bool {
    error.kind == Kind::TooLarge || error.message.contains("too many operations")
}

/// Each key as it was at `revision`, or as it is for 0. In the order of `keys`.
pub(crate) async fn read(
    client: &Client,
    keys: &[Bytes],
    revision: i64,
) -> Result<Vec<Option<KeyValue>>, Error> {
    let request = |key: &Bytes| Range {
        revision,
        ..Range::new(KeyRange::key(key.clone()))
    };
    read_each(client, keys, request, |mut found| found.kvs.pop()).await
}

/// Sends the `request` of each name, and returns what `keep` takes from its result, in their order.
pub(crate) async fn read_each<T: Default>(
    client: &Client,
    mut names: &[Bytes],
    request: impl Fn(&Bytes) -> Range,
    keep: impl Fn(RangeResult) -> T,
) -> Result<Vec<T>, Error> {
    let (mut found, mut most) = (Vec::with_capacity(names.len()), OPERATIONS);
    while !names.is_empty() {
        let (some, rest) = names.split_at(most.min(names.len()));
        let reads = some.iter().map(&request).map(Op::Range);
        match client.txn(Txn::default().then(reads)).await {
            Ok(response) => {
                found.extend(response.results.into_iter().map(|result| match result {
                    OpResult::Range(range) => keep(range),
                    _ => T::default(),
                }));
                names = rest;
            }
            Err(error) if is_too_large(&error) && some.len() > 1 => most = some.len() / 2,
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}
