//! Read-modify-write of one key.

use keystead_facade as facade;
use keystead_facade::Change;

use crate::arguments::ks_bytes;
use crate::call::{ks_call, prepare, prepare_read};
use crate::client::ks_client;
use crate::error::{ks_error, now};
use crate::handles::{self, handle};
use crate::memory::result;
use crate::records::{Record as _, ks_kv};

/// A read-modify-write of one key: read it, write the new value, and compute it again from `ks_update_current` if another client was faster.
pub struct ks_update(());
handle!(ks_update => facade::Update, "update");

/// Prepares an update of a key. Sends no request. NULL, with an error, if an argument is wrong.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_update_new(
    client: *mut ks_client,
    key: ks_bytes,
    error: *mut *mut ks_error,
) -> *mut ks_update {
    // SAFETY: the program passes valid pointers, as the header says.
    unsafe {
        now(error, std::ptr::null_mut(), || {
            let key = key.one_key()?;
            Ok(handles::add(handles::get(client)?.update(key)))
        })
    }
}

/// Writes the new value if the key is as it was read; NULL deletes the key. Result: a `ks_header`, or NULL without an error if another client
/// changed the key first.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_update_write(update: *mut ks_update, value: ks_bytes) -> *mut ks_call {
    // SAFETY: the program passes valid bytes, as the header says.
    prepare(|| unsafe {
        let change = value.optional()?.map_or(Change::Delete, Change::Put);
        Ok(handles::get(update)?.write(change))
    })
}

/// The key as it was last read. Sends no request. NULL without an error if it did not exist.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_update_current(
    update: *mut ks_update,
    error: *mut *mut ks_error,
) -> *mut ks_kv {
    let current = || {
        let current = handles::get(update)?.current();
        Ok(current.map_or(std::ptr::null_mut(), |kv| result(|arena| kv.record(arena))))
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), current) }
}

// From here on, bindings/generate writes the code.

/// Reads the key. Result: a `ks_kv`, or NULL without an error if it does not exist.
#[unsafe(no_mangle)]
pub extern "C" fn ks_update_read(update: *mut ks_update) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(update)?.read()))
}
