//! Barriers and queues.

use std::time::Duration;

use keystead_facade::{Bytes, arguments};

use crate::arguments::{duration, ks_bytes};
use crate::call::{ks_call, prepare, prepare_read};
use crate::client::ks_client;
use crate::error::{ks_error, now};
use crate::handles;
use crate::lock::{ks_guard, ks_lock_options, wanted};
use crate::memory::result;
use crate::records::Record as _;

/// Claims the first unclaimed item of a queue, and waits for one if necessary. `options` may be NULL. Result: a `ks_guard`, for
/// `ks_claimed_item` and `ks_ack`. The item returns to the queue if the guard is released or lost before that.
///
/// After the timeout in `options`, the call fails as `ks_dequeue` does.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_claim(
    client: *mut ks_client,
    name: ks_bytes,
    options: *const ks_lock_options,
) -> *mut ks_call {
    prepare(|| {
        // SAFETY: the program passes valid pointers, as the header says.
        let wanted = unsafe { wanted(client, name, options) }?;
        let queue = wanted.client.queue(wanted.name);
        Ok(queue.claim(wanted.session, wanted.ttl, wanted.timeout))
    })
}

/// Like `ks_claim`, but after `max_attempts` deliveries an item moves to the queue named `dead_letter`. An empty name stands for the
/// default, which is `queues/#dead/jobs` for `queues/jobs`. Result: a `ks_guard`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_claim_limited(
    client: *mut ks_client,
    name: ks_bytes,
    max_attempts: i64,
    dead_letter: ks_bytes,
    options: *const ks_lock_options,
) -> *mut ks_call {
    prepare(|| {
        // SAFETY: the program passes valid pointers, as the header says.
        let (wanted, dead_letter) =
            unsafe { (wanted(client, name, options)?, dead_letter.read()?) };
        let dead_letter = Some(dead_letter).filter(|name| !name.is_empty());
        let queue = wanted.client.queue(wanted.name);
        let queue = queue.with_attempts(Some(arguments::attempts(max_attempts)?), dead_letter);
        Ok(queue.claim(wanted.session, wanted.ttl, wanted.timeout))
    })
}

/// The id of a claimed item, which is the same in every delivery. NULL, with an error, if the guard is not a claim.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_claimed_id(
    guard: *mut ks_guard,
    error: *mut *mut ks_error,
) -> *mut ks_bytes {
    let id = || {
        let id = Bytes::from(handles::get(guard)?.item_id()?);
        Ok(result(|arena| id.record(arena)))
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), id) }
}

/// How often an item has been delivered, including this time and to consumers that crashed. 0 if the guard is not a claim.
#[unsafe(no_mangle)]
pub extern "C" fn ks_claimed_deliveries(guard: *mut ks_guard) -> i64 {
    handles::with(guard, |guard| guard.deliveries().unwrap_or(0)).unwrap_or(0)
}

/// The value of a claimed item. NULL, with an error, if the guard is not from `ks_claim`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_claimed_item(
    guard: *mut ks_guard,
    error: *mut *mut ks_error,
) -> *mut ks_bytes {
    let item = || {
        let item = handles::get(guard)?.item()?;
        Ok(result(|arena| item.record(arena)))
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), item) }
}

/// Removes the first unclaimed item of a queue, and waits up to `timeout_ms` if there is none; less than 0 means without a limit.
/// Result: a `ks_bytes`.
///
/// After `timeout_ms` the call fails with `KS_ERROR_KIND_DEADLINE_EXCEEDED` if the queue is empty, and with `KS_ERROR_KIND_UNAVAILABLE` if the
/// cluster did not respond. A timeout or a cancellation loses no item if the client stays open and reaches the cluster again.
/// A claim has no such condition.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_dequeue(
    client: *mut ks_client,
    name: ks_bytes,
    timeout_ms: i64,
) -> *mut ks_call {
    let limit = limit(timeout_ms);
    // SAFETY: the program passes valid bytes, as the header says.
    prepare(|| unsafe { Ok(handles::get(client)?.queue(name.name()?).dequeue(limit)) })
}

/// Waits up to `timeout_ms` until a barrier is released. No result. After that time the call fails with `KS_ERROR_KIND_DEADLINE_EXCEEDED` if
/// the barrier is still held, and with `KS_ERROR_KIND_UNAVAILABLE` if the cluster did not respond.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_barrier_wait_for(
    client: *mut ks_client,
    name: ks_bytes,
    timeout_ms: i64,
) -> *mut ks_call {
    let limit = limit(timeout_ms);
    // SAFETY: the program passes valid bytes, as the header says.
    prepare_read(|| unsafe { Ok(handles::get(client)?.barrier(name.name()?).wait(limit)) })
}

fn limit(timeout_ms: i64) -> Option<Duration> {
    u64::try_from(timeout_ms).ok().map(Duration::from_millis)
}

// From here on, bindings/generate writes the code.

/// Acknowledges a claimed item, which removes it from its queue. The handle must still be freed. No result. Fails with
/// `KS_ERROR_KIND_LOCK_LOST` if the claim was lost, so that another consumer may process the item.
#[unsafe(no_mangle)]
pub extern "C" fn ks_ack(guard: *mut ks_guard) -> *mut ks_call {
    prepare(|| Ok(handles::get(guard)?.ack()))
}

/// Ends a claim after a failed attempt. The item returns after at least `delay_ms`, or moves to the dead-letter queue if this was its last
/// attempt. The handle must still be freed. No result. Fails as `ks_ack` does.
#[unsafe(no_mangle)]
pub extern "C" fn ks_retry(guard: *mut ks_guard, delay_ms: i64) -> *mut ks_call {
    prepare(|| Ok(handles::get(guard)?.retry(duration(delay_ms)?)))
}

/// Counts the items of a queue in the store, including those that are claimed or wait for a retry. Result: an `int64_t`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_item_count(client: *mut ks_client, name: ks_bytes) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare_read(|| unsafe { Ok(handles::get(client)?.queue(name.name()?).length()) })
}

/// Adds an item to the end of a queue in the store. No result.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_enqueue(
    client: *mut ks_client,
    name: ks_bytes,
    item: ks_bytes,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe {
        Ok(handles::get(client)?
            .queue(name.name()?)
            .enqueue(item.read()?))
    })
}

/// Closes a barrier, so that `ks_barrier_wait` waits. Result: an `int64_t`: 1 if it was open.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_barrier_hold(client: *mut ks_client, name: ks_bytes) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe { Ok(handles::get(client)?.barrier(name.name()?).hold()) })
}

/// Opens a barrier, so that all who wait continue. Result: an `int64_t`: 1 if it was closed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_barrier_release(
    client: *mut ks_client,
    name: ks_bytes,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe { Ok(handles::get(client)?.barrier(name.name()?).release()) })
}

/// Waits until a barrier is released, even if it is held again at once. No result. See also `ks_barrier_wait_for`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_barrier_wait(client: *mut ks_client, name: ks_bytes) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare_read(|| unsafe { Ok(handles::get(client)?.barrier(name.name()?).wait(None)) })
}
