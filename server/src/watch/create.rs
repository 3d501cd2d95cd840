//! Creates and cancels watchers: chooses ids and start revisions, and refuses with etcd's texts.

use super::history::History;
use super::hub_state::{Core, Watcher};
use super::key_range::{EmptyRange, KeyRange};
use super::message::Head;

/// The options of a new watcher, as the client's request gives them.
#[derive(Clone, Debug, Default)]
pub struct Create<'a> {
    /// The watched key, or the first key of the watched range.
    pub key: &'a [u8],
    /// The end of the range. Empty watches `key` alone; `\0` watches every key from `key` on.
    pub range_end: &'a [u8],
    /// The first revision to send. 0 sends only events that happen after the creation.
    pub start_revision: i64,
    /// The watcher's id. 0 lets the server choose one.
    pub watch_id: i64,
    /// Send progress notifications at intervals.
    pub progress_notify: bool,
    /// Do not send puts.
    pub no_put: bool,
    /// Do not send deletions.
    pub no_delete: bool,
    /// Send the previous version of the key with each event.
    pub prev_kv: bool,
    /// Split large messages into fragments.
    pub fragment: bool,
}

/// The watch id of refusals and of progress messages that concern the whole stream.
pub(super) const NO_WATCHER: i64 = -1;

enum Refusal {
    NegativeStart,
    EmptyRange,
    DuplicateId,
}

impl Refusal {
    fn text(&self) -> &'static str {
        match self {
            Refusal::NegativeStart => "etcdserver: mvcc: required revision has been compacted",
            Refusal::EmptyRange => "mvcc: watcher range is empty",
            Refusal::DuplicateId => "mvcc: duplicate watch ID provided on the WatchStream",
        }
    }
}

impl From<EmptyRange> for Refusal {
    fn from(EmptyRange: EmptyRange) -> Self {
        Refusal::EmptyRange
    }
}

impl<H: History> Core<H> {
    /// Creates a watcher and sends the response: its id, or the reason for the refusal.
    pub(super) fn create(&mut self, stream: u32, create: &Create<'_>) {
        match self.try_create(stream, create) {
            Ok(id) => self.send_created(stream, id, ""),
            Err(refusal) => self.refuse(stream, refusal.text()),
        }
    }

    /// Sends the response to a create request that was refused.
    pub(super) fn refuse(&mut self, stream: u32, reason: &'static str) {
        self.send_created(stream, NO_WATCHER, reason);
    }

    fn send_created(&mut self, stream: u32, watch_id: i64, reason: &'static str) {
        let head = Head {
            watch_id,
            created: true,
            canceled: !reason.is_empty(),
            cancel_reason: reason,
            ..Head::default()
        };
        self.put_message(stream, self.published, head);
    }

    fn try_create(&mut self, stream: u32, create: &Create<'_>) -> Result<i64, Refusal> {
        let start = create.start_revision;
        if start < 0 {
            return Err(Refusal::NegativeStart);
        }
        let range = KeyRange::parse(create.key, create.range_end)?;

        // The id is chosen after the other checks, so that a refused request does not use one up.
        let id = self.choose_id(stream, create.watch_id)?;

        let cursor = if start == 0 {
            self.published + 1
        } else if failpoint!(RepeatOnResume) {
            start - 1
        } else {
            start
        };
        let behind = cursor <= self.published;

        let slot = self.watchers.insert(Watcher {
            stream,
            id,
            start,
            cursor,
            behind,
            no_put: create.no_put,
            no_delete: create.no_delete,
            prev_kv: create.prev_kv,
            fragment: create.fragment,
            progress_notify: create.progress_notify,
            quiet: true,
        }) as u32;
        self.metrics.watchers.set(self.watchers.len() as u64);
        self.metrics.note_behind(false, behind);

        self.registry.insert(&range, slot);
        let state = &mut self.streams[stream as usize];
        state.watchers.insert(id, slot);
        if behind {
            state.behind.insert((cursor, slot));
        }
        if start > self.published {
            state.future.insert((start, slot));
        }
        Ok(id)
    }

    fn choose_id(&mut self, stream: u32, requested: i64) -> Result<i64, Refusal> {
        let state = &mut self.streams[stream as usize];
        if requested != 0 {
            let free = !state.watchers.contains_key(&requested);
            return if free {
                Ok(requested)
            } else {
                Err(Refusal::DuplicateId)
            };
        }

        while state.watchers.contains_key(&state.next_id) {
            state.next_id += 1;
        }
        state.next_id += 1;
        Ok(state.next_id - 1)
    }

    /// Cancels a watcher and confirms it. An unknown id gets no response.
    pub(super) fn cancel(&mut self, stream: u32, id: i64) {
        let Some(slot) = self.streams[stream as usize].watchers.get(&id).copied() else {
            return;
        };
        self.remove_watcher(slot);
        let head = Head {
            watch_id: id,
            canceled: true,
            ..Head::default()
        };
        self.put_message(stream, self.published, head);
    }
}
