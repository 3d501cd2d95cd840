//! Encodes the events of a batch, once for all watchers that get them.
//!
//! An encoded event is the `events` field of a WatchResponse with its tag and length, so a message
//! is a short head followed by copies of its events. The kv of a put is the stored payload,
//! unchanged. An event is encoded with and without the previous version, each when the first
//! watcher needs it.

use std::ops::Range;

use bytes::Bytes;
use keystead_mvcc::{KeyValueRef, Row};
use prost::encoding::{encode_varint, encoded_len_varint};

use super::history::{History, PreviousVersions, previous};

/// The encoded events of one batch of rows.
#[derive(Default)]
pub(super) struct Events {
    arena: Vec<u8>,
    plain: Vec<Option<Range<usize>>>,
    with_previous: Vec<Option<Range<usize>>>,
    /// The previous version of each row, once it is known. Empty until a watcher needs one.
    previous: Vec<Option<Option<Bytes>>>,
    /// The size of those that were read here.
    read_bytes: usize,
}

/// If a large batch made the buffer grow beyond this, it shrinks again.
const ARENA_KEPT_BYTES: usize = 1 << 20;
const KEPT_ROWS: usize = 4096;
/// The previous versions that one batch reads on the shard's thread, outside the budget. A round
/// reads the others.
const READ_BYTES: usize = 2 << 20;

impl Events {
    /// Prepares for a batch of `count` rows.
    pub(super) fn start(&mut self, count: usize) {
        self.plain.resize(count, None);
        self.with_previous.resize(count, None);
    }

    /// Frees the events of the batch.
    pub(super) fn end(&mut self) {
        self.arena.clear();
        self.arena.shrink_to(ARENA_KEPT_BYTES);
        for chunks in [&mut self.plain, &mut self.with_previous] {
            chunks.clear();
            chunks.shrink_to(KEPT_ROWS);
        }
        self.previous.clear();
        self.previous.shrink_to(KEPT_ROWS);
        self.read_bytes = 0;
    }

    /// Returns the encoded size of row `index`. None if its previous version is not among
    /// `versions`, and would have to come from the disk, is one too many or cannot be read. A round
    /// of catch-up then reads it, or reports the error.
    pub(super) fn measure(
        &mut self,
        history: &impl History,
        versions: &PreviousVersions,
        rows: &[Row],
        index: u32,
        with_previous: bool,
    ) -> Option<usize> {
        let (at, row) = (index as usize, &rows[index as usize]);
        if let Some(chunk) = &self.chunks(with_previous)[at] {
            return Some(chunk.len());
        }

        if with_previous {
            self.previous.resize(rows.len(), None);
        }
        if with_previous && self.previous[at].is_none() {
            self.previous[at] = Some(match versions.get(&row.revision) {
                Some(version) => version.clone(),
                None if self.read_bytes >= READ_BYTES => return None,
                None => {
                    let version = history.now(|history| previous(history, row))?.ok()?;
                    self.read_bytes += version.as_ref().map_or(0, Bytes::len);
                    version
                }
            });
        }

        Some(encoded_len(row, self.previous_of(index, with_previous)))
    }

    /// Returns a row that [`Events::measure`] has measured in this form. It is encoded only the
    /// first time.
    pub(super) fn chunk(&mut self, rows: &[Row], index: u32, with_previous: bool) -> &[u8] {
        let chunk = self.chunks(with_previous)[index as usize].clone();
        let chunk = chunk.unwrap_or_else(|| {
            let mut arena = std::mem::take(&mut self.arena);
            let start = arena.len();
            self.encode_into(&mut arena, rows, index, with_previous);
            self.chunks(with_previous)[index as usize] = Some(start..arena.len());
            self.arena = arena;
            start..self.arena.len()
        });
        &self.arena[chunk]
    }

    /// Like [`Events::chunk`], but appends the row to `out` and keeps no copy.
    pub(super) fn encode_into(
        &self,
        out: &mut Vec<u8>,
        rows: &[Row],
        index: u32,
        with_previous: bool,
    ) {
        encode(
            out,
            &rows[index as usize],
            self.previous_of(index, with_previous),
        );
    }

    fn chunks(&mut self, with_previous: bool) -> &mut [Option<Range<usize>>] {
        if with_previous {
            &mut self.with_previous
        } else {
            &mut self.plain
        }
    }

    fn previous_of(&self, index: u32, with_previous: bool) -> Option<&Bytes> {
        let known = self
            .previous
            .get(index as usize)
            .filter(|_| with_previous)?;
        known.as_ref()?.as_ref()
    }
}

/// Returns the key of a row.
pub(super) fn key_of(row: &Row) -> &[u8] {
    KeyValueRef::decode(&row.payload).map_or(&[], |kv| kv.key)
}

const EVENTS: u8 = 11 << 3 | 2;
const TYPE: u8 = 1 << 3;
const DELETE: u8 = 1;
const KV: u8 = 2 << 3 | 2;
const PREV_KV: u8 = 3 << 3 | 2;
const KV_KEY: u8 = 1 << 3 | 2;
const KV_MOD_REVISION: u8 = 3 << 3;

/// The size of a field of `len` bytes, with its tag and length.
fn field_len(len: usize) -> usize {
    1 + encoded_len_varint(len as u64) + len
}

/// The lengths of an event's kv and of the whole event.
fn lengths(row: &Row, previous: Option<&Bytes>) -> (usize, usize) {
    let kv_len = match row.tombstone {
        true => field_len(key_of(row).len()) + 1 + encoded_len_varint(row.revision.main as u64),
        false => row.payload.len(),
    };
    let previous_len = previous.map_or(0, |kv| field_len(kv.len()));
    let type_len = if row.tombstone { 2 } else { 0 };
    (kv_len, type_len + field_len(kv_len) + previous_len)
}

/// The size of a row's event.
pub(super) fn encoded_len(row: &Row, previous: Option<&Bytes>) -> usize {
    field_len(lengths(row, previous).1)
}

/// Appends a row's event to `out`.
pub(super) fn encode(out: &mut Vec<u8>, row: &Row, previous: Option<&Bytes>) {
    let (kv_len, len) = lengths(row, previous);
    out.reserve(field_len(len));
    out.push(EVENTS);
    encode_varint(len as u64, out);
    if row.tombstone {
        out.extend_from_slice(&[TYPE, DELETE]);
    }
    out.push(KV);
    encode_varint(kv_len as u64, out);
    if row.tombstone {
        let key = key_of(row);
        out.push(KV_KEY);
        encode_varint(key.len() as u64, out);
        out.extend_from_slice(key);
        out.push(KV_MOD_REVISION);
        encode_varint(row.revision.main as u64, out);
    } else {
        out.extend_from_slice(&row.payload);
    }
    if let Some(kv) = previous {
        out.push(PREV_KV);
        encode_varint(kv.len() as u64, out);
        out.extend_from_slice(kv);
    }
}
