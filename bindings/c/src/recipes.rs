//! Barriers and queues.

use crate::arguments::ks_bytes;
use crate::call::{ks_call, prepare};
use crate::client::ks_client;
use crate::handles;

/// Takes the first item of a queue, and waits up to `timeout_ms` if there is none; less than 0 means without a limit. Result: a `ks_bytes`. Each
/// item goes to one consumer.
///
/// After `timeout_ms` the call fails with `KS_ERROR_KIND_DEADLINE_EXCEEDED` and has taken nothing. The time limit of `ks_wait`, or `ks_cancel`,
/// may lose an item that was being taken.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_dequeue(
    client: *mut ks_client,
    name: ks_bytes,
    timeout_ms: i64,
) -> *mut ks_call {
    let limit = u64::try_from(timeout_ms).ok();
    let limit = limit.map(std::time::Duration::from_millis);
    // SAFETY: the program passes valid bytes, as the header says.
    prepare(|| unsafe { Ok(handles::get(client)?.queue(name.name()?).dequeue(limit)) })
}

// From here on, bindings/generate writes the code.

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

/// Waits until a barrier is open. No result.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_barrier_wait(client: *mut ks_client, name: ks_bytes) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe { Ok(handles::get(client)?.barrier(name.name()?).wait(None)) })
}
