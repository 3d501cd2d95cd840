//! Software transactional memory: reads and writes that take effect together, as if no other client
//! were there.

use std::ffi::c_int;

use keystead_facade as facade;
use keystead_facade::{Bytes, Isolation, Put};

use crate::arguments::{ks_bytes, ks_keys, numbered};
use crate::call::{ks_call, prepare, prepare_read};
use crate::client::ks_client;
use crate::error::{ks_error, now};
use crate::handles::{self, handle};
use crate::memory::Arena;
use crate::records::{Record, responses, returns_handle};

/// The runs of a function, repeated until one commits:
///
/// ```c
/// ks_stm *stm = ks_stm_new(client, KS_ISOLATION_SERIALIZABLE_SNAPSHOT, &error);
/// do {
///     ks_stm_run *run = ks_wait(ks_stm_begin(stm), -1, &error);
///     // ks_stm_get, ks_stm_put ...
///     committed = ks_wait(ks_stm_commit(run), -1, &error);
/// } while (committed != NULL && *committed == 0);
/// ```
pub struct ks_stm(());
handle!(ks_stm => facade::Stm, "stm");

/// One run, which ends with its commit or when it is freed.
pub struct ks_stm_run(());
handle!(ks_stm_run => facade::StmRun, "run");
returns_handle!(facade::StmRun => ks_stm_run);

/// What a run is protected from.
#[repr(C)]
pub enum ks_isolation {
    /// All reads are at one revision, and nothing that the run reads or writes may have changed since.
    SerializableSnapshot = 0,
    /// All reads are at one revision, and nothing that the run reads may have changed since.
    Serializable = 1,
    /// Reads may be at different revisions, and nothing that the run reads may have changed since.
    RepeatableReads = 2,
    /// The commit compares nothing.
    ReadCommitted = 3,
}
numbered!(ks_isolation: SerializableSnapshot Serializable RepeatableReads ReadCommitted);

/// Prepares runs; `isolation` is a `ks_isolation`. Sends no request. NULL, with an error, if an argument is wrong.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_stm_new(
    client: *mut ks_client,
    isolation: c_int,
    error: *mut *mut ks_error,
) -> *mut ks_stm {
    let new = || {
        let isolation = match ks_isolation::read(isolation)? {
            ks_isolation::SerializableSnapshot => Isolation::SerializableSnapshot,
            ks_isolation::Serializable => Isolation::Serializable,
            ks_isolation::RepeatableReads => Isolation::RepeatableReads,
            ks_isolation::ReadCommitted => Isolation::ReadCommitted,
        };
        Ok(handles::add(handles::get(client)?.stm(isolation)))
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), new) }
}

/// A key and its value.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_pair {
    /// The key.
    pub key: ks_bytes,
    /// The value.
    pub value: ks_bytes,
}

/// Several keys and their values.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_pairs {
    /// The pairs, in the order of the keys.
    pub pairs: *const ks_pair,
    /// The number of elements in `pairs`.
    pub len: usize,
}

impl Record for Vec<(Bytes, Bytes)> {
    type C = ks_pairs;

    fn record(&self, arena: &Arena) -> ks_pairs {
        let pairs = self.iter().map(|(key, value)| ks_pair {
            key: arena.bytes(key),
            value: arena.bytes(value),
        });
        ks_pairs {
            pairs: arena.array(pairs),
            len: self.len(),
        }
    }
}

responses!(Vec<(Bytes, Bytes)>);

/// Writes a key with the commit. `lease` is 0 for none. Returns false, with an error, if the run has ended or an argument is wrong.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_stm_put(
    run: *mut ks_stm_run,
    key: ks_bytes,
    value: ks_bytes,
    lease: i64,
    error: *mut *mut ks_error,
) -> bool {
    // SAFETY: the program passes valid pointers, as the header says.
    unsafe {
        now(error, false, || {
            let put = Put::new(key.one_key()?, value.read()?);
            let lease = crate::arguments::lease(lease)?;
            handles::get(run)?.put(Put { lease, ..put }).map(|()| true)
        })
    }
}

/// Deletes a key with the commit. Returns false, with an error, if the run has ended or an argument is wrong.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_stm_delete(
    run: *mut ks_stm_run,
    key: ks_bytes,
    error: *mut *mut ks_error,
) -> bool {
    // SAFETY: the program passes valid pointers, as the header says.
    unsafe {
        now(error, false, || {
            let key = key.one_key()?;
            handles::get(run)?.delete(key).map(|()| true)
        })
    }
}

/// Whether a read of this run has failed because of a compaction. Then call `ks_stm_commit`, which writes nothing and returns 0, and begin
/// another run. Sends no request.
#[unsafe(no_mangle)]
pub extern "C" fn ks_stm_is_outdated(run: *mut ks_stm_run) -> bool {
    handles::with(run, |run| run.is_outdated()).unwrap_or(false)
}

// From here on, bindings/generate writes the code.

/// Begins a run. Result: a `ks_stm_run`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_stm_begin(stm: *mut ks_stm) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(stm)?.begin()))
}

/// Reads a key, including the run's own writes. Result: a `ks_bytes` with the value, or NULL without an error if the key does not exist.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_stm_get(run: *mut ks_stm_run, key: ks_bytes) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare_read(|| unsafe { Ok(handles::get(run)?.get(key.one_key()?)) })
}

/// Reads a range of keys, including the run's own writes. Result: a `ks_pairs`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_stm_range(run: *mut ks_stm_run, keys: ks_keys) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare_read(|| unsafe { Ok(handles::get(run)?.range(keys.read()?)) })
}

/// Commits a run if nothing that it read has changed, and ends it. Result: an `int64_t`: 1 if it was committed; 0 if another run must begin.
#[unsafe(no_mangle)]
pub extern "C" fn ks_stm_commit(run: *mut ks_stm_run) -> *mut ks_call {
    prepare(|| Ok(handles::get(run)?.commit()))
}
