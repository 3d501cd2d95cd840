//! The queued messages of one stream: its own bytes, and between them the events that it shares
//! with other streams.

use bytes::Bytes;

use crate::budget::Pool;

/// Taken bytes up to this size are not counted. A stream has at most one such chunk beyond its
/// client's window.
const UNCOUNTED_BYTES: usize = 16 << 10;

/// Whole messages in order, each with gRPC's prefix.
#[derive(Default)]
pub struct Messages {
    /// Own bytes that end with the head of a message, and that message's shared events.
    earlier: Vec<(Bytes, Bytes)>,
    /// The own bytes after them.
    pub(super) open: Vec<u8>,
    earlier_own_bytes: usize,
    shared_bytes: usize,
}

impl Messages {
    /// The size of all messages.
    pub fn size_bytes(&self) -> usize {
        self.own_bytes() + self.shared_bytes
    }

    /// Returns the messages in pairs: bytes that begin with a message, and the rest of the last
    /// message in them. The own bytes count in `pool` until they are dropped.
    pub fn into_chunks(self, pool: &Pool) -> impl Iterator<Item = (Bytes, Bytes)> {
        let last = (!self.open.is_empty()).then(|| (self.open.into(), Bytes::new()));
        let chunks = self.earlier.into_iter().chain(last);
        chunks.map(|(own, shared): (Bytes, _)| match own.len() {
            0..=UNCOUNTED_BYTES => (own, shared),
            _ => (pool.count(own), shared),
        })
    }

    pub(super) fn own_bytes(&self) -> usize {
        self.earlier_own_bytes + self.open.len()
    }

    /// Appends the events of the message whose head was written last.
    pub(super) fn push_shared(&mut self, events: Bytes) {
        let own = std::mem::take(&mut self.open);
        self.earlier_own_bytes += own.len();
        self.shared_bytes += events.len();
        self.earlier.push((own.into(), events));
    }
}
