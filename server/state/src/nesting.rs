//! Decodes transactions with deep nesting.
//!
//! prost refuses more than 100 levels of messages, which are 50 nested transactions, to protect the
//! stack. Transactions have a higher limit, as in etcd. So a transaction that prost refuses is
//! decoded again by this module. Both the service that receives a transaction and the applier use
//! it, so that the applier can read whatever the service accepted.

use std::ops::RangeInclusive;

use bytes::{Buf, Bytes};
use keystead_proto::etcdserverpb::request_op::Request;
use keystead_proto::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use prost::encoding::{self, DecodeContext, decode_key, skip_field};
use prost::{DecodeError, Message};

/// How many transactions may be nested in each other. Each needs at least one of the allowed
/// operations (see [`crate::requests::check::txn`]), so etcd accepts at most 129 by default. More
/// levels would need more stack.
pub const MAX_NESTED_TXNS: usize = 256;

/// A request may have so many times the operations of one path in all its branches together. A
/// decoded operation takes about 100 bytes, an encoded one as few as two.
const PATHS_PER_REQUEST: usize = 1024;

/// Why a message could not be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Undecodable {
    /// More than [`MAX_NESTED_TXNS`] transactions are nested in each other.
    #[error("transactions are nested too deep")]
    TooDeep,
    /// A client's transaction has too many operations to decode them.
    #[error("the transaction has too many operations")]
    TooManyOps,
    /// The bytes are not a valid message.
    #[error(transparent)]
    Malformed(#[from] DecodeError),
}

/// Like [`decode_txn`], for a client's request. It counts the operations before it allocates them.
/// `max_ops` is the limit of [`crate::requests::check::txn`].
///
/// # Errors
/// Every kind of [`Undecodable`].
pub fn decode_request(message: &Bytes, max_ops: usize) -> Result<TxnRequest, Undecodable> {
    let most = max_ops.saturating_mul(PATHS_PER_REQUEST);
    if message.len() / 2 > most && count_ops(message.clone(), MAX_NESTED_TXNS)? > most {
        return Err(Undecodable::TooManyOps);
    }
    decode_txn(message)
}

/// The compares and operations of a transaction and of those in it.
fn count_ops(mut message: Bytes, levels: usize) -> Result<usize, Undecodable> {
    let below = levels.checked_sub(1).ok_or(Undecodable::TooDeep)?;
    let mut count = 0;
    while let Some((tag, mut op)) = next_field(&mut message, 1..=3)? {
        count += 1;
        while tag != 1
            && let Some((_, txn)) = next_field(&mut op, 4..=4)?
        {
            count += count_ops(txn, below)?;
        }
    }
    Ok(count)
}

/// Takes the next field with one of these tags, all of which are messages.
fn next_field(
    message: &mut Bytes,
    tags: RangeInclusive<u32>,
) -> Result<Option<(u32, Bytes)>, DecodeError> {
    while message.has_remaining() {
        let (tag, wire_type) = decode_key(message)?;
        if tags.contains(&tag) {
            let mut field = Bytes::new();
            encoding::bytes::merge(wire_type, &mut field, message, DecodeContext::default())?;
            return Ok(Some((tag, field)));
        }
        skip_field(wire_type, tag, message, DecodeContext::default())?;
    }
    Ok(None)
}

/// Decodes a transaction. Its keys and values share the memory of `message`.
///
/// # Errors
/// [`Undecodable::TooDeep`] and [`Undecodable::Malformed`].
pub fn decode_txn(message: &Bytes) -> Result<TxnRequest, Undecodable> {
    TxnRequest::decode(message.clone()).or_else(|_| nested(message.clone(), MAX_NESTED_TXNS))
}

fn nested(mut message: Bytes, levels: usize) -> Result<TxnRequest, Undecodable> {
    let below = levels.checked_sub(1).ok_or(Undecodable::TooDeep)?;
    let mut txn = TxnRequest::default();
    while let Some((tag, field)) = next_field(&mut message, 1..=3)? {
        match tag {
            1 => txn.compare.push(Compare::decode(field)?),
            2 => txn.success.push(op(field, below)?),
            _ => txn.failure.push(op(field, below)?),
        }
    }
    Ok(txn)
}

fn op(mut message: Bytes, levels: usize) -> Result<RequestOp, Undecodable> {
    let mut request = None;
    while let Some((tag, field)) = next_field(&mut message, 1..=4)? {
        request = Some(match tag {
            1 => Request::RequestRange(RangeRequest::decode(field)?),
            2 => Request::RequestPut(PutRequest::decode(field)?),
            3 => Request::RequestDeleteRange(DeleteRangeRequest::decode(field)?),
            _ => Request::RequestTxn(nested(field, levels)?),
        });
    }
    Ok(RequestOp { request })
}

#[cfg(test)]
mod tests {
    use super::*;
    use keystead_proto::etcdserverpb::compare::TargetUnion;

    fn of(success: Vec<RequestOp>, failure: Vec<RequestOp>) -> TxnRequest {
        let compare = Compare {
            key: "k".into(),
            target_union: Some(TargetUnion::Version(300)),
            ..Default::default()
        };
        TxnRequest {
            compare: vec![compare],
            success,
            failure,
        }
    }

    fn op_of(request: Request) -> RequestOp {
        RequestOp {
            request: Some(request),
        }
    }

    /// A transaction with an operation of each kind, and an empty one.
    fn sample() -> Bytes {
        let put = PutRequest {
            key: "put".into(),
            value: vec![7; 200].into(),
            lease: -1,
            ..Default::default()
        };
        let range = RangeRequest {
            key: "range".into(),
            limit: 5,
            ..Default::default()
        };
        let delete = DeleteRangeRequest {
            key: "delete".into(),
            range_end: "e".into(),
            prev_kv: true,
        };
        let inner = of(
            vec![op_of(Request::RequestPut(put))],
            vec![RequestOp { request: None }],
        );
        let outer = of(
            vec![
                op_of(Request::RequestRange(range)),
                op_of(Request::RequestTxn(inner)),
            ],
            vec![op_of(Request::RequestDeleteRange(delete))],
        );
        outer.encode_to_vec().into()
    }

    /// An encoded message of `depth` transactions, each nested in the previous one.
    fn deep(depth: usize) -> Bytes {
        // Built backwards, so that no level copies the levels inside it.
        let mut reversed = Vec::new();
        for tag in [0x22_u8, 0x12].repeat(depth - 1) {
            let mut head = vec![tag];
            encoding::encode_varint(reversed.len() as u64, &mut head);
            reversed.extend(head.into_iter().rev());
        }
        reversed.into_iter().rev().collect()
    }

    #[test]
    fn messages_that_prost_accepts_decode_to_the_same_transaction() {
        let sample = sample();
        let mut messages: Vec<Bytes> = (0..=sample.len()).map(|end| sample.slice(..end)).collect();
        for bit in 0..sample.len() * 8 {
            let mut flipped = sample.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            messages.push(flipped.into());
        }
        for message in messages {
            assert_eq!(
                nested(message.clone(), MAX_NESTED_TXNS).ok(),
                TxnRequest::decode(message.clone()).ok(),
                "{message:?}"
            );
        }
    }

    #[test]
    fn nested_transactions_are_decoded_up_to_the_limit() {
        for depth in [1, 50, 51, 129, MAX_NESTED_TXNS] {
            let read = decode_txn(&deep(depth)).expect("within the limit");
            let mut found = 1;
            let mut level = &read;
            while let Some(Request::RequestTxn(inner)) =
                level.success.first().and_then(|op| op.request.as_ref())
            {
                level = inner;
                found += 1;
            }
            assert_eq!(found, depth);
        }
        for depth in [MAX_NESTED_TXNS + 1, 100_000] {
            assert_eq!(decode_txn(&deep(depth)), Err(Undecodable::TooDeep));
        }
    }

    #[test]
    fn the_operations_of_all_branches_are_counted_before_they_are_decoded() {
        let request = |ops| {
            let inner = of(Vec::new(), vec![RequestOp::default(); ops]);
            let outer = of(vec![op_of(Request::RequestTxn(inner))], Vec::new());
            decode_request(&outer.encode_to_vec().into(), 2).map(drop)
        };
        assert_eq!(request(2045), Ok(()));
        assert_eq!(request(2046), Err(Undecodable::TooManyOps));
    }

    #[test]
    fn nested_protobuf_groups_are_refused() {
        let groups = Bytes::from(vec![0x2b; 1 << 20]);
        assert!(matches!(
            decode_txn(&groups),
            Err(Undecodable::Malformed(_))
        ));
    }
}
