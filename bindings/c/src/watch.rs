//! Watches.

use std::ffi::{c_int, c_void};

use keystead_facade as facade;
use keystead_facade::{Error, Lag, Notice, OnGap, Result, Watch, arguments};

use crate::arguments::{Options, flag, ks_keys, ms, numbered};
use crate::call::{ks_call, prepare_read};
use crate::client::ks_client;
use crate::error::{ks_error, now};
use crate::handles::{self, handle};
use crate::memory::{Arena, result};
use crate::records::{Output, Record, ks_kv, records, responses, returns_handle};

/// A running watch. It survives lost connections and misses nothing: what it cannot deliver, it reports. Freeing it ends it.
pub struct ks_watcher(());
handle!(ks_watcher => facade::Watcher, "watcher", |watcher| watcher.cancel());
returns_handle!(facade::Watcher => ks_watcher);

/// What a watch does when the history that it needs was compacted, or the cluster was restored.
#[repr(C)]
pub enum ks_on_gap {
    /// It delivers the current keys as `KS_NOTICE_KIND_RESET`.
    Reset = 0,
    /// It delivers the difference to what it delivered before as `KS_NOTICE_KIND_DIFF`. Needs `state_first` and no filter.
    Diff = 1,
    /// It ends with `KS_ERROR_KIND_COMPACTED`.
    Fail = 2,
}
numbered!(ks_on_gap: Reset Diff Fail);

/// The options of a watch. What is 0 has its default.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_watch_options {
    /// `sizeof(ks_watch_options)`.
    pub size: usize,
    /// Begins with the changes of this revision. By default with the next change.
    pub start_revision: i64,
    /// Delivers the current keys first, then all changes after them.
    pub state_first: flag,
    /// Events have the key as it was before.
    pub prev_kv: flag,
    /// Leaves out writes.
    pub no_put: flag,
    /// Leaves out deletions.
    pub no_delete: flag,
    /// Delivers `KS_NOTICE_KIND_PROGRESS` while nothing changes.
    pub progress: flag,
    /// A `ks_on_gap`.
    pub on_gap: c_int,
    /// How many keys the watch may remember for `KS_ON_GAP_DIFF`.
    pub max_keys: u32,
    /// How many bytes of notices may wait for the application before the server is asked to stop for a while.
    pub buffer_bytes: usize,
}

// SAFETY: it begins with its size, and has only numbers and flags.
unsafe impl Options for ks_watch_options {
    const NAME: &'static str = "ks_watch_options";
}

/// How many keys a watch remembers if the application does not say.
const MAX_KEYS: u32 = 1_000_000;

fn watch(keys: facade::KeyRange, given: &ks_watch_options) -> Result<Watch> {
    let on_gap = match ks_on_gap::read(given.on_gap)? {
        ks_on_gap::Reset => OnGap::Reset,
        ks_on_gap::Diff => OnGap::diff(match given.max_keys {
            0 => MAX_KEYS,
            max => max,
        }),
        ks_on_gap::Fail => OnGap::Fail,
    };
    let watch = Watch::new(keys);
    let buffer_bytes = match given.buffer_bytes {
        0 => watch.buffer_bytes,
        bytes => bytes,
    };
    Ok(arguments::watch(Watch {
        start_revision: arguments::natural(given.start_revision)?,
        state_first: given.state_first.is_set(),
        prev_kv: given.prev_kv.is_set(),
        no_put: given.no_put.is_set(),
        no_delete: given.no_delete.is_set(),
        progress: given.progress.is_set(),
        buffer_bytes,
        on_gap,
        ..watch
    })?)
}

/// Watches keys. `options` may be NULL. When the call ends, the server has started the watch. Result: a `ks_watcher`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_watch(
    client: *mut ks_client,
    keys: ks_keys,
    options: *const ks_watch_options,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare_read(|| unsafe {
        let given = crate::arguments::options(options)?;
        Ok(handles::get(client)?.watch(watch(keys.read()?, &given)?))
    })
}

/// Cancels the watch and drops the notices that were not read. Its handle must still be freed. Returns false if there is no such watch.
#[unsafe(no_mangle)]
pub extern "C" fn ks_watch_cancel(watcher: *mut ks_watcher) -> bool {
    handles::with(watcher, |watcher| watcher.cancel()).is_ok()
}

/// How far a watch or a cache is behind the server.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_lag {
    /// Every change up to this revision has arrived.
    pub revision: i64,
    /// The age of that knowledge.
    pub staleness_ms: i64,
    /// The size of the notices that wait for the application.
    pub buffered_bytes: usize,
    /// Whether there is a connection.
    pub connected: bool,
}

impl From<Lag> for ks_lag {
    fn from(lag: Lag) -> ks_lag {
        ks_lag {
            revision: lag.revision,
            staleness_ms: ms(lag.staleness),
            buffered_bytes: lag.buffered_bytes,
            connected: lag.connected,
        }
    }
}

/// How far the watch is behind the server. Sends no request. NULL, with an error, if there is no such watch.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_watch_lag(
    watcher: *mut ks_watcher,
    error: *mut *mut ks_error,
) -> *mut ks_lag {
    let lag = || {
        let lag = handles::get(watcher)?.lag().ok_or_else(Error::forked)?;
        Ok(result(|_| ks_lag::from(lag)))
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), lag) }
}

/// The kinds of changes.
#[repr(C)]
#[derive(Clone, Copy)]
pub enum ks_event_kind {
    /// The key was written.
    Put = 0,
    /// The key was deleted, or its lease ended.
    Delete = 1,
}

/// One change of one key.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_event {
    /// What happened.
    pub kind: ks_event_kind,
    /// The key after the change. A deleted one has no value.
    pub kv: ks_kv,
    /// The key before the change, if `prev_kv` asked for it. NULL if it did not exist or is not known any more.
    pub prev_kv: *const ks_kv,
}

impl Record for facade::Event {
    type C = ks_event;

    fn record(&self, arena: &Arena) -> ks_event {
        let before = self.prev_kv.as_ref().map(|kv| kv.record(arena));
        ks_event {
            kind: match self.kind {
                facade::EventKind::Put => ks_event_kind::Put,
                facade::EventKind::Delete => ks_event_kind::Delete,
            },
            kv: self.kv.record(arena),
            prev_kv: arena.optional(before),
        }
    }
}

/// The kinds of notices. Later versions may add some: skip those that you do not know.
#[repr(C)]
pub enum ks_notice_kind {
    /// `events` has changes of one revision.
    Events = 0,
    /// Every change up to `revision` was delivered.
    Progress = 1,
    /// The connection is lost for the reason in `error`. The watch connects again by itself.
    Disconnected = 2,
    /// The watch is connected again and has missed nothing.
    Resumed = 3,
    /// `kvs` has a page of the current keys. An application that keeps a copy clears it at page 0 and adds the keys of each page.
    Reset = 4,
    /// `events` has the difference between what was delivered before and the current keys.
    Diff = 5,
}

/// Why a watch delivers keys instead of their history.
#[repr(C)]
#[derive(Clone, Copy)]
pub enum ks_reset_cause {
    /// There was no reset.
    None = 0,
    /// `state_first` asked for it.
    Begun = 1,
    /// The history was compacted before the watch received it.
    Compacted = 2,
    /// The cluster was restored from a snapshot. Some delivered changes may no longer exist.
    Restored = 3,
}

/// What a watch reports.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_notice {
    /// A `ks_notice_kind`.
    pub kind: c_int,
    /// The revision that the notice is about.
    pub revision: i64,
    /// The changes.
    pub events: *const ks_event,
    /// The number of elements in `events`.
    pub events_len: usize,
    /// The keys of a page.
    pub kvs: *const ks_kv,
    /// The number of elements in `kvs`.
    pub kvs_len: usize,
    /// The number of the page, from 0.
    pub page: u32,
    /// Whether this is the last part: of the changes of a revision, of the pages of a reset, or of a difference.
    pub last: bool,
    /// Why the keys are delivered.
    pub cause: ks_reset_cause,
    /// Why the connection was lost. It is freed with the notices.
    pub error: *const ks_error,
}

/// Several notices.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_notices {
    /// The notices, in their order.
    pub notices: *const ks_notice,
    /// The number of elements in `notices`.
    pub len: usize,
}

fn notice(kind: ks_notice_kind, revision: i64) -> ks_notice {
    ks_notice {
        kind: kind as c_int,
        revision,
        events: std::ptr::null(),
        events_len: 0,
        kvs: std::ptr::null(),
        kvs_len: 0,
        page: 0,
        last: true,
        cause: ks_reset_cause::None,
        error: std::ptr::null(),
    }
}

fn cause(cause: facade::ResetCause) -> ks_reset_cause {
    match cause {
        facade::ResetCause::Begun => ks_reset_cause::Begun,
        facade::ResetCause::Compacted { .. } => ks_reset_cause::Compacted,
        facade::ResetCause::Restored => ks_reset_cause::Restored,
    }
}

/// `None` for a kind that a newer client adds.
fn known(arena: &Arena, told: &Notice) -> Option<ks_notice> {
    Some(match told {
        Notice::Events {
            revision,
            events,
            last,
        } => ks_notice {
            events: records(arena, events),
            events_len: events.len(),
            last: *last,
            ..notice(ks_notice_kind::Events, *revision)
        },
        Notice::Progress { revision } => notice(ks_notice_kind::Progress, *revision),
        Notice::Disconnected { error } => {
            let error = ks_error::new(arena, &error.clone().into());
            ks_notice {
                error: arena.optional(Some(error)),
                ..notice(ks_notice_kind::Disconnected, 0)
            }
        }
        Notice::Resumed { revision } => notice(ks_notice_kind::Resumed, *revision),
        Notice::Reset {
            cause: why,
            revision,
            page,
            kvs,
            last,
        } => ks_notice {
            kvs: records(arena, kvs),
            kvs_len: kvs.len(),
            page: *page,
            last: *last,
            cause: cause(*why),
            ..notice(ks_notice_kind::Reset, *revision)
        },
        Notice::Diff {
            cause: why,
            revision,
            events,
            last,
        } => ks_notice {
            events: records(arena, events),
            events_len: events.len(),
            last: *last,
            cause: cause(*why),
            ..notice(ks_notice_kind::Diff, *revision)
        },
        _ => return None,
    })
}

impl Record for Vec<Notice> {
    type C = ks_notices;

    fn record(&self, arena: &Arena) -> ks_notices {
        let notices: Vec<ks_notice> = self.iter().filter_map(|it| known(arena, it)).collect();
        ks_notices {
            len: notices.len(),
            notices: arena.array(notices),
        }
    }
}

responses!(Vec<Notice>);

impl Output for facade::Reservation<Notice> {
    fn into_pointer(self) -> facade::Result<*mut c_void> {
        self.batch()?.into_pointer()
    }
}

// From here on, bindings/generate writes the code.

use keystead_facade::arguments::batch_size;

/// Waits for the next notices and returns those that have arrived, with `max` changes or slightly more. Result: a `ks_notices`, or NULL without
/// an error after `ks_watch_cancel`.
///
/// A timeout or a cancellation loses no notice. If the watch has failed, the call fails with the reason.
#[unsafe(no_mangle)]
pub extern "C" fn ks_watch_next(watcher: *mut ks_watcher, max: usize) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(watcher)?.next_batch(batch_size(max)?, None)))
}

/// Requests a `KS_NOTICE_KIND_PROGRESS`, without waiting for it. Result: an `int64_t` with the store's current revision.
///
/// The notice follows all changes up to that revision. Another thread may be reading the watch.
#[unsafe(no_mangle)]
pub extern "C" fn ks_watch_request_progress(watcher: *mut ks_watcher) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(watcher)?.request_progress()))
}
