//! Tells a slow response from a silent one, for the time limits of streams and scans.
//!
//! A call makes progress when a part of its own response arrives, and while its connection is
//! receiving a frame or uploading. That data belongs to this call or delays it. Whole frames of
//! other calls do not count: a proxy may serve those while this call hangs.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::activity::Activity;
use crate::types::deadline::capped;
use crate::types::mutex::Mutex;

/// When a call last made progress. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Progress(Arc<Mutex<ProgressState>>);

#[derive(Default)]
struct ProgressState {
    connection: Option<Arc<Activity>>,
    received: Option<Instant>,
}

impl Progress {
    pub(crate) fn use_connection(&self, activity: &Arc<Activity>) {
        self.0.lock().connection = Some(activity.clone());
    }

    pub(crate) fn record_part(&self) {
        self.0.lock().received = Some(Instant::now());
    }

    pub(crate) fn has_received(&self) -> bool {
        self.0.lock().received.is_some()
    }

    /// The time of the last progress, or `start` if that is later.
    pub(crate) fn silent_since(&self, start: Instant) -> Instant {
        if failpoint!(TimeWholeResponses) {
            return start;
        }
        let state = self.0.lock();
        let connection = state.connection.as_ref().map(|it| *it.state.lock());
        let transfer = connection.and_then(|it| it.partial_frame.max(it.uploaded));
        state.received.max(transfer).unwrap_or(start).max(start)
    }

    /// Runs `call` until it has made no progress for `limit`.
    pub(crate) async fn within<F: Future>(&self, limit: Duration, call: F) -> Option<F::Output> {
        let (mut call, mut since) = (pin!(call), Instant::now());
        loop {
            if let Ok(output) = timeout_at(since + capped(limit), &mut call).await {
                return Some(output);
            }
            since = Some(self.silent_since(since)).filter(|latest| *latest > since)?;
        }
    }
}

/// Follows the HTTP/2 frames in the received bytes, because h2 reports only whole frames, and a
/// GOAWAY only to new calls.
#[derive(Default)]
pub(crate) struct FrameBoundaries {
    /// How much of the current frame has arrived.
    received: usize,
    payload_bytes: usize,
    pub has_seen_goaway: bool,
}

impl FrameBoundaries {
    /// A frame's header begins with the length of its payload, which its type follows.
    const LENGTH_BYTES: usize = 3;
    const HEADER_BYTES: usize = 9;
    const GOAWAY: u8 = 7;

    /// Takes the next bytes. Returns whether they end inside a frame.
    pub(crate) fn advance(&mut self, mut bytes: &[u8]) -> bool {
        while let Some(&first) = bytes.first() {
            self.has_seen_goaway |= self.received == Self::LENGTH_BYTES && first == Self::GOAWAY;
            let taken = if self.received < Self::LENGTH_BYTES {
                self.payload_bytes = self.payload_bytes << 8 | usize::from(first);
                1
            } else {
                self.missing().min(bytes.len())
            };
            (self.received, bytes) = (self.received + taken, &bytes[taken..]);
            if self.missing() == 0 {
                (self.received, self.payload_bytes) = (0, 0);
            }
        }
        self.received > 0
    }

    fn missing(&self) -> usize {
        Self::HEADER_BYTES + self.payload_bytes - self.received
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frame_boundaries_and_goaway_are_found_however_the_bytes_are_split() {
        const GOAWAY: u8 = FrameBoundaries::GOAWAY;
        let (mut bytes, mut ends) = (Vec::new(), Vec::new());
        for length in [0_u32, 8, 300, 0, 70_000, 1] {
            bytes.extend(&length.to_be_bytes()[1..]);
            bytes.push(if length == 1 { GOAWAY } else { 0 });
            bytes.resize(bytes.len() + 5 + length as usize, GOAWAY);
            ends.push(bytes.len());
        }
        for size in [1, 2, 9, 26, 4096, bytes.len()] {
            let (mut frames, mut offset) = (FrameBoundaries::default(), 0);
            for part in bytes.chunks(size) {
                offset += part.len();
                assert_eq!(frames.advance(part), !ends.contains(&offset));
                assert_eq!(frames.has_seen_goaway, offset > ends[4] + 3);
            }
        }
    }
}
