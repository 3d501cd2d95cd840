//! Elections. A leadership is a `ks_guard`, like a held lock.

use std::ffi::{c_int, c_void};

use keystead_facade as facade;
use keystead_facade::LeaderEvent;

use crate::arguments::ks_bytes;
use crate::call::{ks_call, prepare, prepare_read};
use crate::client::ks_client;
use crate::error::{ks_error, now};
use crate::handles::{self, handle};
use crate::lock::{ks_guard, ks_lock_options, prepare_taking};
use crate::memory::Arena;
use crate::records::{Output, Record, ks_kv, responses};

/// Campaigns in an election and waits until this candidate leads. `value` is what observers see. `options` may be NULL. Result: a `ks_guard`,
/// whose fencing token is the term. `ks_unlock` resigns. Go's `concurrency.Election` uses the same elections.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_campaign(
    client: *mut ks_client,
    name: ks_bytes,
    value: ks_bytes,
    options: *const ks_lock_options,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    unsafe {
        prepare_taking(client, name, options, |wanted| {
            let value = value.read()?;
            let election = wanted
                .client
                .election(wanted.name, wanted.session, wanted.ttl);
            Ok(election.campaign(value, wanted.timeout))
        })
    }
}

/// Decides for a long-running candidate whether it campaigns again. Returns the pause before the next campaign, or -1 to give up. Sends no
/// request.
///
/// `error` is that of the failed `ks_campaign`, or NULL after a term, however that has ended. `has_own_session` says whether the options have a
/// `session`. With `retry_refusals` the candidate outlasts what an operator can repair, such as a missing permission.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_campaign_pause_ms(
    error: *const ks_error,
    has_own_session: bool,
    retry_refusals: bool,
) -> i64 {
    // SAFETY: the program passes valid pointers, as the header says.
    let error = unsafe { error.as_ref() };
    let failure = error.map(|it| facade::campaign_failure(it.kind, it.retryable));
    let policy = facade::RetryPolicy {
        has_own_session,
        retry_refusals,
    };
    let pause = policy.pause_after(failure);
    pause.map_or(-1, |it| it.as_millis().try_into().unwrap_or(i64::MAX))
}

/// Observes who leads. Freeing it stops it.
pub struct ks_observer(());
handle!(ks_observer => facade::LeaderObserver, "observer", |observer| observer.close());

/// Observes an election. Sends no request. NULL, with an error, if an argument is wrong.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_observe(
    client: *mut ks_client,
    name: ks_bytes,
    error: *mut *mut ks_error,
) -> *mut ks_observer {
    // SAFETY: the program passes valid pointers, as the header says.
    unsafe {
        now(error, std::ptr::null_mut(), || {
            let election = handles::get(client)?.election(name.name()?, None, None);
            Ok(handles::add(election.observe()))
        })
    }
}

/// Closes the observer, so that waiting and later calls fail with `KS_ERROR_KIND_CLOSED`. Its handle must still be freed. Returns false if
/// there is no such observer.
#[unsafe(no_mangle)]
pub extern "C" fn ks_observer_close(observer: *mut ks_observer) -> bool {
    handles::with(observer, |observer| observer.close()).is_ok()
}

/// The kinds of changes of an election.
#[repr(C)]
pub enum ks_leader_event_kind {
    /// `kv` leads, or has a new value.
    Leader = 0,
    /// There is no leader.
    NoLeader = 1,
    /// The connection is lost. Who leads is not known until the next change.
    Disconnected = 2,
}

/// A change of an election.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_leader_event {
    /// A `ks_leader_event_kind`.
    pub kind: c_int,
    /// The leader's key with its value. NULL if there is none.
    pub kv: *const ks_kv,
}

impl Record for LeaderEvent {
    type C = ks_leader_event;

    fn record(&self, arena: &Arena) -> ks_leader_event {
        let (kind, kv) = match self {
            LeaderEvent::Leader(kv) => (ks_leader_event_kind::Leader, Some(kv.record(arena))),
            LeaderEvent::NoLeader => (ks_leader_event_kind::NoLeader, None),
            LeaderEvent::Disconnected => (ks_leader_event_kind::Disconnected, None),
        };
        ks_leader_event {
            kind: kind as c_int,
            kv: arena.optional(kv),
        }
    }
}

responses!(LeaderEvent);

impl Output for facade::Reservation<LeaderEvent> {
    fn into_pointer(self) -> facade::Result<*mut c_void> {
        self.first()?.into_pointer()
    }
}

// From here on, bindings/generate writes the code.

/// Changes the value that observers of the election see. No result.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_proclaim(guard: *mut ks_guard, value: ks_bytes) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe { Ok(handles::get(guard)?.proclaim(value.read()?)) })
}

/// Reads who leads: the leader's key with its value. Result: a `ks_kv`, or NULL without an error if there is no leader.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_leader(client: *mut ks_client, name: ks_bytes) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare_read(|| unsafe {
        Ok(handles::get(client)?
            .election(name.name()?, None, None)
            .leader())
    })
}

/// Waits for the next change of leader or value; the first call returns the current leader. Result: a `ks_leader_event`. A timeout or a
/// cancellation loses no change.
#[unsafe(no_mangle)]
pub extern "C" fn ks_observe_next(observer: *mut ks_observer) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(observer)?.next(None)))
}
