//! Sessions: leases that are kept alive.

use keystead_facade as facade;
use keystead_facade::{ErrorKind, Loss, Result, SessionState};

use crate::arguments::{NO_LEASE, ks_bytes, ms};
use crate::call::{in_background, ks_call, prepare, prepare_loss};
use crate::client::ks_client;
use crate::handles::{self, handle};
use crate::records::returns_handle;

/// A lease that the client keeps alive until the session is closed or freed.
pub struct ks_session(());
handle!(ks_session => facade::Session, "session", |session| {
    if !matches!(session.state(), SessionState::Lost(_)) {
        in_background(session.close());
    }
});
returns_handle!(facade::Session => ks_session);

/// The state of a session, a lock or a leadership, according to the local clock.
#[repr(C)]
pub enum ks_state {
    /// The lease was renewed recently.
    Active = 0,
    /// A renewal is overdue. It is still held, and may yet be renewed.
    Suspect = 1,
    /// It is lost for good. The reason is a `ks_loss`.
    Lost = 2,
}

impl From<SessionState> for ks_state {
    fn from(state: SessionState) -> ks_state {
        match state {
            SessionState::Active => ks_state::Active,
            SessionState::Suspect => ks_state::Suspect,
            SessionState::Lost(_) => ks_state::Lost,
        }
    }
}

/// Why a session, a lock or a leadership was lost.
#[repr(C)]
pub enum ks_loss {
    /// It is not lost.
    None = 0,
    /// The server confirmed no renewal before the lease ran out.
    Expired = 1,
    /// It was closed here, or a client revoked the lease or deleted the key.
    Revoked = 2,
    /// The server does not know the lease: the cluster was replaced, wiped or restored.
    Forgotten = 3,
    /// The server refused renewals until the lease ran out.
    AuthFailed = 4,
    /// This process was paused until the lease ran out.
    Paused = 5,
    /// It belongs to the parent process.
    Forked = 6,
}

impl From<SessionState> for ks_loss {
    fn from(state: SessionState) -> ks_loss {
        match state.loss() {
            None => ks_loss::None,
            Some(Loss::Expired) => ks_loss::Expired,
            Some(Loss::Forgotten) => ks_loss::Forgotten,
            Some(Loss::AuthFailed) => ks_loss::AuthFailed,
            Some(Loss::Paused) => ks_loss::Paused,
            Some(Loss::Forked) => ks_loss::Forked,
            // A cause that a newer client adds. All such causes come from outside this process.
            Some(_) => ks_loss::Revoked,
        }
    }
}

/// The state of a session or a guard, which is lost if its handle was freed or belongs to the parent process.
pub(crate) fn state_of(found: Result<SessionState>) -> SessionState {
    found.unwrap_or_else(|error| match error.kind {
        ErrorKind::Forked => SessionState::Lost(Loss::Forked),
        _ => SessionState::Lost(Loss::Revoked),
    })
}

/// The id of the session's lease. -1 if there is no such session, which every call refuses as a lease.
#[unsafe(no_mangle)]
pub extern "C" fn ks_session_lease(session: *mut ks_session) -> i64 {
    handles::with(session, |session| session.lease()).unwrap_or(NO_LEASE)
}

/// The lifetime that the server granted. 0 if there is no such session.
#[unsafe(no_mangle)]
pub extern "C" fn ks_session_ttl_ms(session: *mut ks_session) -> i64 {
    handles::with(session, |session| ms(session.ttl())).unwrap_or(0)
}

/// How long the lease stays valid if no further renewal succeeds.
#[unsafe(no_mangle)]
pub extern "C" fn ks_session_remaining_ms(session: *mut ks_session) -> i64 {
    handles::with(session, |session| ms(session.remaining())).unwrap_or(0)
}

/// The session's state. Sends no request.
#[unsafe(no_mangle)]
pub extern "C" fn ks_session_state(session: *mut ks_session) -> ks_state {
    state_of(handles::with(session, |session| session.state())).into()
}

/// Why the session was lost. Sends no request.
#[unsafe(no_mangle)]
pub extern "C" fn ks_session_loss(session: *mut ks_session) -> ks_loss {
    state_of(handles::with(session, |session| session.state())).into()
}

// From here on, bindings/generate writes the code.

use crate::arguments::ttl;

/// Grants a lease of `ttl_ms`, at least a second, and keeps it alive. Result: a `ks_session`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_session_open(client: *mut ks_client, ttl_ms: i64) -> *mut ks_call {
    prepare(|| Ok(handles::get(client)?.session(ttl(ttl_ms)?)))
}

/// Waits until the session is lost. Result: an `int64_t` with a `ks_loss`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_session_lost(session: *mut ks_session) -> *mut ks_call {
    prepare_loss(|| {
        let held = handles::get(session)?;
        Ok((held.lost(None), move || held.state()))
    })
}

/// Writes a key that is deleted when the session ends. Result: a `ks_put_result`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_session_put(
    session: *mut ks_session,
    key: ks_bytes,
    value: ks_bytes,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe { Ok(handles::get(session)?.put(key.one_key()?, value.read()?)) })
}

/// Closes the session and deletes its keys. The handle must still be freed. No result.
#[unsafe(no_mangle)]
pub extern "C" fn ks_session_close(session: *mut ks_session) -> *mut ks_call {
    prepare(|| Ok(handles::get(session)?.close()))
}
