//! The changes of a chain that were read and are not stored yet. The recorder adds them, and the uploader removes them.

use std::collections::VecDeque;

use bytes::Bytes;
use keystead_feed::{FeedError, Why};
use keystead_proto::replication::Batch;
use tokio::sync::watch;

use crate::layout::{Entry, Folder, Head, Piece};
use crate::time::Time;

/// The recorder stops reading at this size, and the source's log or history must keep the rest. It bridges an absent
/// storage for about five minutes at 1,000 small writes a second.
const QUEUE_BYTES: usize = 64 << 20;
/// The size at which a piece is full.
const PIECE_BYTES: usize = 8 << 20;

pub(super) struct Queue {
    pub folder: Folder,
    state: watch::Sender<State>,
}

pub(super) struct State {
    /// Each encoded entry, with the end of the chain after it.
    entries: VecDeque<(Bytes, Head)>,
    pub bytes: usize,
    /// The end of what is stored.
    pub stored: Head,
    /// Whether the chain's first snapshot is stored. Before that, the chain restores nothing.
    pub has_snapshot: bool,
    /// Whether the recorder has ended.
    pub is_closed: bool,
}

impl State {
    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn has_room(&self) -> bool {
        self.bytes < QUEUE_BYTES
    }

    pub(super) fn fills_a_piece(&self) -> bool {
        self.bytes >= PIECE_BYTES
    }

    /// The end of what was read.
    pub(super) fn received(&self) -> Head {
        self.entries.back().map_or(self.stored, |(_, head)| *head)
    }

    /// The oldest entries, as many as make a piece. `None` if there are none.
    pub(super) fn next_piece(&self) -> Option<(Piece, Vec<Bytes>)> {
        let (mut content, mut bytes, mut end) = (Vec::new(), 0, None);
        for (entry, head) in &self.entries {
            if bytes >= PIECE_BYTES {
                break;
            }
            bytes += entry.len();
            content.push(entry.clone());
            end = Some(head.mark);
        }
        let after = self.stored.mark;
        end.map(|end| (Piece { after, end }, content))
    }
}

impl Queue {
    pub(super) fn new(folder: Folder, stored: Head, has_snapshot: bool) -> Queue {
        let state = watch::Sender::new(State {
            entries: VecDeque::new(),
            bytes: 0,
            stored,
            has_snapshot,
            is_closed: false,
        });
        Queue { folder, state }
    }

    pub(super) fn read<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(&self.state.borrow())
    }

    pub(super) async fn wait_until(&self, condition: impl FnMut(&State) -> bool) {
        drop(self.state.subscribe().wait_for(condition).await);
    }

    /// Adds a batch that has just arrived. One without changes only tells that the chain is still current.
    pub(super) fn push(&self, batch: Batch) {
        self.state.send_modify(|state| {
            let before = state.received();
            let head = advanced(before, &batch, Time::now());
            if batch.changes.is_empty() {
                match state.entries.back_mut() {
                    Some((_, last)) => *last = head,
                    None => state.stored = head,
                }
                return;
            }
            let entry = Entry {
                batch,
                not_before_ms: before.current.0,
                received_ms: head.mark.time.0,
            };
            let entry = entry.into_bytes();
            state.bytes += entry.len();
            state.entries.push_back((entry, head));
        });
    }

    /// Removes the oldest entries, which are now stored.
    pub(super) fn remove(&self, count: usize) {
        self.state.send_modify(|state| {
            for (entry, head) in state.entries.drain(..count) {
                state.bytes -= entry.len();
                state.stored = head;
            }
        });
    }

    pub(super) fn set_has_snapshot(&self) {
        self.state.send_modify(|state| state.has_snapshot = true);
    }

    pub(super) fn close(&self) {
        self.state.send_modify(|state| state.is_closed = true);
    }
}

/// The end of a chain after a batch that arrived at `now`. Times never go back, even if the clock does.
pub(super) fn advanced(mut head: Head, batch: &Batch, now: Time) -> Head {
    let now = now.max(head.mark.time).max(head.current);
    head.cursor = keystead_feed::end(batch);
    let position = head.cursor.position;
    if !batch.changes.is_empty() {
        // Only the time orders two marks at the same position. A mark that is behind the source is later than `current`.
        let is_tie = position == head.mark.position && now == head.mark.time;
        let is_behind = position < batch.source_position && now == head.current;
        head.mark.time = Time(now.0 + i64::from(is_tie || is_behind));
        head.mark.position = position;
        if head.mark.by_revision {
            head.mark.revision = position.cast_signed();
        } else if position == batch.source_position {
            head.mark.revision = batch.source_revision;
        }
    }
    if position >= batch.source_position {
        head.current = now.max(head.mark.time);
    }
    head
}

/// Refuses a batch whose revision cannot follow the chain's. Every restored cluster begins its log with the same entries,
/// so their digests alone do not tell two restores apart.
pub(super) fn checked(head: &Head, batch: Batch) -> Result<Batch, FeedError> {
    let was_current = head.current >= head.mark.time;
    let is_current = keystead_feed::end(&batch).position == batch.source_position;
    // A record makes one revision at most.
    let records = batch.changes.iter().map(|it| it.records.len() as i64);
    let most = match was_current && is_current {
        true => head.mark.revision + records.sum::<i64>(),
        false => i64::MAX,
    };
    match head.mark.by_revision || (head.mark.revision..=most).contains(&batch.source_revision) {
        true => Ok(batch),
        false => Err(Why::Restored.into()),
    }
}
