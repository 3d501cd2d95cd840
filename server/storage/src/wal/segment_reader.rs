//! Reads a segment from start to end through a buffer of limited size. Only recovery uses it.

use std::io;

use super::segment::Segment;

/// A buffer with part of a segment. It moves forward with the reads.
pub(super) struct SegmentReader<'a> {
    pub segment: &'a Segment,
    start: u64,
    bytes: Vec<u8>,
}

impl<'a> SegmentReader<'a> {
    pub(super) fn over(segment: &'a Segment) -> SegmentReader<'a> {
        SegmentReader {
            segment,
            start: 0,
            bytes: Vec::new(),
        }
    }

    /// The bytes at `offset`; `None` if the segment ends earlier.
    pub(super) fn read(&mut self, offset: u64, len: u64) -> io::Result<Option<&[u8]>> {
        const STEP_BYTES: u64 = 256 << 10;
        let left = self.segment.len.saturating_sub(offset);
        if len > left {
            return Ok(None);
        }
        let held = self.start..self.start + self.bytes.len() as u64;
        if offset < held.start || offset + len > held.end {
            self.bytes.resize(len.max(STEP_BYTES.min(left)) as usize, 0);
            self.start = offset;
            self.segment.file.read_exact_at(&mut self.bytes, offset)?;
        }
        let from = (offset - self.start) as usize;
        Ok(Some(&self.bytes[from..from + len as usize]))
    }
}
