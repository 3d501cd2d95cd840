//! What a watcher returns: plain enums and structs that every language binding can represent.

use std::time::Duration;

use keystead_proto::mvccpb::{self, KeyValue, event::EventType};

use crate::types::error::Error;
use crate::types::namespace::Namespace;

/// One report of a watch.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Notice {
    /// The changes of one revision to the watched keys.
    Events {
        /// The revision.
        revision: i64,
        /// The changes, in the order in which the transaction made them.
        events: Vec<Event>,
        /// No further events of this revision follow. It is false only for a revision larger than
        /// half the buffer, which is delivered in parts.
        last: bool,
    },
    /// There are no further changes up to this revision.
    Progress {
        /// The revision.
        revision: i64,
    },
    /// The connection was lost. The watch reconnects by itself and then reports `Resumed`, `Reset`
    /// or `Diff`.
    Disconnected {
        /// Why the connection was lost.
        error: Error,
    },
    /// The watch is connected again and has missed nothing.
    Resumed {
        /// All changes up to this revision have been delivered.
        revision: i64,
    },
    /// A page of the current keys and values. At page 0, discard any copy of the keys and rebuild
    /// it from these pages.
    Reset {
        /// Why the history is not available.
        cause: ResetCause,
        /// The revision at which all pages are read. The events that follow are newer.
        revision: i64,
        /// Counts from 0. It restarts at 0 when the revision was compacted between two pages.
        page: u32,
        /// The keys and values, in key order.
        kvs: Vec<KeyValue>,
        /// This is the last page. It may be empty.
        last: bool,
    },
    /// The changes that turn the delivered state into the current one, at most one per key.
    Diff {
        /// Why the history is not available.
        cause: ResetCause,
        /// The revision of the current state. Deletions carry it too, because their own revision is
        /// not known.
        revision: i64,
        /// The changes, in key order.
        events: Vec<Event>,
        /// This is the last part. It may be empty.
        last: bool,
    },
}

/// Why a watch reports the state of its keys instead of their history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ResetCause {
    /// The watch was created with `state_first`.
    Begun,
    /// The next revision was compacted before the watch received it.
    Compacted {
        /// The oldest revision that is still available.
        revision: i64,
    },
    /// The cluster was restored from a snapshot. Some of the delivered changes may no longer exist.
    Restored,
}

/// One change of one key.
#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::exhaustive_structs)]
pub struct Event {
    /// Whether the key was written or deleted.
    pub kind: EventKind,
    /// The key after the change. For a deletion it has only the key and the revision of the
    /// deletion.
    pub kv: KeyValue,
    /// The key before the change, if the watch asked for it, the key existed and that revision is
    /// not compacted.
    pub prev_kv: Option<KeyValue>,
}

/// The kind of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum EventKind {
    /// The key was written.
    Put,
    /// The key was deleted, by a request or because its lease ended.
    Delete,
}

impl From<mvccpb::Event> for Event {
    fn from(event: mvccpb::Event) -> Event {
        let kind = match event.r#type() {
            EventType::Put => EventKind::Put,
            EventType::Delete => EventKind::Delete,
        };
        Event {
            kind,
            kv: event.kv.unwrap_or_default(),
            prev_kv: event.prev_kv,
        }
    }
}

impl Event {
    /// The size in memory.
    pub(crate) fn size_bytes(&self) -> usize {
        let bytes = |kv: &KeyValue| kv.key.len() + kv.value.len();
        size_of::<Event>() + bytes(&self.kv) + self.prev_kv.as_ref().map_or(0, bytes)
    }
}

impl Notice {
    /// The size in memory.
    pub(crate) fn size_bytes(&self) -> usize {
        let events = match self {
            Notice::Events { events, .. } => events.iter().map(Event::size_bytes).sum(),
            _ => 0,
        };
        size_of::<Notice>() + events
    }

    /// The number of changes or keys in this notice.
    pub(crate) fn changes(&self) -> usize {
        match self {
            Notice::Events { events, .. } | Notice::Diff { events, .. } => events.len(),
            Notice::Reset { kvs, .. } => kvs.len(),
            _ => 0,
        }
    }

    /// Removes the client's namespace from the keys.
    pub(crate) fn strip(mut self, namespace: &Namespace) -> Notice {
        if let Notice::Events { events, .. } = &mut self {
            for event in events {
                namespace.strip(&mut event.kv.key);
                if let Some(before) = &mut event.prev_kv {
                    namespace.strip(&mut before.key);
                }
            }
        }
        self
    }
}

/// How far a watch is behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Lag {
    /// All changes up to this revision have been delivered; 0 while that is unknown.
    pub revision: i64,
    /// Time since the delivered changes were last known to be complete, as far as the connected
    /// member knew.
    pub staleness: Duration,
    /// The size of the notices that wait to be read.
    pub buffered_bytes: usize,
    /// The watch is on a stream at this moment.
    pub connected: bool,
}
