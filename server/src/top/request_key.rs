//! Finds the key that an encoded request is about, without decoding the request or allocating.

use std::iter;

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

use crate::rpc::KvOperation;

/// Guarded writes and `once` each wrap the user's transaction in another one.
const TXN_LEVELS: usize = 4;

/// The key of a request. For a transaction, it is that of its first write, or else of its first
/// read or comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequestKey<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) is_write: bool,
}

impl<'a> RequestKey<'a> {
    /// None if the request has no key.
    pub(crate) fn of(operation: KvOperation, request: &'a [u8]) -> Option<Self> {
        match operation {
            KvOperation::Range => Self::in_field(1, request, false),
            KvOperation::Put | KvOperation::DeleteRange => Self::in_field(1, request, true),
            KvOperation::Txn => Self::of_txn(request, TXN_LEVELS),
        }
    }

    fn in_field(number: u32, message: &'a [u8], is_write: bool) -> Option<Self> {
        let (_, key) = fields(message).find(|(found, _)| *found == number)?;
        Some(Self { key, is_write })
    }

    fn of_txn(txn: &'a [u8], levels: usize) -> Option<Self> {
        let (mut read, mut compared) = (None, None);
        for (number, message) in fields(txn) {
            if number == 1 {
                compared = compared.or_else(|| Self::in_field(3, message, false));
                continue;
            }
            let found = match fields(message).next() {
                Some((1, range)) => Self::in_field(1, range, false),
                Some((2 | 3, write)) => Self::in_field(1, write, true),
                Some((4, nested)) if levels > 1 => Self::of_txn(nested, levels - 1),
                _ => None,
            };
            if found.is_some_and(|it| it.is_write) {
                return found;
            }
            read = read.or(found);
        }
        read.or(compared)
    }
}

/// The fields of a message that have a length, with their numbers, up to the first malformed one.
fn fields(mut message: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    iter::from_fn(move || {
        while !message.is_empty() {
            let (number, kind) = decode_key(&mut message).ok()?;
            if kind == WireType::LengthDelimited {
                let length = usize::try_from(decode_varint(&mut message).ok()?).ok()?;
                return Some((number, message.split_off(..length)?));
            }
            skip_field(kind, number, &mut message, DecodeContext::default()).ok()?;
        }
        None
    })
}

#[cfg(test)]
mod tests {
    use keystead_proto::etcdserverpb::request_op::Request;
    use keystead_proto::etcdserverpb::{Compare, PutRequest, RangeRequest, RequestOp, TxnRequest};
    use prost::Message as _;

    use super::*;

    fn txn(requests: Vec<Request>) -> TxnRequest {
        let success = requests.into_iter().map(Some);
        TxnRequest {
            compare: vec![Compare {
                target: 1,
                key: "compared".into(),
                ..Compare::default()
            }],
            success: success.map(|request| RequestOp { request }).collect(),
            failure: Vec::new(),
        }
    }

    #[test]
    fn a_transaction_counts_for_its_first_write_or_else_for_its_first_read() {
        let read = Request::RequestRange(RangeRequest {
            key: "read".into(),
            ..RangeRequest::default()
        });
        let write = Request::RequestPut(PutRequest {
            key: "written".into(),
            ..PutRequest::default()
        });
        let nested = Request::RequestTxn(txn(vec![write]));
        for (requests, key, is_write) in [
            (vec![], "compared", false),
            (vec![read.clone()], "read", false),
            (vec![read, nested], "written", true),
        ] {
            let (encoded, key) = (txn(requests).encode_to_vec(), key.as_bytes());
            let found = RequestKey::of(KvOperation::Txn, &encoded);
            assert_eq!(found, Some(RequestKey { key, is_write }));
            assert_eq!(RequestKey::of(KvOperation::Txn, &encoded[..5]), None);
        }
    }
}
