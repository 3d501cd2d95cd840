//! Writes messages to the send buffers of streams, and limits how much they hold. Live events
//! (`live.rs`) and catch-up (`catch_up.rs`) both use it.

use std::sync::Arc;

use keystead_mvcc::Row;

use super::event::Events;
use super::history::{History, PreviousVersions};
use super::hub_state::{Core, Limits, Match, Watcher, wake};
use super::message::{Head, PREFIX_LEN, fragments};
use super::queued_messages::Messages;
use super::shared_events::{Block, Selected, Selection};

/// The send buffers count in the budget in steps of this size, so that small events cost it
/// nothing.
const COUNTED_STEP_BYTES: usize = 64 << 10;

/// The rows that are being delivered.
pub(super) struct RowBatch<'a> {
    pub(super) rows: &'a [Row],
    pub(super) versions: &'a PreviousVersions,
    pub(super) header_revision: HeaderRevision,
    /// Whether the caller holds the memory for a large revision.
    pub(super) is_paid: bool,
}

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

    /// Queues a watcher's events among its group's `matches`, as messages of whole revisions while
    /// its stream has room. Returns the first revision that did not fit, or that needs a previous
    /// version from the disk, or memory.
    pub(super) fn deliver(
        &mut self,
        slot: u32,
        matches: &[Match],
        source: &RowBatch<'_>,
    ) -> Option<i64> {
        let (watcher, mut hits) = (
            &self.watchers[slot as usize],
            std::mem::take(&mut self.hits),
        );
        hits.clear();
        let rows = matches.iter().map(|it| it.row);
        hits.extend(rows.filter(|row| watcher.wants(&source.rows[*row as usize])));
        let unsent = self.put_events(slot, &hits, source);
        self.hits = hits;
        unsent
    }

    fn put_events(&mut self, slot: u32, hits: &[u32], source: &RowBatch<'_>) -> Option<i64> {
        let Watcher {
            stream, prev_kv, ..
        } = self.watchers[slot as usize];
        let revision_of = |hit: &u32| source.rows[*hit as usize].revision.main;
        let mut rest = hits;
        while let Some(first) = rest.first() {
            if !self.has_room(stream) {
                return Some(revision_of(first));
            }
            let (mut count, size) = self.copied_revisions(rest, prev_kv, source);
            let mut block = None;
            if count == 0 {
                count = rest.partition_point(|hit| revision_of(hit) == revision_of(first));
                block = self.block_of(&rest[..count], prev_kv, source);
                if block.is_none() {
                    return Some(revision_of(first));
                }
            }
            let (message, later) = rest.split_at(count);
            let last = message.last().map_or(self.published, revision_of);
            let revision = match source.header_revision {
                HeaderRevision::LastEvent => last,
                HeaderRevision::Published => self.published,
            };
            self.header.encode(&*self.headers, revision);
            let before = self.streams[stream as usize].send_buffer.own_bytes();
            match block {
                Some(block) => self.put_block(slot, &block),
                None => self.put_copies(slot, message, source.rows, size),
            }
            self.watchers[slot as usize].quiet = false;
            self.metrics.events.add(count as u64);
            self.note_queued(stream, before, last);
            rest = later;
        }
        None
    }

    /// Queues the events of one revision for a watcher that catches up.
    pub(super) fn deliver_block(&mut self, slot: u32, revision: i64, block: &Arc<Block>) {
        if block.sizes.is_empty() {
            return;
        }
        let stream = self.watchers[slot as usize].stream;
        self.header.revision = None;
        self.header.encode(&*self.headers, self.published);
        let before = self.streams[stream as usize].send_buffer.own_bytes();
        self.put_block(slot, block);
        self.watchers[slot as usize].quiet = false;
        self.metrics.events.add(block.sizes.len() as u64);
        self.note_queued(stream, before, revision);
    }

    /// Returns the number and the size of the first events that make one message of small
    /// revisions.
    fn copied_revisions(
        &mut self,
        hits: &[u32],
        prev_kv: bool,
        source: &RowBatch<'_>,
    ) -> (usize, usize) {
        let Limits {
            mut message_bytes,
            mut shared_bytes,
            send_buffer_floor_bytes,
            ..
        } = self.limits;
        if self.shared.pool().is_short() {
            message_bytes = message_bytes.min(send_buffer_floor_bytes);
            shared_bytes = shared_bytes.min(send_buffer_floor_bytes);
        }
        let revision_of = |hit: &u32| source.rows[*hit as usize].revision.main;
        let (mut count, mut size) = (0, 0);
        for revision in hits.chunk_by(|a, b| revision_of(a) == revision_of(b)) {
            if count > 0 && size >= message_bytes {
                break;
            }
            // It stops early, because each watcher of a large revision comes here.
            let add =
                |sum: usize, size: Option<usize>| Some(sum + size?).filter(|it| *it < shared_bytes);
            let Some(bytes) = self.measure(revision, prev_kv, source).try_fold(0, add) else {
                break;
            };
            size += bytes;
            count += revision.len();
        }
        (count, size)
    }

    /// Finds or encodes the block with the events of one revision. None if previous versions or
    /// memory are missing.
    fn block_of(
        &mut self,
        hits: &[u32],
        prev_kv: bool,
        source: &RowBatch<'_>,
    ) -> Option<Arc<Block>> {
        let row_of = |hit: &u32| &source.rows[*hit as usize];
        let selection = Selection {
            revision: row_of(hits.first()?).revision.main,
            with_previous: prev_kv,
            events: Selected::Subs(hits.iter().map(|hit| row_of(hit).revision.sub).collect()),
        };
        if let Some(block) = self.shared.find(&selection) {
            return Some(block);
        }
        let sizes: Vec<usize> = self.measure(hits, prev_kv, source).collect::<Option<_>>()?;
        let (size, pool) = (sizes.iter().sum(), self.shared.pool());
        let memory = match source.is_paid {
            true => pool.charge(size),
            false => pool.try_take(size)?,
        };
        let mut encoded = Vec::with_capacity(size);
        for hit in hits {
            self.events
                .encode_into(&mut encoded, source.rows, *hit, prev_kv);
        }
        Some(self.shared.add(selection, encoded, sizes, memory))
    }

    fn measure(
        &mut self,
        hits: &[u32],
        prev_kv: bool,
        source: &RowBatch<'_>,
    ) -> impl Iterator<Item = Option<usize>> {
        let (events, history) = (&mut self.events, &self.history);
        let measure =
            move |hit: &u32| events.measure(history, source.versions, source.rows, *hit, prev_kv);
        hits.iter().map(measure)
    }

    fn put_copies(&mut self, slot: u32, hits: &[u32], rows: &[Row], size: usize) {
        let watcher = &self.watchers[slot as usize];
        let (head, prev_kv) = (self.header.head_for(watcher), watcher.prev_kv);
        let out = &mut self.streams[watcher.stream as usize].send_buffer.open;
        let mut put = |events: &mut Events, fragment: bool, hits: &[u32], size: usize| {
            out.reserve(PREFIX_LEN + head.len() + size);
            Head { fragment, ..head }.put(out, size);
            for hit in hits {
                out.extend_from_slice(events.chunk(rows, *hit, prev_kv));
            }
        };
        if !watcher.fragment || head.len() + size < self.limits.fragment_bytes {
            return put(&mut self.events, false, hits, size);
        }
        let size_of = |hit: &u32| self.events.chunk(rows, *hit, prev_kv).len();
        let sizes: Vec<usize> = hits.iter().map(size_of).collect();
        let mut at = 0;
        for count in fragments(head.len(), &sizes, self.limits.fragment_bytes) {
            let (part, size) = (&hits[at..at + count], sizes[at..at + count].iter().sum());
            at += count;
            put(&mut self.events, at < hits.len(), part, size);
        }
    }

    fn put_block(&mut self, slot: u32, block: &Arc<Block>) {
        let watcher = &self.watchers[slot as usize];
        let head = self.header.head_for(watcher);
        let send_buffer = &mut self.streams[watcher.stream as usize].send_buffer;
        let counts = match watcher.fragment {
            true => fragments(head.len(), &block.sizes, self.limits.fragment_bytes),
            false => vec![block.sizes.len()],
        };
        let (mut rest, mut sizes) = (block.bytes(), block.sizes.iter());
        for count in counts {
            let events = rest.split_to(sizes.by_ref().take(count).sum());
            let fragment = !rest.is_empty();
            Head { fragment, ..head }.put(&mut send_buffer.open, events.len());
            send_buffer.push_shared(events);
        }
    }

    /// Queues a message without events, with `revision` in its header.
    pub(super) fn put_message(&mut self, stream: u32, revision: i64, head: Head<'_>) {
        self.header.revision = None;
        self.header.encode(&*self.headers, revision);
        let send_buffer = &mut self.streams[stream as usize].send_buffer;
        let (before, header) = (send_buffer.own_bytes(), &self.header.bytes);
        Head { header, ..head }.put(&mut send_buffer.open, 0);
        self.note_queued(stream, before, revision);
    }

    /// Counts a message of `revision`, before which the stream had queued `before` bytes of its
    /// own.
    fn note_queued(&mut self, stream: u32, before: usize, revision: i64) {
        let stream = &mut self.streams[stream as usize];
        stream.newest_sent = stream.newest_sent.max(revision);
        let added = stream.send_buffer.own_bytes() - before;
        wake(stream);
        self.set_queued(self.queued + added);
    }

    fn set_queued(&mut self, bytes: usize) {
        self.queued = bytes;
        self.metrics.queued_bytes.set(bytes as u64);
        self.memory.resize(bytes - bytes % COUNTED_STEP_BYTES);
    }

    /// Whether the stream may queue another message.
    pub(super) fn has_room(&self, stream: u32) -> bool {
        let queued = self.streams[stream as usize].send_buffer.size_bytes();
        queued < self.limits.send_buffer_floor_bytes
            || queued < self.limits.send_buffer_bytes
                && self.queued < self.limits.shard_bytes
                && !self.shared.pool().is_short()
    }

    /// Takes the queued messages of a stream.
    pub(super) fn take(&mut self, stream: u32) -> Option<Messages> {
        let messages = std::mem::take(&mut self.streams[stream as usize].send_buffer);
        self.set_queued(self.queued - messages.own_bytes());
        (messages.size_bytes() > 0).then_some(messages)
    }
}
