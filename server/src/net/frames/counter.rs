//! Counts the HTTP/2 frames that the limit on pings depends on. h2 reports neither the pings that it answers nor the
//! frames that it writes, so they are found in the bytes of the connection.

/// The length of HTTP/2's connection preface, which is not a frame.
const PREFACE_BYTES: usize = 24;
const HEAD_BYTES: usize = 9;
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const PING: u8 = 6;
const ACK: u8 = 1;

/// Counts some of the frames in one direction of a connection.
pub(super) struct FrameCounter {
    /// Selects frames by their type and flags.
    is_counted: fn(u8, u8) -> bool,
    /// How many bytes of the current frame or preface are still to be skipped.
    to_skip: usize,
    /// The part of the next frame's header that has arrived.
    head: Vec<u8>,
    count: u64,
}

impl FrameCounter {
    /// Counts the pings that a client sends.
    pub(super) fn pings() -> Self {
        Self::new(PREFACE_BYTES, |kind, flags| {
            kind == PING && flags & ACK == 0
        })
    }

    /// Counts the frames of headers and data that the server sends.
    pub(super) fn answers() -> Self {
        Self::new(0, |kind, _| matches!(kind, DATA | HEADERS))
    }

    fn new(to_skip: usize, is_counted: fn(u8, u8) -> bool) -> Self {
        Self {
            is_counted,
            to_skip,
            head: Vec::new(),
            count: 0,
        }
    }

    /// Returns the number of frames since the last call.
    pub(super) fn take(&mut self) -> u64 {
        std::mem::take(&mut self.count)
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
            let missing = HEAD_BYTES - self.head.len();
            let (head, rest) = bytes.split_at(missing.min(bytes.len()));
            self.head.extend_from_slice(head);
            bytes = rest;
            if let [high, middle, low, kind, flags, ..] = self.head[..]
                && self.head.len() == HEAD_BYTES
            {
                self.to_skip = u32::from_be_bytes([0, high, middle, low]) as usize;
                self.count += u64::from((self.is_counted)(kind, flags));
                self.head.clear();
            }
        }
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
        let frames = [
            frame(4, 0, 0),
            frame(PING, 0, 8),
            frame(HEADERS, 0, 20),
            frame(DATA, 0, 200),
            frame(DATA, 1, 0),
            frame(PING, ACK, 8),
            frame(PING, 0, 8),
        ]
        .concat();
        let with_preface = [&[0; PREFACE_BYTES][..], &frames].concat();
        for step in 1..=with_preface.len() {
            for (mut counter, bytes, expected) in [
                (FrameCounter::pings(), &with_preface, 2),
                (FrameCounter::answers(), &frames, 3),
            ] {
                bytes.chunks(step).for_each(|some| counter.read(some));
                assert_eq!(counter.take(), expected, "cut every {step} bytes");
                assert_eq!(counter.take(), 0);
            }
        }
    }
}
