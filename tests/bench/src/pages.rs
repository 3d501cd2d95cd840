//! Lists a prefix in pages at one revision, as Kubernetes does.

use std::time::{Duration, Instant};

use anyhow::Result;
use bytes::Bytes;
use keystead_proto::etcdserverpb::{RangeRequest, RangeResponse};
use prost::Message;

use crate::wire::{Connection, Rpc, frame};

/// The number of keys in a page.
pub const PAGE_KEYS: i64 = 500;

/// Gives each page to `visit`, with the time that it took. `range` is the RPC. Returns the revision
/// of the list.
pub async fn list(
    connection: &mut Connection,
    range: &Rpc,
    prefix: &[u8],
    mut visit: impl FnMut(&RangeResponse, Duration),
) -> Result<i64> {
    let mut request = RangeRequest {
        key: Bytes::copy_from_slice(prefix),
        range_end: prefix_end(prefix),
        limit: PAGE_KEYS,
        ..Default::default()
    };
    loop {
        let begin = Instant::now();
        let page = RangeResponse::decode(connection.call(range, frame(&request)).await?)?;
        visit(&page, begin.elapsed());
        if request.revision == 0 {
            request.revision = page.header.as_ref().map_or(0, |header| header.revision);
        }
        match page.kvs.last() {
            Some(last) if page.more => request.key = [&last.key[..], b"\0"].concat().into(),
            _ => return Ok(request.revision),
        }
    }
}

/// The end of the range of a prefix that ends with a slash.
pub fn prefix_end(prefix: &[u8]) -> Bytes {
    let stem = prefix.strip_suffix(b"/").unwrap_or(prefix);
    [stem, b"0"].concat().into()
}
