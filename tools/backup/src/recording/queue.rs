//! The changes of a chain that were read and are not stored yet. The `recorder` module adds them,
//! and the uploader removes them.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use keystead_feed::{FeedError, GapReason};
use keystead_proto::replication::Batch;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::layout::{ChainDir, Chunk, Entry, Head, Label};
use crate::time::{RunTime, Time};

/// The backup agent stops reading at this size, and the source's log or history must keep the rest.
/// It covers a storage outage of about five minutes at 1,000 small writes a second.
const QUEUE_BYTES: usize = 64 << 20;
/// The size at which a chunk is full.
pub(super) const CHUNK_BYTES: usize = 8 << 20;

pub(super) struct Queue {
    pub dir: ChainDir,
    pub label: Label,
    /// Asks for an inspection.
    pub new_snapshot: Notify,
    began: (RunTime, Instant),
    state: watch::Sender<UploadState>,
}

pub(super) struct UploadState {
    /// Each encoded entry, with the end of the chain after it.
    entries: VecDeque<(Bytes, End)>,
    pub bytes: usize,
    /// The end of what is stored.
    pub stored: End,
    /// When the last chunk was stored, or else when the recording began.
    pub last_chunk: Instant,
    /// When the head was written that the next one replaces.
    pub last_head: Option<RunTime>,
    /// Whether the chain's first snapshot is stored. Before that, the chain restores nothing.
    pub has_snapshot: bool,
    /// What the last inspection has found. `None` before the first one, and after one that failed.
    pub coverage: Option<Coverage>,
    /// Whether another cluster may have newer writes than the source.
    pub is_outdated: bool,
    /// Whether reading from the change feed has stopped.
    pub is_closed: bool,
}

/// An end of the chain.
#[derive(Clone, Copy)]
pub(super) struct End {
    pub head: Head,
    /// When this backup agent last saw that the primary had no later changes.
    pub confirmed: Option<Instant>,
}

/// The last part of a chain in which no chunk is missing.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Coverage {
    /// A position from which it reaches to the end.
    pub from: u64,
    /// When its last snapshot was received and stored. Without one, the newest state cannot be
    /// restored.
    pub snapshot: Option<(Time, Option<RunTime>)>,
}

impl UploadState {
    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn has_room(&self) -> bool {
        self.bytes < QUEUE_BYTES
    }

    pub(super) fn fills_a_chunk(&self) -> bool {
        self.bytes >= CHUNK_BYTES
    }

    /// The end of what was read.
    pub(super) fn received(&self) -> End {
        self.entries.back().map_or(self.stored, |(_, end)| *end)
    }

    /// The oldest entries, as many as make a chunk, and the end after them. `None` if there are
    /// none.
    pub(super) fn next_chunk(&self) -> Option<(Chunk, Head, Vec<Bytes>)> {
        let (mut content, mut bytes, mut last) = (Vec::new(), 0, None);
        for (entry, end) in &self.entries {
            if bytes >= CHUNK_BYTES {
                break;
            }
            bytes += entry.len();
            content.push(entry.clone());
            last = Some(end.head);
        }
        let after = self.stored.head.mark;
        last.map(|head| {
            (
                Chunk {
                    after,
                    end: head.mark,
                },
                head,
                content,
            )
        })
    }
}

impl Queue {
    /// `run_time` is the highest run time in the backup.
    pub(super) fn new(dir: ChainDir, label: Label, head: Head, run_time: RunTime) -> Queue {
        let confirmed = None;
        let state = watch::Sender::new(UploadState {
            entries: VecDeque::new(),
            bytes: 0,
            stored: End { head, confirmed },
            last_chunk: Instant::now(),
            last_head: None,
            has_snapshot: false,
            coverage: None,
            is_outdated: false,
            is_closed: false,
        });
        Queue {
            dir,
            label,
            new_snapshot: Notify::new(),
            began: (run_time.after(Duration::from_millis(1)), Instant::now()),
            state,
        }
    }

    pub(super) fn run_time(&self) -> RunTime {
        self.began.0.after(self.began.1.elapsed())
    }

    pub(super) fn read<T>(&self, read: impl FnOnce(&UploadState) -> T) -> T {
        read(&self.state.borrow())
    }

    pub(super) async fn wait_until(&self, condition: impl FnMut(&UploadState) -> bool) {
        drop(self.state.subscribe().wait_for(condition).await);
    }

    /// Adds a batch that has just arrived. One without changes only tells that the chain is still
    /// current.
    pub(super) fn push(&self, batch: Batch) {
        self.state.send_modify(|state| {
            let before = state.received();
            state.is_outdated |= keystead_feed::is_outdated(&batch);
            let head = advanced(before.head, &batch, Time::now());
            let is_current = head.cursor.position >= batch.source_position && !state.is_outdated;
            let confirmed = is_current.then(Instant::now).or(before.confirmed);
            let end = End { head, confirmed };
            if batch.changes.is_empty() {
                match state.entries.back_mut() {
                    Some((_, last)) => *last = end,
                    None => state.stored = end,
                }
                return;
            }
            // The chain's label has the timeline.
            let batch = Batch {
                timeline: None,
                ..batch
            };
            let entry = Entry {
                batch,
                not_before_ms: before.head.current.0,
                received_ms: head.mark.time.0,
            };
            let entry = entry.into_bytes();
            state.bytes += entry.len();
            state.entries.push_back((entry, end));
        });
    }

    /// Removes the oldest entries, which are now stored.
    pub(super) fn remove(&self, count: usize) {
        self.state.send_modify(|state| {
            for (entry, end) in state.entries.drain(..count) {
                state.bytes -= entry.len();
                state.stored = end;
            }
            state.last_chunk = Instant::now();
        });
    }

    pub(super) fn set_has_snapshot(&self) {
        self.state.send_modify(|state| state.has_snapshot = true);
    }

    pub(super) fn set_last_head(&self, written: RunTime) {
        self.state
            .send_modify(|state| state.last_head = Some(written));
    }

    pub(super) fn set_coverage(&self, coverage: Option<Coverage>) {
        self.state.send_modify(|state| state.coverage = coverage);
    }

    pub(super) fn set_outdated(&self) {
        self.state.send_modify(|state| state.is_outdated = true);
    }

    pub(super) fn close(&self) {
        self.state.send_modify(|state| state.is_closed = true);
    }
}

/// The end of a chain after a batch that arrived at `now`. Times never go back, even if the clock
/// does.
pub(super) fn advanced(mut head: Head, batch: &Batch, now: Time) -> Head {
    let now = now.max(head.time());
    head.cursor = keystead_feed::end(batch);
    let position = head.cursor.position;
    if !batch.changes.is_empty() {
        // Only the time orders two marks at the same position. A mark that is behind the source is
        // later than `current`.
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

/// Refuses a batch whose revision cannot follow the chain's. Every restored cluster begins its log
/// with the same entries, so their digests alone do not tell two restores apart.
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
        false => Err(GapReason::Restored.into()),
    }
}
