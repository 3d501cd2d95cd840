//! Opens a log: reads the segments in order, verifies every batch and replays its records.
//!
//! An invalid batch with no newer one after it is an incomplete write from a crash, and the log
//! ends there. If a newer batch follows, the invalid one was durable before, and the log is refused
//! as corrupt. Recovery changes nothing on disk, except that it overwrites the header of an
//! incomplete batch with zeros.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, IoSlice};
use std::sync::Arc;

use bytes::Bytes;
use keystead_checksum::crc32c;

use super::batch::{HEADER_BYTES, Header, SECTOR_BYTES, VERSION};
use super::entry::EntryId;
use super::error::OpenError;
use super::files::Files;
use super::index::LogIndex;
use super::record::{Record, Records, descriptions};
use super::replay::{Chain, Replayed};
use super::segment::{self, Segment};
use super::segment_reader::SegmentReader;

/// No log reaches this generation, sequence number or segment number. Below it, the writer can
/// count on without an overflow.
const COUNTER_LIMIT: u64 = 1 << 63;

/// The recovered log, ready for the writer.
pub(super) struct RecoveredLog {
    pub index: LogIndex,
    pub vote: Option<Bytes>,
    pub committed: Option<EntryId>,
    /// The segments with batches, except `active`.
    pub full: BTreeMap<u64, Arc<Segment>>,
    /// The segment in which the writer continues, and the offset there.
    pub active: Option<(Segment, u64)>,
    /// Segments without batches, numbered after `active`.
    pub ready: VecDeque<Segment>,
    pub next_number: u64,
    pub chain: Option<Chain>,
}

/// Reads the log in `files`.
///
/// # Errors
/// See [`OpenError`]. Nothing stored was changed, except that remains of a crash may have been
/// removed.
pub(super) fn recover(
    files: &dyn Files,
    recent_bytes_max: usize,
) -> Result<RecoveredLog, OpenError> {
    let mut segments = open_segments(files)?;

    // The last process may have ended between naming a segment and syncing the directory. A power
    // cut would then take the segment away, with everything that this process has acknowledged in
    // it.
    if !segments.is_empty() {
        files.sync_dir().map_err(io_error(files, "sync", ""))?;
    }
    sync_newest(files, &segments)?;

    let mut scan = Scan {
        files,
        state: Replayed {
            index: LogIndex::empty(recent_bytes_max),
            vote: None,
            committed: None,
            chain: None,
        },
    };
    let mut tail = None;
    for (at, segment) in segments.iter().enumerate() {
        match scan.segment(segment)? {
            0 => break,
            end => tail = Some((at, end)),
        }
    }

    // Damage is ruled out first, because erasing the tail would destroy the evidence.
    scan.check_for_lost_batches(&segments, tail)?;
    erase_incomplete_batch(files, &segments, tail)?;

    let next_number = segments.last().map_or(1, |last| last.number + 1);
    let ready = segments.split_off(tail.map_or(0, |(at, _)| at + 1)).into();
    let active = tail.and_then(|(_, end)| Some((segments.pop()?, end)));
    let full = segments
        .into_iter()
        .map(|segment| (segment.number, Arc::new(segment)))
        .collect();
    let Replayed {
        index,
        vote,
        committed,
        chain,
    } = scan.state;
    Ok(RecoveredLog {
        index,
        vote,
        committed,
        full,
        active,
        ready,
        next_number,
        chain,
    })
}

fn open_segments(files: &dyn Files) -> Result<Vec<Segment>, OpenError> {
    let names = files.list().map_err(io_error(files, "list", ""))?;
    segment::remove_unfinished(files, &names).map_err(io_error(files, "remove", ""))?;
    let mut numbers: Vec<u64> = names
        .iter()
        .filter_map(|name| segment::number(name))
        .collect();
    numbers.sort_unstable();
    for pair in numbers.windows(2) {
        if pair[1] != pair[0] + 1 {
            return Err(corrupt(files, pair[0] + 1, 0, "the segment is missing"));
        }
    }
    numbers
        .into_iter()
        .map(|number| open_segment(files, number))
        .collect()
}

fn open_segment(files: &dyn Files, number: u64) -> Result<Segment, OpenError> {
    let name = segment::name(number);
    let file = files.open(&name).map_err(io_error(files, "open", &name))?;
    let len = file.size_bytes().map_err(io_error(files, "open", &name))?;
    Ok(Segment {
        number,
        file,
        len: len - len % SECTOR_BYTES,
    })
}

/// Syncs the newest segment that contains a batch, and drops its cached pages. A write that was not
/// synced before a crash, or whose sync failed, can only be there. Afterwards, reads show whether
/// it is on the device.
fn sync_newest(files: &dyn Files, segments: &[Segment]) -> Result<(), OpenError> {
    for segment in segments.iter().rev() {
        if !has_first_batch(files, segment)? {
            continue;
        }
        segment
            .file
            .settle()
            .map_err(io_error(files, "sync", &segment.name()))?;
        if has_first_batch(files, segment)? {
            break;
        }
    }
    Ok(())
}

fn has_first_batch(files: &dyn Files, segment: &Segment) -> Result<bool, OpenError> {
    Ok(header_at(files, segment, 0)?.is_some())
}

/// The header at `offset`, if it was written there since the file's last recycling.
fn header_at(
    files: &dyn Files,
    segment: &Segment,
    offset: u64,
) -> Result<Option<Header>, OpenError> {
    let mut bytes = [0; HEADER_BYTES];
    if offset + SECTOR_BYTES > segment.len {
        return Ok(None);
    }
    let read = segment.file.read_exact_at(&mut bytes, offset);
    read.map_err(io_error(files, "read", &segment.name()))?;
    let header = Header::decode(&bytes).map(|(header, _)| header);
    Ok(header.filter(|header| header.segment == segment.number))
}

/// Erases the header of an incomplete batch. Otherwise a later incomplete write with the same
/// payload could supply the missing sectors and make the old batch valid again.
fn erase_incomplete_batch(
    files: &dyn Files,
    segments: &[Segment],
    tail: Option<(usize, u64)>,
) -> Result<(), OpenError> {
    let (tail_at, end) = tail.unwrap_or((0, 0));
    for (at, segment) in segments.iter().enumerate().skip(tail_at) {
        let offset = if at == tail_at { end } else { 0 };
        if header_at(files, segment, offset)?.is_some() {
            let zeros = [0; SECTOR_BYTES as usize];
            let slices = &mut [IoSlice::new(&zeros)];
            let written = segment.file.write_all_at(slices, offset);
            let erased = written.and_then(|()| segment.file.sync_data());
            erased.map_err(io_error(
                files,
                "erase an incomplete batch of",
                &segment.name(),
            ))?;
        }
    }
    Ok(())
}

fn io_error<'a>(
    files: &'a dyn Files,
    operation: &'static str,
    name: &'a str,
) -> impl Fn(io::Error) -> OpenError + 'a {
    move |source| OpenError::Io {
        operation,
        file: files.path(name),
        source,
    }
}

fn corrupt(files: &dyn Files, number: u64, offset: u64, reason: &'static str) -> OpenError {
    OpenError::Corrupt {
        file: files.path(&segment::name(number)),
        offset,
        reason,
    }
}

struct Scan<'a> {
    files: &'a dyn Files,
    state: Replayed,
}

impl Scan<'_> {
    /// Replays the batches of a segment. Returns the offset after the last valid one.
    fn segment(&mut self, segment: &Segment) -> Result<u64, OpenError> {
        let mut reader = SegmentReader::over(segment);
        let mut offset = 0;
        while let Some((header, crc)) = self.follows(&mut reader, offset)? {
            self.batch(&mut reader, offset, &header)?;
            let Header {
                log,
                generation,
                sequence,
                ..
            } = header;
            self.state.chain = Some(Chain {
                log,
                generation,
                sequence,
                crc,
            });
            offset += header.batch_len().unwrap_or(0);
        }
        Ok(offset)
    }

    /// The header of the batch at `offset`, if the batch is complete and follows the previous one.
    fn follows(
        &mut self,
        reader: &mut SegmentReader<'_>,
        offset: u64,
    ) -> Result<Option<(Header, u32)>, OpenError> {
        let number = reader.segment.number;
        let Some((header, crc)) = self.header(reader, offset)? else {
            return Ok(None);
        };

        let expected = match &self.state.chain {
            Some(chain) => chain.is_followed_by(&header),
            None => number > 1 || (header.sequence == 1 && header.previous == 0),
        };
        if !expected || header.segment != number || header.opens_segment != (offset == 0) {
            return Ok(None);
        }

        if header.version > VERSION {
            let file = self.files.path(&reader.segment.name());
            return Err(OpenError::Version {
                file,
                found: header.version,
                known: VERSION,
            });
        }
        if header.generation.max(header.sequence).max(number) >= COUNTER_LIMIT {
            let reason = "a counter in the header of a batch is too large";
            return Err(corrupt(self.files, number, offset, reason));
        }
        Ok(self
            .is_complete(reader, offset, &header)?
            .then_some((header, crc)))
    }

    fn header(
        &self,
        reader: &mut SegmentReader<'_>,
        offset: u64,
    ) -> Result<Option<(Header, u32)>, OpenError> {
        let bytes = self.read(reader, offset, HEADER_BYTES as u64)?;
        Ok(bytes.and_then(Header::decode))
    }

    fn is_complete(
        &self,
        reader: &mut SegmentReader<'_>,
        offset: u64,
        header: &Header,
    ) -> Result<bool, OpenError> {
        let Some(batch) = header
            .batch_len()
            .map(|len| self.read(reader, offset, len))
            .transpose()?
            .flatten()
        else {
            return Ok(false);
        };

        let (records, mut payloads) = split(batch, header);
        if crc32c(records) != header.records_crc {
            return Ok(false);
        }

        for record in Records(records) {
            let Ok(Record::Append { table, .. }) = record else {
                continue;
            };
            for entry in descriptions(table) {
                let Some((payload, rest)) = payloads.split_at_checked(entry.len as usize) else {
                    return Ok(false);
                };
                if crc32c(payload) != entry.crc && !failpoint!(TakeTornTail) {
                    return Ok(false);
                }
                payloads = rest;
            }
        }
        Ok(true)
    }

    fn batch(
        &mut self,
        reader: &mut SegmentReader<'_>,
        offset: u64,
        header: &Header,
    ) -> Result<(), OpenError> {
        let number = reader.segment.number;
        let records_end = HEADER_BYTES as u64 + u64::from(header.records_len);
        let mut payload_at = offset + records_end;
        let batch = self.read(reader, offset, records_end)?.unwrap_or_default();
        for record in Records(&batch[HEADER_BYTES.min(batch.len())..]) {
            let applied = record
                .map_err(|_| "a record is malformed")
                .and_then(|record| self.state.record(&record, number, &mut payload_at));
            applied.map_err(|reason| corrupt(self.files, number, offset, reason))?;
        }
        // A commit id beyond the log belongs to an entry that was not written yet, so it cannot be
        // used.
        let known = |id: &EntryId| {
            self.state
                .index
                .last()
                .is_some_and(|last| id.index <= last.index)
        };
        self.state.committed = header.committed.filter(known).or(self.state.committed);
        Ok(())
    }

    fn read<'w>(
        &self,
        reader: &'w mut SegmentReader<'_>,
        offset: u64,
        len: u64,
    ) -> Result<Option<&'w [u8]>, OpenError> {
        let name = reader.segment.name();
        reader
            .read(offset, len)
            .map_err(io_error(self.files, "read", &name))
    }

    /// Distinguishes an incomplete last write from damage: returns an error if a newer batch exists
    /// after the end of the log.
    fn check_for_lost_batches(
        &self,
        segments: &[Segment],
        tail: Option<(usize, u64)>,
    ) -> Result<(), OpenError> {
        let Some(first) = segments.first() else {
            return Ok(());
        };
        if tail.is_none() && first.number > 1 {
            return Err(corrupt(
                self.files,
                first.number,
                0,
                "the log has lost its first batch",
            ));
        }

        let (tail_at, end) = tail.unwrap_or((0, 0));
        for (at, segment) in segments.iter().enumerate().skip(tail_at) {
            // Only one batch is written at a time. If the missing batch started the next segment,
            // it would be the only one there, so later segments only need a check of their first
            // sector.
            let from = if at == tail_at { end } else { 0 };
            let upto = if at <= tail_at + 1 {
                segment.len
            } else {
                from + SECTOR_BYTES
            };
            let Some(found) = self.newer_batch(segment, from, upto)? else {
                continue;
            };

            // The missing batch started the next segment, unless the newer batch did.
            let in_next = at > tail_at + 1 || (at == tail_at + 1 && found > 0);
            let (number, offset) = match in_next {
                true => (segments[tail_at].number + 1, 0),
                false => (segments[tail_at].number, end),
            };
            return Err(corrupt(
                self.files,
                number,
                offset,
                "a damaged batch is followed by newer batches",
            ));
        }

        let behind_purged = self
            .state
            .index
            .purged()
            .map_or(0, |purged| purged.index + 1);
        let begun = first.number > 1 || self.state.index.purged().is_some();
        if begun && self.state.index.range().start > behind_purged {
            return Err(corrupt(
                self.files,
                first.number,
                0,
                "entries before this segment are missing",
            ));
        }
        Ok(())
    }

    /// Searches for a batch that was written after the one that is expected at the end of the log.
    fn newer_batch(
        &self,
        segment: &Segment,
        from: u64,
        upto: u64,
    ) -> Result<Option<u64>, OpenError> {
        let mut reader = SegmentReader::over(segment);
        let newest = self.state.chain.map_or(0, |chain| chain.sequence);
        let mut offset = from;
        while offset < upto {
            if let Some((header, _)) = self.header(&mut reader, offset)? {
                let of_log = self
                    .state
                    .chain
                    .is_none_or(|it| header.log == it.log && header.generation >= it.generation);
                if of_log && header.segment == segment.number && header.sequence > newest + 1 {
                    return Ok(Some(offset));
                }
            }
            offset += SECTOR_BYTES;
        }
        Ok(None)
    }
}

fn split<'b>(batch: &'b [u8], header: &Header) -> (&'b [u8], &'b [u8]) {
    let (records, payloads) = batch[HEADER_BYTES..].split_at(header.records_len as usize);
    (records, &payloads[..header.payloads_len as usize])
}
