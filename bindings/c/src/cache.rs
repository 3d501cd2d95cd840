//! Caches: copies of key ranges in memory that watches keep up to date.

use std::ffi::{c_int, c_void};

use keystead_facade as facade;
use keystead_facade::{CacheNotice, CacheOptions, CacheView};

use crate::arguments::{ks_bytes, ks_keys};
use crate::call::{ks_call, prepare_read};
use crate::client::ks_client;
use crate::error::{ks_error, now};
use crate::handles::{self, handle};
use crate::memory::{Arena, result};
use crate::records::{Output, Record, ks_kv, records, responses, returns_handle};
use crate::watch::{ks_event, ks_lag};

/// A copy of a key range in memory. Freeing it ends it.
pub struct ks_cache(());
handle!(ks_cache => facade::Cache, "cache", |cache| cache.close());
returns_handle!(facade::Cache => ks_cache);

/// Creates a cache. Result: a `ks_cache`, which has all keys. A cache of more than `max_bytes` fails; 0 stands for the default.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_cache_open(
    client: *mut ks_client,
    keys: ks_keys,
    max_bytes: usize,
) -> *mut ks_call {
    // SAFETY: the program passes valid bytes, as the header says.
    prepare_read(|| unsafe {
        let options = CacheOptions::new(keys.read()?).with_max_bytes(max_bytes);
        Ok(handles::get(client)?.cache(options))
    })
}

/// Reads one key from memory. NULL without an error if it does not exist.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_cache_get(
    cache: *mut ks_cache,
    key: ks_bytes,
    error: *mut *mut ks_error,
) -> *mut ks_kv {
    // SAFETY: the program passes valid pointers, as the header says.
    unsafe {
        now(error, std::ptr::null_mut(), || {
            let found = handles::get(cache)?.get(key.one_key()?)?;
            Ok(found.map_or(std::ptr::null_mut(), |kv| result(|arena| kv.record(arena))))
        })
    }
}

/// Keys of a cache, all at one revision.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_cache_view {
    /// The revision.
    pub revision: i64,
    /// The keys.
    pub kvs: *const ks_kv,
    /// The number of elements in `kvs`.
    pub len: usize,
}

impl Record for CacheView {
    type C = ks_cache_view;

    fn record(&self, arena: &Arena) -> ks_cache_view {
        ks_cache_view {
            revision: self.revision,
            kvs: records(arena, &self.kvs),
            len: self.kvs.len(),
        }
    }
}

/// Reads keys from memory. They must lie in the cache's range.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_cache_range(
    cache: *mut ks_cache,
    keys: ks_keys,
    error: *mut *mut ks_error,
) -> *mut ks_cache_view {
    // SAFETY: the program passes valid pointers, as the header says.
    unsafe {
        now(error, std::ptr::null_mut(), || {
            let view = handles::get(cache)?.range(keys.read()?)?;
            Ok(result(|arena| view.record(arena)))
        })
    }
}

/// How far the cache is behind the server. Sends no request.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_cache_lag(
    cache: *mut ks_cache,
    error: *mut *mut ks_error,
) -> *mut ks_lag {
    let lag = || {
        let lag = handles::get(cache)?.lag()?;
        Ok(result(|_| ks_lag::from(lag)))
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), lag) }
}

/// Whether the keys are current. Otherwise returns false, with the cause as the error, like `ks_resolver_check`. Sends no request.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_cache_check(cache: *mut ks_cache, error: *mut *mut ks_error) -> bool {
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe {
        now(error, false, || {
            handles::get(cache)?.error().map_or(Ok(true), Err)
        })
    }
}

/// Closes the cache. Its handle must still be freed. Returns false if there is no such cache.
#[unsafe(no_mangle)]
pub extern "C" fn ks_cache_close(cache: *mut ks_cache) -> bool {
    handles::with(cache, |cache| cache.close()).is_ok()
}

/// The changes of a cache. Freeing it stops it.
pub struct ks_subscription(());
handle!(ks_subscription => facade::CacheSubscription, "subscription", |subscription| subscription.cancel());

/// Subscribes to a cache: the subscription returns all keys first, then every change. NULL, with an error, if there is no such cache.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_cache_subscribe(
    cache: *mut ks_cache,
    error: *mut *mut ks_error,
) -> *mut ks_subscription {
    let subscribe = || Ok(handles::add(handles::get(cache)?.subscribe()?));
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), subscribe) }
}

/// Ends a subscription. Its handle must still be freed. Returns false if there is no such subscription.
#[unsafe(no_mangle)]
pub extern "C" fn ks_subscription_cancel(subscription: *mut ks_subscription) -> bool {
    handles::with(subscription, |subscription| subscription.cancel()).is_ok()
}

/// The kinds of notices of a cache. Later versions may add some: skip those that you do not know.
#[repr(C)]
pub enum ks_cache_notice_kind {
    /// `kvs` has all keys of the cache. Forget what you knew.
    State = 0,
    /// `events` has the changes of one revision.
    Changes = 1,
}

/// What a cache reports.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_cache_notice {
    /// A `ks_cache_notice_kind`.
    pub kind: c_int,
    /// The cache's revision.
    pub revision: i64,
    /// All keys.
    pub kvs: *const ks_kv,
    /// The number of elements in `kvs`.
    pub kvs_len: usize,
    /// The changes.
    pub events: *const ks_event,
    /// The number of elements in `events`.
    pub events_len: usize,
}

/// Several notices of a cache.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_cache_notices {
    /// The notices, in their order.
    pub notices: *const ks_cache_notice,
    /// The number of elements in `notices`.
    pub len: usize,
}

/// `None` for a kind that a newer client adds.
fn known(arena: &Arena, notice: &CacheNotice) -> Option<ks_cache_notice> {
    let nothing = ks_cache_notice {
        kind: 0,
        revision: 0,
        kvs: std::ptr::null(),
        kvs_len: 0,
        events: std::ptr::null(),
        events_len: 0,
    };
    match notice {
        CacheNotice::State(state) => Some(ks_cache_notice {
            kind: ks_cache_notice_kind::State as c_int,
            revision: state.revision,
            kvs: records(arena, &state.kvs),
            kvs_len: state.kvs.len(),
            ..nothing
        }),
        CacheNotice::Changes { revision, events } => Some(ks_cache_notice {
            kind: ks_cache_notice_kind::Changes as c_int,
            revision: *revision,
            events: records(arena, events),
            events_len: events.len(),
            ..nothing
        }),
        _ => None,
    }
}

impl Record for Vec<CacheNotice> {
    type C = ks_cache_notices;

    fn record(&self, arena: &Arena) -> ks_cache_notices {
        let notices: Vec<ks_cache_notice> = self.iter().filter_map(|it| known(arena, it)).collect();
        ks_cache_notices {
            len: notices.len(),
            notices: arena.array(notices),
        }
    }
}

responses!(Vec<CacheNotice>);

impl Output for facade::Reservation<CacheNotice> {
    fn into_pointer(self) -> facade::Result<*mut c_void> {
        self.batch()?.into_pointer()
    }
}

// From here on, bindings/generate writes the code.

use keystead_facade::arguments::{batch_size, natural};

/// Waits until the cache has every write that completed before this call. Result: an `int64_t` with its revision.
#[unsafe(no_mangle)]
pub extern "C" fn ks_cache_sync(cache: *mut ks_cache) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(cache)?.sync()))
}

/// Waits until the cache has every write up to `revision`. No result.
#[unsafe(no_mangle)]
pub extern "C" fn ks_cache_reach(cache: *mut ks_cache, revision: i64) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(cache)?.reach(natural(revision)?)))
}

/// Waits for the next notices of a subscription and returns at most `max`. Result: a `ks_cache_notices`, or NULL without an error after
/// `ks_subscription_cancel`. A timeout or a cancellation loses no notice.
#[unsafe(no_mangle)]
pub extern "C" fn ks_subscription_next(
    subscription: *mut ks_subscription,
    max: usize,
) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(subscription)?.next_batch(batch_size(max)?, None)))
}
