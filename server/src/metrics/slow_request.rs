//! Logs slow requests with etcd's texts and fields: `request stats` for a unary call that took
//! longer than `--warning-unary-request-duration`, and `apply request took too long` for a read
//! that took longer than `--warning-apply-duration`. With `--log-level=debug`, every call is logged
//! as `request stats`.

use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use keystead_proto::etcdserverpb::{
    DeleteRangeRequest, DeleteRangeResponse, PutRequest, RangeRequest, TxnResponse,
};
use keystead_state::{loggable, nesting, txn};
use prost::Message;
use prost_types::Timestamp;

use crate::rpc::KvOperation;

/// Stands for `--max-txn-ops` when a transaction is decoded for the log. A far larger one is logged
/// without its content, because it may have been refused for the memory that decoding takes.
const LOGGED_TXN_OPS: usize = 32;

/// A finished call.
pub(super) struct Stats<'a> {
    pub(super) path: &'a str,
    pub(super) operation: Option<KvOperation>,
    pub(super) remote: Option<SocketAddr>,
    pub(super) user: Option<&'a str>,
    pub(super) took: Duration,
    /// The request message. The response is empty if the call was refused.
    pub(super) request: &'a Bytes,
    pub(super) response: &'a [u8],
}

/// The sizes in the log line of KV calls. etcd logs -1 for all others.
struct Sizes {
    request_count: i64,
    request_size: i64,
    response_count: i64,
    content: String,
}

/// The only field of a RangeResponse that is logged. Decoding this type skips the keys and values.
#[derive(Clone, PartialEq, Message)]
struct Counted {
    #[prost(int64, tag = "4")]
    count: i64,
}

macro_rules! log_stats {
    ($level:ident, $stats:expr) => {{
        let stats = $stats;
        let line = line(stats);
        tracing::$level!(
            "start time" = %Timestamp::from(SystemTime::now() - stats.took),
            "time spent" = ?stats.took,
            remote = line.remote,
            user = stats.user,
            "response type" = stats.path,
            "request count" = line.sizes.request_count,
            "request size" = line.sizes.request_size,
            "response count" = line.sizes.response_count,
            "response size" = line.response_size,
            "request content" = line.sizes.content,
            "request stats"
        );
    }};
}

/// Logs a slow call as a warning.
#[cold]
pub(super) fn warn(stats: &Stats<'_>) {
    log_stats!(warn, stats);
}

/// Logs any call for debugging.
#[cold]
pub(super) fn debug(stats: &Stats<'_>) {
    log_stats!(debug, stats);
}

/// Logs a slow call as a warning if it only read keys. Returns true if it did.
#[cold]
pub(super) fn warn_of_read(stats: &Stats<'_>, expected: Duration) -> bool {
    let request = stats.request.clone();
    let read = match stats.operation {
        Some(KvOperation::Range) => RangeRequest::decode(request)
            .map(|request| ("read-only range ", loggable::range(&request)))
            .ok(),
        Some(KvOperation::Txn) => nesting::decode_request(&request, LOGGED_TXN_OPS)
            .ok()
            .filter(txn::is_read_only)
            .map(|request| ("read-only txn ", loggable::txn(&request))),
        _ => None,
    };
    let Some((prefix, request)) = read else {
        return false;
    };
    tracing::warn!(
        took = ?stats.took,
        "expected-duration" = ?expected,
        remote = stats.remote.map(|address| address.to_string()),
        user = stats.user,
        prefix,
        request,
        response = format!("size:{}", stats.response.len()),
        "apply request took too long"
    );
    true
}

/// The fields of the log line except the times.
struct Line {
    remote: String,
    sizes: Sizes,
    response_size: i64,
}

fn line(stats: &Stats<'_>) -> Line {
    let sizes = sizes(stats);
    let response_size = match &sizes {
        Some(_) => stats.response.len() as i64,
        None => -1,
    };
    Line {
        remote: match stats.remote {
            Some(address) => address.to_string(),
            None => "@".to_owned(),
        },
        sizes: sizes.unwrap_or(Sizes {
            request_count: -1,
            request_size: -1,
            response_count: -1,
            content: String::new(),
        }),
        response_size,
    }
}

fn sizes(stats: &Stats<'_>) -> Option<Sizes> {
    let request = stats.request.clone();
    let request_size = request.len() as i64;
    let sizes = |request_count, response_count, content| Sizes {
        request_count,
        request_size,
        response_count,
        content,
    };
    Some(match stats.operation? {
        KvOperation::Range => {
            let count = Counted::decode(stats.response).ok()?.count;
            let request = RangeRequest::decode(request).ok()?;
            sizes(0, count, loggable::range(&request))
        }
        KvOperation::Put => {
            let request = PutRequest::decode(request).ok()?;
            sizes(1, 0, loggable::put(&request))
        }
        KvOperation::DeleteRange => {
            let deleted = DeleteRangeResponse::decode(stats.response).ok()?.deleted;
            let request = DeleteRangeRequest::decode(request).ok()?;
            sizes(0, deleted, loggable::delete_range(&request))
        }
        KvOperation::Txn => {
            let succeeded = TxnResponse::decode(stats.response).ok()?.succeeded;
            let request = nesting::decode_request(&request, LOGGED_TXN_OPS).ok()?;
            let branch = if succeeded {
                &request.success
            } else {
                &request.failure
            };
            Sizes {
                request_size: branch.iter().map(|it| it.encoded_len() as i64).sum(),
                ..sizes(branch.len() as i64, 0, loggable::txn(&request))
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use keystead_proto::etcdserverpb::RangeResponse;
    use keystead_proto::mvccpb::KeyValue;

    #[test]
    fn the_log_line_of_a_range_has_its_count_and_sizes() {
        let request = RangeRequest {
            key: "a".into(),
            ..RangeRequest::default()
        };
        let response = RangeResponse {
            kvs: vec![KeyValue::default()],
            count: 12,
            ..RangeResponse::default()
        };
        let sizes = sizes(&Stats {
            path: "/etcdserverpb.KV/Range",
            operation: Some(KvOperation::Range),
            remote: None,
            user: None,
            took: Duration::ZERO,
            request: &request.encode_to_vec().into(),
            response: &response.encode_to_vec(),
        })
        .expect("a range has sizes");
        assert_eq!((sizes.request_size, sizes.response_count), (3, 12));
        assert_eq!(sizes.content, "key:\"a\" ");
    }
}
