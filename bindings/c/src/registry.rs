//! Registrations of endpoints.

use std::ffi::c_char;

use keystead_facade as facade;
use keystead_facade::{Error, Loss, Register, RegistrationState, Result, arguments};

use crate::arguments::{ks_bytes, numbered, optional_text, text, time};
use crate::call::{in_background, ks_call, prepare, prepare_read};
use crate::check::{self, CheckThread, ks_check};
use crate::client::ks_client;
use crate::error::{ks_error, now};
use crate::handles::{self, handle};
use crate::memory::{Arena, result};
use crate::records::{Record, responses, returns_handle};
use crate::services::ks_check_failure;

/// A registered endpoint. It is registered again by itself after its session was lost. Freeing it removes it from the registry, and waits
/// until the function of its check has returned.
pub struct ks_registration(());
handle!(ks_registration => Registered, "registration", |registered| {
    in_background(registered.registration.withdraw());
    registered.thread.iter().for_each(CheckThread::stop);
});
returns_handle!(Registered => ks_registration);

/// A registration, with the thread of its check if that is a function.
#[derive(Clone)]
pub(crate) struct Registered {
    registration: facade::Registration,
    thread: Option<CheckThread>,
}

fn get(registration: *mut ks_registration) -> Result<facade::Registration> {
    Ok(handles::get(registration)?.registration)
}

/// Registers an endpoint of a service. Several processes may register the same address. Result: a `ks_registration`.
///
/// `metadata` is JSON, or NULL. `ttl_ms` is how long the endpoint outlives a process that was killed; 0 stands for the default.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_register(
    client: *mut ks_client,
    service: ks_bytes,
    address: *const c_char,
    metadata: *const c_char,
    ttl_ms: i64,
) -> *mut ks_call {
    prepare(|| {
        // SAFETY: the program passes valid pointers, as the header says.
        let register = unsafe { register(service, address, metadata, ttl_ms) }?;
        let call = handles::get(client)?.register(register);
        Ok(call.map(|registration| Registered {
            registration,
            thread: None,
        }))
    })
}

/// Registers an endpoint for as long as `check` passes. The call waits for the check's first run; if that fails, the registration begins as
/// `KS_ENDPOINT_STATE_FAILING`. Otherwise like `ks_register`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_register_checked(
    client: *mut ks_client,
    service: ks_bytes,
    address: *const c_char,
    metadata: *const c_char,
    ttl_ms: i64,
    check: *const ks_check,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe {
        // Read first, so that an error of another argument releases the function too.
        let (check, thread) = check::start(check)?;
        let register = register(service, address, metadata, ttl_ms)?;
        let call = handles::get(client)?.register_checked(register, check);
        Ok(call.map(|registration| Registered {
            registration,
            thread,
        }))
    })
}

/// # Safety
/// The bytes and the texts are valid, as the header says.
unsafe fn register(
    service: ks_bytes,
    address: *const c_char,
    metadata: *const c_char,
    ttl_ms: i64,
) -> Result<Register> {
    // SAFETY: the caller promises it.
    unsafe {
        let service = service.name()?;
        let metadata = optional_text(metadata)?.unwrap_or_else(|| "null".into());
        let endpoint = arguments::endpoint(text(address, "the address")?, &metadata)?;
        let register = Register::new(service, endpoint);
        let ttl = time(ttl_ms)?.map(arguments::ttl).transpose()?;
        let ttl = ttl.unwrap_or(register.ttl);
        Ok(Register { ttl, ..register })
    }
}

/// Whether other clients can find an endpoint.
#[repr(C)]
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct ks_registration_status {
    /// Whether it is registered.
    pub registered: bool,
    /// The revision at which it was registered.
    pub revision: i64,
    /// A `ks_loss`: why it is not registered now, or why it had to be registered again. `KS_LOSS_NONE` while its check fails.
    pub loss: i32,
}

impl From<RegistrationState> for ks_registration_status {
    fn from(state: RegistrationState) -> ks_registration_status {
        let (registered, revision, loss) = match state {
            RegistrationState::Registered { revision, after } => (true, revision, after),
            RegistrationState::Lost(loss) => (false, 0, Some(loss)),
            RegistrationState::Failing => (false, 0, None),
            _ => (false, 0, Some(Loss::Revoked)),
        };
        ks_registration_status {
            registered,
            revision,
            loss: loss.map_or(0, |loss| loss as i32),
        }
    }
}

impl Record for ks_registration_status {
    type C = ks_registration_status;

    fn record(&self, _: &Arena) -> ks_registration_status {
        *self
    }
}

responses!(ks_registration_status);

/// Whether an endpoint is registered, and why not. Later versions may add states.
#[repr(C)]
#[derive(Clone, Copy)]
pub enum ks_endpoint_state {
    /// Resolvers find it.
    Registered = 0,
    /// The session was lost. The endpoint is being registered again.
    Lost = 1,
    /// The endpoint's check fails or it is in maintenance: see `ks_registration_failure`. It returns when neither is the case.
    Failing = 2,
    /// Another client deleted its key.
    Removed = 3,
    /// This process has withdrawn it.
    Withdrawn = 4,
}
numbered!(ks_endpoint_state: Registered Lost Failing Removed Withdrawn);

impl From<RegistrationState> for ks_endpoint_state {
    fn from(state: RegistrationState) -> ks_endpoint_state {
        match state {
            RegistrationState::Registered { .. } => ks_endpoint_state::Registered,
            RegistrationState::Failing => ks_endpoint_state::Failing,
            RegistrationState::Removed => ks_endpoint_state::Removed,
            RegistrationState::Withdrawn => ks_endpoint_state::Withdrawn,
            _ => ks_endpoint_state::Lost,
        }
    }
}

/// The key of a registration. NULL, with an error, if there is no such registration.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_registration_key(
    registration: *mut ks_registration,
    error: *mut *mut ks_error,
) -> *mut ks_bytes {
    let key = || {
        let registration = get(registration)?;
        Ok(result(|arena| registration.key().record(arena)))
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), key) }
}

/// Whether an endpoint is registered, as far as this process knows. Sends no request. NULL, with an error, if there is no such registration.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_registration_look(
    registration: *mut ks_registration,
    error: *mut *mut ks_error,
) -> *mut ks_registration_status {
    let status = || {
        let state = get(registration)?.state();
        Ok(result(|_| state.into()))
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), status) }
}

/// Waits until the status differs from `seen`. Result: a `ks_registration_status`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_registration_changed(
    registration: *mut ks_registration,
    seen: *const ks_registration_status,
) -> *mut ks_call {
    prepare_read(|| {
        // SAFETY: the program passes a status that this library gave it, or NULL.
        let seen = unsafe { seen.as_ref() };
        let seen = seen.ok_or_else(|| Error::invalid("the status is NULL"))?;
        Ok(get(registration)?.changed_as(*seen, ks_registration_status::from))
    })
}

/// The state of a registration, as far as this process knows. Sends no request. `KS_ENDPOINT_STATE_LOST` if there is no such registration.
#[unsafe(no_mangle)]
pub extern "C" fn ks_registration_state(registration: *mut ks_registration) -> ks_endpoint_state {
    let state = handles::with(registration, |it| it.registration.state());
    state.map_or(ks_endpoint_state::Lost, ks_endpoint_state::from)
}

/// Waits until the state differs from `seen`, a `ks_endpoint_state`. Result: an `int64_t` with the new one.
#[unsafe(no_mangle)]
pub extern "C" fn ks_registration_state_changed(
    registration: *mut ks_registration,
    seen: i32,
) -> *mut ks_call {
    prepare_read(|| {
        let seen = ks_endpoint_state::read(seen)? as i64;
        Ok(get(registration)?.changed_as(seen, |state| ks_endpoint_state::from(state) as i64))
    })
}

/// Why the check of a registration fails. Sends no request. NULL without an error while the endpoint counts as healthy.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_registration_failure(
    registration: *mut ks_registration,
    error: *mut *mut ks_error,
) -> *mut ks_check_failure {
    let failure = || {
        let failure = get(registration)?.failure();
        Ok(failure.map_or(std::ptr::null_mut(), |failure| {
            result(|arena| failure.record(arena))
        }))
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), failure) }
}

// From here on, bindings/generate writes the code.

use crate::arguments::duration;

/// Ends a registration and its check. The address stays in the registry only if it has other registrations. The handle must still be freed. No result.
#[unsafe(no_mangle)]
pub extern "C" fn ks_withdraw(registration: *mut ks_registration) -> *mut ks_call {
    prepare(|| Ok(get(registration)?.withdraw()))
}

/// Withdraws an endpoint and then waits for `drain_ms`, so that callers learn of it and finish their requests. Keep serving until the call has
/// ended. The handle must still be freed. No result.
#[unsafe(no_mangle)]
pub extern "C" fn ks_drain(registration: *mut ks_registration, drain_ms: i64) -> *mut ks_call {
    prepare(|| Ok(get(registration)?.drain(duration(drain_ms)?)))
}
