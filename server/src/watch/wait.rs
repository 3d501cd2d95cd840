//! Lets other parts of the server wait for the next change in a range of keys. Lock and Election
//! use it.
//!
//! Like a watcher, a wait has a cursor, but it ends with the first revision at or after its start
//! that changes a key of the range. [`Changes`] works on any thread; a hub does the waiting.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use keystead_mvcc::{ReadError, Row};
use slab::Slab;
use tokio::sync::oneshot;

use super::event::key_of;
use super::history::{History, parts_of};
use super::hub_queue::HubQueue;
use super::key_range::KeyRange;
use super::registry::Registry;
use super::wait_request::{Change, ChangeSender, WaitRequest};

/// How many revisions and bytes of history one wait reads before the next wait has its turn.
const ROUND_REVISIONS: i64 = 1000;
const ROUND_BYTES: usize = 1 << 20;
/// A revision whose rows take more memory is read in parts.
const ROUND_MEMORY_BYTES: usize = 4 << 20;

/// Why a wait ended without a change.
#[derive(Debug, thiserror::Error)]
pub enum WaitError {
    /// The history could not be read, for example because it is compacted.
    #[error(transparent)]
    History(#[from] ReadError),
    /// The hub has stopped because the member is stopping.
    #[error("the member is stopping")]
    Stopped,
}

/// A handle that waits for changes through one shard's hub. It works on any thread.
#[derive(Clone)]
pub struct Changes {
    queue: Arc<HubQueue>,
    tickets: Arc<AtomicU64>,
}

impl Changes {
    /// Creates a handle for the hub that reads `queue`.
    pub(super) fn new(queue: Arc<HubQueue>) -> Self {
        Changes {
            queue,
            tickets: Arc::default(),
        }
    }

    /// Returns the first revision at or after `from` that changes a key of `range`. Waits until
    /// there is one.
    ///
    /// Dropping the future cancels the wait.
    ///
    /// # Errors
    /// [`WaitError::History`] with `Compacted` when `from` is below the compaction revision.
    pub async fn next(&self, range: KeyRange, from: i64) -> Result<Change, WaitError> {
        let ticket = self.tickets.fetch_add(1, Ordering::Relaxed);
        let (reply, response) = oneshot::channel();
        self.queue.push_wait_request(WaitRequest::Wait {
            ticket,
            range,
            from,
            reply,
        });
        let _cancel = CancelOnDrop {
            queue: &self.queue,
            ticket,
        };
        response
            .await
            .map_err(|_| WaitError::Stopped)?
            .map_err(WaitError::History)
    }
}

/// Cancels the wait when its future is dropped, acknowledged or not.
struct CancelOnDrop<'a> {
    queue: &'a HubQueue,
    ticket: u64,
}

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        self.queue.push_wait_request(WaitRequest::Cancel {
            ticket: self.ticket,
        });
    }
}

/// The waits of one hub.
///
/// Invariant, as for watchers: a wait that is not behind has no unread change at or below the
/// published revision.
pub(super) struct Waits {
    waits: Slab<Wait>,
    by_ticket: HashMap<u64, u32>,
    registry: Registry,
    behind: VecDeque<u32>,
    found: Vec<u32>,
}

struct Wait {
    ticket: u64,
    cursor: i64,
    behind: bool,
    rows: Vec<Row>,
    reply: ChangeSender,
}

impl Waits {
    pub(super) fn new() -> Self {
        Waits {
            waits: Slab::new(),
            by_ticket: HashMap::new(),
            registry: Registry::new(),
            behind: VecDeque::new(),
            found: Vec::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waits.is_empty()
    }

    pub(super) fn handle_request(&mut self, request: WaitRequest, published: i64) {
        match request {
            WaitRequest::Wait {
                ticket,
                range,
                from,
                reply,
            } => {
                let behind = from <= published;
                let slot = self.waits.insert(Wait {
                    ticket,
                    cursor: from,
                    behind,
                    rows: Vec::new(),
                    reply,
                }) as u32;
                self.by_ticket.insert(ticket, slot);
                self.registry.insert(&range, slot);
                if behind {
                    self.behind.push_back(slot);
                }
            }
            WaitRequest::Cancel { ticket } => {
                if let Some(slot) = self.by_ticket.get(&ticket).copied() {
                    self.remove(slot);
                }
            }
            WaitRequest::History { ticket, upto, rows } => {
                if let Some(slot) = self.by_ticket.get(&ticket).copied() {
                    self.take_history(slot, upto, rows, published);
                }
            }
        }
    }

    /// Matches a live row with the waits for its key. After the last row of its revision, the hub
    /// calls [`Waits::respond`].
    pub(super) fn offer(&mut self, row: &Row, key: &[u8]) {
        if self.registry.is_empty() {
            return;
        }
        let (waits, found) = (&mut self.waits, &mut self.found);
        self.registry.stab(key, &mut |slot| {
            let wait = &mut waits[slot as usize];
            if !wait.behind && wait.accept(row) {
                found.push(slot);
            }
        });
    }

    /// Responds to the waits whose revision is complete.
    pub(super) fn respond(&mut self) {
        for slot in std::mem::take(&mut self.found) {
            self.complete(slot);
        }
    }

    /// Notes that the revisions up to `missed` will not arrive live: the waits read them from
    /// history.
    pub(super) fn skip(&mut self, published: i64, missed: i64) {
        for (slot, wait) in &mut self.waits {
            if !wait.behind && wait.cursor <= missed {
                wait.cursor = wait.cursor.max(published + 1);
                wait.behind = true;
                self.behind.push_back(slot as u32);
            }
        }
    }

    /// Reads a chunk of history for the next wait that is behind. Returns true if another wait is
    /// behind.
    pub(super) fn catch_up(
        &mut self,
        history: &impl History,
        published: i64,
        queue: &Arc<HubQueue>,
    ) -> bool {
        let Some(slot) = self.behind.pop_front() else {
            return false;
        };
        let Wait { ticket, cursor, .. } = self.waits[slot as usize];
        let upto = published.min(cursor + ROUND_REVISIONS - 1);
        let range = self.registry.range(slot).clone();
        let read = move |history: &dyn History| {
            let rows = history.events(cursor, upto, ROUND_BYTES, ROUND_MEMORY_BYTES);
            match rows.transpose() {
                Some(rows) => (upto, rows),
                None => (cursor, rows_within(history, cursor, &range)),
            }
        };
        match history.now(&read) {
            Some((upto, rows)) => self.take_history(slot, upto, rows, published),
            None => {
                let queue = queue.clone();
                history.later(Box::new(move |history| {
                    let (upto, rows) = read(history);
                    queue.push_wait_request(WaitRequest::History { ticket, upto, rows });
                }));
            }
        }
        !self.behind.is_empty()
    }

    /// Gives a wait the rows from its cursor to `upto`, or the first of them. The wait must not be
    /// in the queue `behind`.
    fn take_history(
        &mut self,
        slot: u32,
        upto: i64,
        rows: Result<Vec<Row>, ReadError>,
        published: i64,
    ) {
        let rows = match rows {
            Ok(rows) => rows,
            Err(error) => {
                let _gone = self.remove(slot).reply.send(Err(error));
                return;
            }
        };
        let (wait, range) = (&mut self.waits[slot as usize], self.registry.range(slot));
        let found = rows
            .iter()
            .filter(|row| range.contains(key_of(row)) && wait.accept(row))
            .count();
        if found > 0 {
            return self.complete(slot);
        }
        wait.cursor = rows.last().map_or(upto, |row| row.revision.main) + 1;
        wait.behind = wait.cursor <= published;
        if wait.behind {
            self.behind.push_back(slot);
        }
    }

    /// Responds to a wait with the rows that it has accepted. The wait must not be in the queue
    /// `behind`.
    fn complete(&mut self, slot: u32) {
        let Some(revision) = self
            .waits
            .get(slot as usize)
            .and_then(|wait| wait.rows.first())
            .map(|row| row.revision.main)
        else {
            return;
        };
        let Wait { rows, reply, .. } = self.remove(slot);
        let _gone = reply.send(Ok(Change { revision, rows }));
    }

    fn remove(&mut self, slot: u32) -> Wait {
        let wait = self.waits.remove(slot as usize);
        self.registry.remove(slot);
        self.by_ticket.remove(&wait.ticket);
        self.behind.retain(|behind| *behind != slot);
        wait
    }
}

/// The rows of `revision` that are in `range`.
fn rows_within(
    history: &dyn History,
    revision: i64,
    range: &KeyRange,
) -> Result<Vec<Row>, ReadError> {
    let mut rows = Vec::new();
    for part in parts_of(history, revision) {
        rows.extend(part?.into_iter().filter(|row| range.contains(key_of(row))));
    }
    Ok(rows)
}

impl Wait {
    /// Keeps the row if it belongs to the first matching revision. Returns true for the first row
    /// kept.
    fn accept(&mut self, row: &Row) -> bool {
        let first = self.rows.first().map(|first| first.revision.main);
        let matches = match first {
            Some(revision) => row.revision.main == revision,
            None => row.revision.main >= self.cursor,
        };
        if matches {
            self.rows.push(row.clone());
        }
        matches && first.is_none()
    }
}
