//! Counts the HTTP/2 frames that the limit on pings depends on, and finds the requests that h2 has
//! refused. h2 reports neither the pings that it acknowledges nor the frames that it writes, so
//! they are found in the bytes of the connection.

use h2::Reason;

use super::head::{CONTINUATION, DATA, HEAD_BYTES, HEADERS, Head, PING, PREFACE_BYTES, RST_STREAM};

/// The length of the error code, which is all that follows the head of a RST_STREAM frame.
const CODE_BYTES: usize = 4;
/// The codes with which streams end in normal operation.
const NOT_REFUSALS: [Reason; 3] = [Reason::NO_ERROR, Reason::CANCEL, Reason::STREAM_CLOSED];
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;

/// Counts some of the frames in one direction of a connection.
pub(super) struct FrameCounter {
    /// Selects frames by their type and flags.
    is_counted: fn(u8, u8) -> bool,
    /// How many bytes of the current frame or preface are still to be skipped.
    to_skip: usize,
    /// The beginning of a frame that was cut within its head, or within the code of a RST_STREAM
    /// frame.
    head: Vec<u8>,
    /// The last frame was of headers that continue in the next one.
    is_in_headers: bool,
    count: u64,
    refusal: Option<Reason>,
}

impl FrameCounter {
    /// Counts the pings that a client sends.
    pub(super) fn pings() -> Self {
        Self::new(PREFACE_BYTES, |kind, flags| {
            kind == PING && flags & ACK == 0
        })
    }

    /// Counts the frames of headers and data that the server sends.
    pub(super) fn responses() -> Self {
        Self::new(0, |kind, _| matches!(kind, DATA | HEADERS))
    }

    fn new(to_skip: usize, is_counted: fn(u8, u8) -> bool) -> Self {
        Self {
            is_counted,
            to_skip,
            head: Vec::new(),
            is_in_headers: false,
            count: 0,
            refusal: None,
        }
    }

    /// Returns the number of frames since the last call.
    pub(super) fn take(&mut self) -> u64 {
        std::mem::take(&mut self.count)
    }

    /// Returns the code of the latest refusal of a stream, if there was one since the last call.
    pub(super) fn take_refusal(&mut self) -> Option<Reason> {
        self.refusal.take()
    }

    /// Whether a frame of any stream may follow the bytes so far.
    pub(super) fn is_between_frames(&self) -> bool {
        self.to_skip == 0 && self.head.is_empty() && !self.is_in_headers
    }

    /// Reads the next bytes of this direction.
    pub(super) fn read(&mut self, mut bytes: &[u8]) {
        loop {
            let skipped = self.to_skip.min(bytes.len());
            self.to_skip -= skipped;
            bytes = &bytes[skipped..];
            if bytes.is_empty() {
                return;
            }
            if self.head.is_empty()
                && let Some(frame_bytes) = self.note(bytes)
            {
                self.to_skip = frame_bytes;
                continue;
            }
            let mut head = std::mem::take(&mut self.head);
            head.extend(bytes.split_off_first());
            match self.note(&head) {
                Some(frame_bytes) => self.to_skip = frame_bytes - head.len(),
                None => self.head = head,
            }
        }
    }

    /// Notes the frame with which `bytes` begin, and returns its whole size. None if more of it
    /// must arrive first.
    fn note(&mut self, bytes: &[u8]) -> Option<usize> {
        let head = Head::parse(bytes)?;
        if head.kind == RST_STREAM && head.length == CODE_BYTES {
            let code = Reason::from(u32::from_be_bytes(*bytes[HEAD_BYTES..].first_chunk()?));
            if !NOT_REFUSALS.contains(&code) {
                self.refusal = Some(code);
            }
        }
        self.is_in_headers =
            matches!(head.kind, HEADERS | CONTINUATION) && head.flags & END_HEADERS == 0;
        self.count += u64::from((self.is_counted)(head.kind, head.flags));
        Some(HEAD_BYTES + head.length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_counted_however_they_are_split() {
        let frame = |kind, flags, payload: usize| {
            let mut frame = vec![0, 0, payload as u8, kind, flags, 0, 0, 0, 1];
            frame.resize(HEAD_BYTES + payload, PING);
            frame
        };
        let reset = |code| vec![0, 0, 4, RST_STREAM, 0, 0, 0, 0, 1, 0, 0, 0, code];
        let frames = [
            frame(4, 0, 0),
            frame(PING, 0, 8),
            frame(HEADERS, 0, 20),
            frame(DATA, 0, 200),
            reset(7),
            frame(DATA, 1, 0),
            reset(8),
            frame(PING, ACK, 8),
            frame(PING, 0, 8),
        ]
        .concat();
        let with_preface = [&[0; PREFACE_BYTES][..], &frames].concat();
        for step in 1..=with_preface.len() {
            for (mut counter, bytes, expected) in [
                (FrameCounter::pings(), &with_preface, 2),
                (FrameCounter::responses(), &frames, 3),
            ] {
                bytes.chunks(step).for_each(|some| counter.read(some));
                assert_eq!(counter.take(), expected, "cut every {step} bytes");
                assert_eq!(counter.take(), 0);
                assert_eq!(counter.take_refusal(), Some(Reason::REFUSED_STREAM));
            }
        }
    }
}
