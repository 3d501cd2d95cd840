//! Resolvers, which follow the endpoints of a service and choose among them.

use std::ffi::c_char;

use keystead_facade as facade;
use keystead_facade::{Pick, Result, arguments};

use crate::arguments::{Options, flag, ks_bytes, optional_text, text, texts, time};
use crate::call::{ks_call, prepare_read};
use crate::client::ks_client;
use crate::error::{ks_error, now};
use crate::handles::{self, handle};
use crate::memory::result;
use crate::records::{Record as _, ks_service_endpoint, ks_service_endpoints, returns_handle};

/// The current endpoints of a service. Freeing it stops it.
pub struct ks_resolver(());
handle!(ks_resolver => facade::Resolver, "resolver", |resolver| resolver.close());
returns_handle!(facade::Resolver => ks_resolver);

/// Follows the healthy endpoints of a service and of the services below it. Result: a `ks_resolver`, which knows them.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_resolve(client: *mut ks_client, service: ks_bytes) -> *mut ks_call {
    // SAFETY: the program passes valid bytes, as the header says.
    prepare_read(|| unsafe {
        let service = service.name()?;
        Ok(handles::get(client)?.resolve(service))
    })
}

/// What a resolver follows and prefers. What is 0 has its default.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_resolve_options {
    /// `sizeof(ks_resolve_options)`.
    pub size: usize,
    /// A pick prefers the endpoints whose metadata has this `zone`.
    pub zone: *const c_char,
    /// How long a pick avoids an address after `ks_resolver_report_failure`. By default ten seconds.
    pub avoid_for_ms: i64,
    /// Leaves out the services below this one, such as `api/admin` for `api`.
    pub exact: flag,
    /// The resolver has only the endpoints with all of these strings in their metadata's array `tags`.
    pub tags: *const *const c_char,
    /// The number of elements in `tags`.
    pub tags_len: usize,
}

// SAFETY: it begins with its size, and has only numbers and pointers.
unsafe impl Options for ks_resolve_options {
    const NAME: &'static str = "ks_resolve_options";
}

/// Takes options. Otherwise like `ks_resolve`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_resolve_with(
    client: *mut ks_client,
    service: ks_bytes,
    options: *const ks_resolve_options,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare_read(|| unsafe {
        let options = crate::arguments::options(options)?;
        let (zone, avoid_for) = (optional_text(options.zone)?, time(options.avoid_for_ms)?);
        let resolve = arguments::resolve(service.read()?, options.exact.is_set(), zone, avoid_for)?;
        let tags = arguments::tags(texts(options.tags, options.tags_len)?)?;
        Ok(handles::get(client)?.resolve_with(resolve, tags))
    })
}

/// All healthy endpoints of the service, from memory. NULL, with an error, if the resolver was closed or has failed.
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

/// One endpoint of the service, from memory: the next one, or with `random` any. It avoids reported addresses and other zones while there is a
/// choice. NULL without an error if none is registered.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_resolver_pick(
    resolver: *mut ks_resolver,
    random: flag,
    error: *mut *mut ks_error,
) -> *mut ks_service_endpoint {
    let how = match random.is_set() {
        true => Pick::Random,
        false => Pick::RoundRobin,
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), || pick(resolver, how)) }
}

/// Like `ks_resolver_pick`, at random in proportion to the `weight` in the endpoints' metadata, which is 1 by default.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_resolver_pick_weighted(
    resolver: *mut ks_resolver,
    error: *mut *mut ks_error,
) -> *mut ks_service_endpoint {
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe {
        now(error, std::ptr::null_mut(), || {
            pick(resolver, Pick::Weighted)
        })
    }
}

fn pick(resolver: *mut ks_resolver, how: Pick) -> Result<*mut ks_service_endpoint> {
    let picked = handles::get(resolver)?.pick(how)?;
    Ok(picked.map_or(std::ptr::null_mut(), |endpoint| {
        result(|arena| endpoint.record(arena))
    }))
}

/// Reports that an address did not respond, so that this resolver avoids it for a while. Sends no request, and ignores an unknown address.
/// Returns false, with an error, if an argument is wrong.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_resolver_report_failure(
    resolver: *mut ks_resolver,
    address: *const c_char,
    error: *mut *mut ks_error,
) -> bool {
    let report = || {
        // SAFETY: the program passes a valid text, as the header says.
        let address = unsafe { text(address, "the address") }?;
        handles::get(resolver)?.report_failure(&address);
        Ok(true)
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, false, report) }
}

/// Waits until the endpoints differ from `seen`, which `ks_resolver_endpoints` or this call returned; NULL stands for none. Result: a
/// `ks_service_endpoints`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_resolver_changed(
    resolver: *mut ks_resolver,
    seen: *const ks_service_endpoints,
) -> *mut ks_call {
    // SAFETY: the program passes endpoints that this library gave it, or NULL.
    prepare_read(|| unsafe {
        let mut known = Vec::new();
        if let Some(seen) = seen.as_ref() {
            for endpoint in crate::arguments::array(seen.endpoints, seen.len)? {
                let metadata = text(endpoint.metadata, "the metadata")?;
                let address = text(endpoint.address, "the address")?;
                known.push(arguments::endpoint(address, &metadata)?);
            }
        }
        Ok(handles::get(resolver)?.changed(known, None))
    })
}

/// Whether the endpoints are current. Otherwise returns false, and the error says why: the cluster is unreachable, a permission is
/// missing, or the resolver was closed. Unless it was closed, it keeps its last endpoints and recovers by itself. Sends no request.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_resolver_check(
    resolver: *mut ks_resolver,
    error: *mut *mut ks_error,
) -> bool {
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe {
        now(error, false, || {
            handles::get(resolver)?.error().map_or(Ok(true), Err)
        })
    }
}

/// Closes the resolver. Its handle must still be freed. Returns false if there is no such resolver.
#[unsafe(no_mangle)]
pub extern "C" fn ks_resolver_close(resolver: *mut ks_resolver) -> bool {
    handles::with(resolver, |resolver| resolver.close()).is_ok()
}

// From here on, bindings/generate writes the code.

/// Waits until the resolver knows every registration that completed before this call. Result: an `int64_t` with its revision.
#[unsafe(no_mangle)]
pub extern "C" fn ks_resolver_sync(resolver: *mut ks_resolver) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(resolver)?.sync()))
}
