//! Lists the changes of a range of keys, newest first, with their authors.

use bytes::Bytes;
use keystead_mvcc::{KeyValueRef, Read, Revision, Row, Store};
use keystead_proto::history::{Change, ChangesRequest, ChangesResponse};
use prost::Message;

use crate::kv::range::damaged;
use crate::stamp;
use crate::{Format, Reader, Refusal};

/// The most changes in one response. Each response visits all keys of its range, so a long listing
/// needs large pages.
const PAGE_CHANGES: usize = 10_000;
/// A response ends with the change that reaches this size.
const PAGE_BYTES: usize = 1 << 20;

/// Serves a request whose permissions the caller has checked. It may wait for the disk.
///
/// # Errors
/// A row is damaged or cannot be read.
pub fn changes(reader: &Reader, request: &ChangesRequest) -> Result<ChangesResponse, Refusal> {
    let (store, revision) = (reader.store(), reader.store().current());
    let limit = match request.limit as usize {
        0 => PAGE_CHANGES,
        limit => limit.min(PAGE_CHANGES),
    };
    let mut before = Revision::new(revision.saturating_add(1), 0);
    if request.before_revision > 0 {
        before = before.min(Revision::new(request.before_revision, request.before_index));
    }
    let within = Revision::new(request.min_revision, 0)..before;
    let versions = store.versions(&request.key, &request.range_end, within, limit + 1);
    let (mut changes, mut bytes, mut more) = (Vec::new(), 0, versions.len() > limit);
    for version in versions.into_iter().take(limit) {
        if bytes >= PAGE_BYTES {
            more = true;
            break;
        }
        if let Some(row) = store.row(version)? {
            let change = change(store, &row)?;
            bytes += change.encoded_len();
            changes.push(change);
        }
    }
    Ok(ChangesResponse {
        changes,
        more,
        revision,
        compacted: store.compacted().max(0),
        enabled: reader.format() >= Format::AUTHORS,
    })
}

fn change(store: &Store, row: &Row) -> Result<Change, Refusal> {
    let deleted = row.previous.filter(|_| row.tombstone);
    let deleted = deleted.map(|it| store.row(it)).transpose()?.flatten();
    let described = deleted.as_ref().unwrap_or(row);
    let kv = KeyValueRef::decode(&described.payload).map_err(|_| damaged(described.revision))?;
    Ok(Change {
        revision: row.revision.main,
        index: row.revision.sub,
        // A slice would keep the value in memory.
        key: Bytes::copy_from_slice(kv.key),
        deleted: row.tombstone,
        create_revision: kv.create_revision,
        version: kv.version,
        lease: kv.lease,
        value_bytes: kv.value.len() as u64,
        author: stamp::author(&row.stamp),
    })
}
