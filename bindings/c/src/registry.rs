//! Service discovery.

use std::ffi::c_char;

use keystead_facade as facade;
use keystead_facade::{Error, Loss, Pick, Register, RegistrationState, arguments};

use crate::arguments::{flag, ks_bytes, optional_text, text, time};
use crate::call::{in_background, ks_call, prepare};
use crate::client::ks_client;
use crate::error::{ks_error, now};
use crate::handles::{self, handle};
use crate::memory::{Arena, result};
use crate::records::{
    Record, answers, answers_with_handle, ks_service_endpoint, ks_service_endpoints,
};

/// A registered endpoint. It is registered again by itself after its session was lost. Freeing it removes it from the registry.
pub struct ks_registration(());
handle!(ks_registration => facade::Registration, "registration", |registration| {
    in_background(registration.withdraw());
});
answers_with_handle!(facade::Registration => ks_registration);

/// Registers an endpoint of a service. Result: a `ks_registration`.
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
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe {
        let service = arguments::name(service.read()?)?;
        let metadata = optional_text(metadata)?.unwrap_or_else(|| "null".into());
        let endpoint = arguments::endpoint(text(address, "the address")?, &metadata)?;
        let register = Register::new(service, endpoint);
        let ttl = time(ttl_ms)?.map(arguments::ttl).transpose()?;
        let ttl = ttl.unwrap_or(register.ttl);
        Ok(handles::get(client)?.register(Register { ttl, ..register }))
    })
}

/// Whether other clients can find an endpoint.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_registration_status {
    /// Whether it is registered.
    pub registered: bool,
    /// The revision at which it was registered.
    pub revision: i64,
    /// A `ks_loss`: why it is not registered now, or why it had to be registered again.
    pub loss: i32,
}

impl From<RegistrationState> for ks_registration_status {
    fn from(state: RegistrationState) -> ks_registration_status {
        let (registered, revision, loss) = match state {
            RegistrationState::Registered { revision, after } => (true, revision, after),
            RegistrationState::Lost(loss) => (false, 0, Some(loss)),
            // A state that a newer client adds.
            _ => (false, 0, Some(Loss::Revoked)),
        };
        ks_registration_status {
            registered,
            revision,
            loss: loss.map_or(0, |loss| loss as i32),
        }
    }
}

impl ks_registration_status {
    fn seen(self) -> RegistrationState {
        let losses = [
            Loss::Expired,
            Loss::Revoked,
            Loss::Forgotten,
            Loss::AuthFailed,
            Loss::Paused,
            Loss::Forked,
        ];
        let loss = losses.into_iter().find(|&loss| loss as i32 == self.loss);
        match self.registered {
            true => RegistrationState::Registered {
                revision: self.revision,
                after: loss,
            },
            false => RegistrationState::Lost(loss.unwrap_or(Loss::Revoked)),
        }
    }
}

impl Record for RegistrationState {
    type C = ks_registration_status;

    fn record(&self, _: &Arena) -> ks_registration_status {
        (*self).into()
    }
}

answers!(RegistrationState);

/// The key of a registration. NULL, with an error, if there is no such registration.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_registration_key(
    registration: *mut ks_registration,
    error: *mut *mut ks_error,
) -> *mut ks_bytes {
    let key = || {
        let registration = handles::get(registration)?;
        Ok(result(|arena| registration.key().record(arena)))
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), key) }
}

/// Whether an endpoint is registered, as far as this process knows. Sends nothing. NULL, with an error, if there is no such registration.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_registration_look(
    registration: *mut ks_registration,
    error: *mut *mut ks_error,
) -> *mut ks_registration_status {
    let status = || {
        let state = handles::get(registration)?.state();
        Ok(result(|arena| state.record(arena)))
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
    prepare(|| {
        // SAFETY: the program passes a status that this library gave it, or NULL.
        let seen = unsafe { seen.as_ref() };
        let seen = seen.ok_or_else(|| Error::invalid("the status is NULL"))?;
        Ok(handles::get(registration)?.changed(seen.seen()))
    })
}

/// Removes an endpoint from the registry. The handle must still be freed. No result.
#[unsafe(no_mangle)]
pub extern "C" fn ks_withdraw(registration: *mut ks_registration) -> *mut ks_call {
    prepare(|| Ok(handles::get(registration)?.withdraw()))
}

/// The current endpoints of a service. Freeing it ends that.
pub struct ks_resolver(());
handle!(ks_resolver => facade::Resolver, "resolver", |resolver| resolver.close());
answers_with_handle!(facade::Resolver => ks_resolver);

/// Follows the endpoints of a service. Result: a `ks_resolver`, which knows them.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_resolve(client: *mut ks_client, service: ks_bytes) -> *mut ks_call {
    // SAFETY: the program passes valid bytes, as the header says.
    prepare(|| unsafe {
        let service = arguments::name(service.read()?)?;
        Ok(handles::get(client)?.resolve(service))
    })
}

/// All endpoints of the service, from memory. NULL, with an error, if the resolver was closed or has failed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_resolver_endpoints(
    resolver: *mut ks_resolver,
    error: *mut *mut ks_error,
) -> *mut ks_service_endpoints {
    let endpoints = || {
        let endpoints = handles::get(resolver)?.endpoints()?;
        Ok(result(|arena| endpoints.record(arena)))
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), endpoints) }
}

/// One endpoint of the service, from memory: the next one, or with `random` any. NULL without an error if none is registered.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_resolver_pick(
    resolver: *mut ks_resolver,
    random: flag,
    error: *mut *mut ks_error,
) -> *mut ks_service_endpoint {
    let pick = || {
        let how = match random.is_set() {
            true => Pick::Random,
            false => Pick::RoundRobin,
        };
        let picked = handles::get(resolver)?.pick(how)?;
        Ok(picked.map_or(std::ptr::null_mut(), |endpoint| {
            result(|arena| endpoint.record(arena))
        }))
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), pick) }
}

/// Waits until the endpoints differ from `seen`, which `ks_resolver_endpoints` or this call returned; NULL stands for none. Result: a
/// `ks_service_endpoints`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_resolver_changed(
    resolver: *mut ks_resolver,
    seen: *const ks_service_endpoints,
) -> *mut ks_call {
    // SAFETY: the program passes endpoints that this library gave it, or NULL.
    prepare(|| unsafe {
        let mut known = Vec::new();
        if let Some(seen) = seen.as_ref() {
            for endpoint in crate::arguments::array(seen.endpoints, seen.len)? {
                let metadata = text(endpoint.metadata, "the metadata")?;
                let address = text(endpoint.address, "the address")?;
                known.push(arguments::endpoint(address, &metadata)?);
            }
        }
        Ok(handles::get(resolver)?.changed(known))
    })
}

/// Waits until the resolver knows every registration that ended before this call. Result: an `int64_t` with its revision.
#[unsafe(no_mangle)]
pub extern "C" fn ks_resolver_sync(resolver: *mut ks_resolver) -> *mut ks_call {
    prepare(|| Ok(handles::get(resolver)?.sync()))
}

/// Closes the resolver. Its handle must still be freed. Returns false if there is no such resolver.
#[unsafe(no_mangle)]
pub extern "C" fn ks_resolver_close(resolver: *mut ks_resolver) -> bool {
    handles::with(resolver, |resolver| resolver.close()).is_ok()
}
