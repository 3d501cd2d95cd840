//! Writes messages to the send buffers of streams, and limits how much they hold. Live events
//! (`hub.rs`) and catch-up (`catch_up.rs`) both use it.

use bytes::Bytes;
use keystead_mvcc::Row;

use super::history::{History, PreviousVersions};
use super::hub::{Core, Headers, Hit, Watcher, wake};
use super::message::{Head, fragments};

/// The revision in the header of event messages.
#[derive(Clone, Copy)]
pub(super) enum HeaderRevision {
    /// That of the message's last event. Live events use it.
    LastEvent,
    /// The published revision, which may be above the events. Catch-up uses it.
    Published,
}

impl<H: History> Core<H> {
    /// Prepares for messages about `count` rows.
    pub(super) fn start_messages(&mut self, count: usize) {
        self.events.start(count);
        self.header.revision = None;
    }

    /// Queues a watcher's events as messages of whole revisions while its stream has room. Returns
    /// the first revision that did not fit, or that needs a previous version from the disk.
    pub(super) fn deliver(
        &mut self,
        slot: u32,
        hits: &[Hit],
        rows: &[Row],
        versions: &PreviousVersions,
        header_revision: HeaderRevision,
    ) -> Option<i64> {
        let Watcher {
            stream, prev_kv, ..
        } = self.watchers[slot as usize];
        let revision_of = |hit: &Hit| rows[hit.1 as usize].revision.main;
        let mut rest = hits;
        while let Some(first) = rest.first() {
            if !self.has_room(stream) {
                return Some(revision_of(first));
            }
            let mut count = 0;
            let mut size = 0;
            for revision in rest.chunk_by(|a, b| revision_of(a) == revision_of(b)) {
                if count > 0 && size >= self.limits.message_bytes {
                    break;
                }
                let (events, history) = (&mut self.events, &self.history);
                let prepare = |hit: &Hit| events.prepare(history, versions, rows, hit.1, prev_kv);
                let Some(bytes) = revision.iter().map(prepare).sum::<Option<usize>>() else {
                    break;
                };
                size += bytes;
                count += revision.len();
            }
            if count == 0 {
                return Some(revision_of(first));
            }
            let (message, later) = rest.split_at(count);
            let last = message.last().map_or(self.published, revision_of);
            let state = &mut self.streams[stream as usize];
            state.newest_sent = state.newest_sent.max(last);
            let revision = match header_revision {
                HeaderRevision::LastEvent => last,
                HeaderRevision::Published => self.published,
            };
            self.put_events(slot, message, size, revision);
            rest = later;
        }
        None
    }

    fn put_events(&mut self, slot: u32, hits: &[Hit], size: usize, revision: i64) {
        self.header.encode(&*self.headers, revision);
        let watcher = &mut self.watchers[slot as usize];
        watcher.quiet = false;
        let (number, prev_kv) = (watcher.stream, watcher.prev_kv);
        let head = Head {
            header: &self.header.bytes,
            watch_id: watcher.id,
            ..Head::default()
        };
        let stream = &mut self.streams[number as usize];
        let before = stream.send_buffer.len();
        let mut put = |fragment: bool, hits: &[Hit], size: usize| {
            Head { fragment, ..head }.put(&mut stream.send_buffer, size);
            for hit in hits {
                stream
                    .send_buffer
                    .extend_from_slice(self.events.piece(hit.1, prev_kv));
            }
        };
        if !watcher.fragment || hits.len() < 2 || head.len() + size < self.limits.fragment_bytes {
            put(false, hits, size);
        } else {
            let sizes: Vec<usize> = hits
                .iter()
                .map(|hit| self.events.piece(hit.1, prev_kv).len())
                .collect();
            let mut at = 0;
            for count in fragments(head.len(), &sizes, self.limits.fragment_bytes) {
                let part = at..at + count;
                put(
                    part.end < hits.len(),
                    &hits[part.clone()],
                    sizes[part.clone()].iter().sum(),
                );
                at = part.end;
            }
        }
        self.queued += stream.send_buffer.len() - before;
        self.metrics.events.add(hits.len() as u64);
        self.metrics.queued_bytes.set(self.queued as u64);
        wake(stream);
    }

    /// Queues a message without events, with `revision` in its header.
    pub(super) fn put_message(&mut self, stream: u32, revision: i64, head: Head<'_>) {
        self.header.revision = None;
        self.header.encode(&*self.headers, revision);
        let stream = &mut self.streams[stream as usize];
        stream.newest_sent = stream.newest_sent.max(revision);
        let before = stream.send_buffer.len();
        Head {
            header: &self.header.bytes,
            ..head
        }
        .put(&mut stream.send_buffer, 0);
        self.queued += stream.send_buffer.len() - before;
        self.metrics.queued_bytes.set(self.queued as u64);
        wake(stream);
    }

    /// Whether the stream may queue another message.
    pub(super) fn has_room(&self, stream: u32) -> bool {
        let queued = self.streams[stream as usize].send_buffer.len();
        queued < self.limits.send_buffer_floor_bytes
            || queued < self.limits.send_buffer_bytes && self.queued < self.limits.shard_bytes
    }

    /// Takes the queued messages of a stream.
    pub(super) fn take(&mut self, stream: u32) -> Option<Bytes> {
        let send_buffer = std::mem::take(&mut self.streams[stream as usize].send_buffer);
        self.queued -= send_buffer.len();
        self.metrics.queued_bytes.set(self.queued as u64);
        (!send_buffer.is_empty()).then(|| send_buffer.into())
    }
}

/// The last encoded header. Most messages of a batch have the same revision.
#[derive(Default)]
pub(super) struct HeaderBytes {
    revision: Option<i64>,
    bytes: Vec<u8>,
}

impl HeaderBytes {
    fn encode(&mut self, headers: &dyn Headers, revision: i64) {
        if self.revision != Some(revision) {
            self.bytes.clear();
            headers.encode(revision, &mut self.bytes);
            self.revision = Some(revision);
        }
    }
}
