//! Reads entries: recent ones from memory, others from their segments, with their checksums
//! verified.
//!
//! Runs on the caller's thread. A segment is not recycled while a reader uses it, so a concurrent
//! purge is harmless.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use keystead_checksum::crc32c;

use super::entry::{Entry, EntryId};
use super::error::WalError;
use super::index::{Location, PayloadSource};
use super::segment::Segment;
use super::{Shared, WalState};

/// The largest range of one read from disk. Bounds the memory of a reader with a long range.
const SPAN_BYTES_MAX: u64 = 1 << 20;
/// Reading across a gap of up to this size (a batch's header and records) costs less than a second
/// call.
const GAP_BYTES_MAX: u64 = 4 << 10;

struct PlannedRead {
    id: EntryId,
    from: ReadFrom,
}

enum ReadFrom {
    Memory(Bytes),
    Disk(Arc<Segment>, Location),
}

pub(super) fn read(
    shared: &Shared,
    range: Range<u64>,
    max_bytes: usize,
) -> Result<Vec<Entry>, WalError> {
    let planned = plan(&shared.state.lock(), range, max_bytes);
    let mut entries = Vec::with_capacity(planned.len());
    let mut rest = &planned[..];
    while let Some(next) = rest.first() {
        let taken = match &next.from {
            ReadFrom::Memory(payload) => {
                entries.push(Entry {
                    id: next.id,
                    payload: payload.clone(),
                });
                1
            }
            ReadFrom::Disk(segment, _) => {
                read_run(shared, segment, &run_on_disk(rest), &mut entries)?
            }
        };
        rest = &rest[taken..];
    }
    Ok(entries)
}

pub(super) fn read_recent(
    shared: &Shared,
    range: Range<u64>,
    max_bytes: usize,
) -> Option<Vec<Entry>> {
    let planned = plan(&shared.state.lock(), range, max_bytes);
    let entry = |planned: PlannedRead| match planned.from {
        ReadFrom::Memory(payload) => Some(Entry {
            id: planned.id,
            payload,
        }),
        ReadFrom::Disk(..) => None,
    };
    planned.into_iter().map(entry).collect()
}

fn plan(state: &WalState, range: Range<u64>, max_bytes: usize) -> Vec<PlannedRead> {
    let held = state.index.range();
    let mut planned = Vec::new();
    let mut bytes = 0;
    for index in range.start.max(held.start)..range.end.min(held.end) {
        let Some((id, found)) = state.index.find(index) else {
            break;
        };
        let (len, from) = match found {
            PayloadSource::Payload(payload) => (payload.len(), ReadFrom::Memory(payload)),
            PayloadSource::Stored(location) => match state.segments.get(&location.segment) {
                Some(segment) => (
                    location.len as usize,
                    ReadFrom::Disk(segment.clone(), location),
                ),
                None => break,
            },
        };
        if !planned.is_empty() && bytes + len > max_bytes {
            break;
        }
        bytes += len;
        planned.push(PlannedRead { id, from });
    }
    planned
}

/// The first entries that one read from their segment can return.
fn run_on_disk(planned: &[PlannedRead]) -> Vec<(EntryId, Location)> {
    let mut run: Vec<(EntryId, Location)> = Vec::new();
    for next in planned {
        let ReadFrom::Disk(_, location) = &next.from else {
            break;
        };
        if let (Some((_, first)), Some((_, last))) = (run.first(), run.last()) {
            let gap = location.offset.checked_sub(last.end());
            let near =
                location.segment == first.segment && gap.is_some_and(|gap| gap <= GAP_BYTES_MAX);
            if !near || location.end() - first.offset > SPAN_BYTES_MAX {
                break;
            }
        }
        run.push((next.id, *location));
    }
    run
}

/// Reads these entries with one call. Returns their number.
fn read_run(
    shared: &Shared,
    segment: &Segment,
    run: &[(EntryId, Location)],
    entries: &mut Vec<Entry>,
) -> Result<usize, WalError> {
    let start = run.first().map_or(0, |(_, location)| location.offset);
    let end = run.last().map_or(start, |(_, location)| location.end());
    let mut bytes = vec![0; (end - start) as usize];
    let file = || shared.files.path(&segment.name());
    let failed = |source: io::Error| WalError::Read {
        file: file(),
        source: Arc::new(source),
    };
    segment
        .file
        .read_exact_at(&mut bytes, start)
        .map_err(failed)?;

    let bytes = Bytes::from(bytes);
    for (id, location) in run {
        let payload =
            bytes.slice((location.offset - start) as usize..(location.end() - start) as usize);
        if crc32c(&payload) != location.crc {
            return Err(WalError::Damaged {
                index: id.index,
                file: file(),
                offset: location.offset,
            });
        }
        entries.push(Entry { id: *id, payload });
    }
    Ok(run.len())
}
