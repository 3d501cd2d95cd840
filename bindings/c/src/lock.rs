//! Locks, reader-writer locks and semaphores, and the guard of what is held.

use std::time::Duration;

use keystead_facade as facade;
use keystead_facade::{Bytes, Client, Result, Session, arguments};

use crate::arguments::{NO_LEASE, Options, flag, ks_bytes, options, time};
use crate::call::{
    Demand, in_background, ks_call, prepare, prepare_demand, prepare_loss, prepare_read,
};
use crate::client::ks_client;
use crate::error::{ks_error, now};
use crate::handles::{self, handle};
use crate::kv::{ks_put_options, put};
use crate::memory::{Arena, result};
use crate::records::{Output, Record, ks_process, records, responses};
use crate::session::{ks_loss, ks_session, ks_state, state_of};
use crate::txn::{ks_txn, transaction};

/// A held lock, permit or leadership. Freeing it releases it in the background.
pub struct ks_guard(());
handle!(ks_guard => facade::Guard, "guard", |guard| {
    if !guard.is_released() {
        in_background(guard.release());
    }
});

impl Output for facade::Guard {
    fn into_pointer(self) -> Result<*mut std::ffi::c_void> {
        self.set_delivered(true);
        Ok(handles::add::<ks_guard>(self).cast())
    }
}

/// How a lock is taken. What is 0 has its default.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_lock_options {
    /// `sizeof(ks_lock_options)`.
    pub size: usize,
    /// How long to wait until the lock is free. By default without a limit. After it the call fails with `KS_ERROR_KIND_LOCK_TIMEOUT`, or
    /// with `KS_ERROR_KIND_UNAVAILABLE` if the cluster did not respond, and certainly holds nothing.
    pub timeout_ms: i64,
    /// How long the lock outlives a holder that was killed, at least a second. By default ten seconds.
    pub ttl_ms: i64,
    /// The lock belongs to this session, instead of one that the client shares between locks. Not together with `ttl_ms`.
    pub session: *mut ks_session,
    /// Tries once, whatever `timeout_ms` is.
    pub no_wait: flag,
}

// SAFETY: it begins with its size, and has only numbers and pointers.
unsafe impl Options for ks_lock_options {
    const NAME: &'static str = "ks_lock_options";
}

/// What a lock needs, read from an application's arguments.
pub(crate) struct Wanted {
    pub(crate) client: Client,
    pub(crate) name: Bytes,
    pub(crate) session: Option<Session>,
    pub(crate) ttl: Option<Duration>,
    pub(crate) timeout: Option<Duration>,
}

/// # Safety
/// The pointers are valid.
pub(crate) unsafe fn wanted(
    client: *mut ks_client,
    name: ks_bytes,
    given: *const ks_lock_options,
) -> Result<Wanted> {
    // SAFETY: the caller promises it.
    let (name, given) = unsafe { (name.read()?, options(given)?) };
    let session = match given.session.is_null() {
        true => None,
        false => Some(handles::get(given.session)?),
    };
    let ttl = time(given.ttl_ms)?.map(arguments::ttl).transpose()?;
    let (session, ttl) = arguments::owner(session, ttl)?;
    Ok(Wanted {
        client: handles::get(client)?,
        name: arguments::name(name)?,
        session,
        ttl,
        timeout: match given.no_wait.is_set() {
            true => Some(Duration::ZERO),
            false => time(given.timeout_ms)?,
        },
    })
}

/// Makes the handle of a call that takes a lock.
///
/// # Safety
/// The pointers are valid.
pub(crate) unsafe fn prepare_taking<T: Output>(
    client: *mut ks_client,
    name: ks_bytes,
    options: *const ks_lock_options,
    take: impl FnOnce(Wanted) -> Result<facade::Call<T>>,
) -> *mut ks_call {
    prepare_demand(|| {
        // SAFETY: the caller promises it.
        let wanted = unsafe { wanted(client, name, options) }?;
        let demand = Demand {
            name: wanted.name.clone(),
            has_timeout: wanted.timeout.is_some(),
        };
        Ok((take(wanted)?, demand))
    })
}

impl Wanted {
    fn lock(&self) -> facade::Lock {
        let (name, session) = (self.name.clone(), self.session.clone());
        self.client.lock(name, session, self.ttl)
    }

    fn rwlock(&self) -> facade::RwLock {
        let (name, session) = (self.name.clone(), self.session.clone());
        self.client.rwlock(name, session, self.ttl)
    }

    fn semaphore(&self, permits: i64) -> Result<facade::Semaphore> {
        let (name, session) = (self.name.clone(), self.session.clone());
        let permits = arguments::permits(permits)?;
        Ok(self.client.semaphore(name, permits, session, self.ttl))
    }
}

/// A client that holds a lock or waits for it.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_lock_client {
    /// The client's process. NULL for users of Go's packages and for candidates of an election.
    pub process: *const ks_process,
    /// The client's key in the lock's queue. Deleting the key takes the lock away.
    pub key: ks_bytes,
    /// The lease that the key is attached to.
    pub lease: i64,
    /// The client's fencing token.
    pub fencing_token: i64,
}

impl Record for facade::LockClient {
    type C = ks_lock_client;

    fn record(&self, arena: &Arena) -> ks_lock_client {
        let process = self.process.as_ref().map(|process| process.record(arena));
        ks_lock_client {
            process: arena.optional(process),
            key: arena.bytes(&self.key),
            lease: self.lease,
            fencing_token: self.fencing_token,
        }
    }
}

/// A held lock. It may also be a semaphore, a reader-writer lock or an election.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_lock_queue {
    /// The name of the lock.
    pub name: ks_bytes,
    /// The clients that hold it.
    pub holders: *const ks_lock_client,
    /// The number of holders.
    pub holders_len: usize,
    /// The clients that wait for it, in the order in which they get it.
    pub waiters: *const ks_lock_client,
    /// The number of waiters.
    pub waiters_len: usize,
}

impl Record for facade::LockQueue {
    type C = ks_lock_queue;

    fn record(&self, arena: &Arena) -> ks_lock_queue {
        ks_lock_queue {
            name: arena.bytes(&self.name),
            holders: records(arena, &self.holders),
            holders_len: self.holders.len(),
            waiters: records(arena, &self.waiters),
            waiters_len: self.waiters.len(),
        }
    }
}

/// Several locks.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_locks {
    /// The locks, in the order of their names.
    pub locks: *const ks_lock_queue,
    /// The number of elements in `locks`.
    pub len: usize,
}

impl Record for Vec<facade::LockQueue> {
    type C = ks_locks;

    fn record(&self, arena: &Arena) -> ks_locks {
        ks_locks {
            locks: records(arena, self),
            len: self.len(),
        }
    }
}

responses!(Vec<facade::LockQueue>);

/// Waits for a lock and takes it. `options` may be NULL. Result: a `ks_guard`. Go's `concurrency.Mutex` uses the same locks.
///
/// Errors:
/// - `KS_ERROR_KIND_LOCK_TIMEOUT`: the lock was still held after `timeout_ms`, or with `no_wait`.
/// - `KS_ERROR_KIND_UNAVAILABLE`: the cluster did not respond in time.
/// - `KS_ERROR_KIND_LOCK_LOST`: the caller's key was deleted while it waited.
/// - `KS_ERROR_KIND_LEASE_NOT_FOUND`: the caller's lease was revoked, or `session` was lost.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_lock(
    client: *mut ks_client,
    name: ks_bytes,
    options: *const ks_lock_options,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    unsafe {
        prepare_taking(client, name, options, |wanted| {
            Ok(wanted.lock().lock(wanted.timeout))
        })
    }
}

/// Takes a lock if it is free. Result: a `ks_guard`, or NULL without an error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_try_lock(
    client: *mut ks_client,
    name: ks_bytes,
    options: *const ks_lock_options,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    unsafe { prepare_taking(client, name, options, |wanted| Ok(wanted.lock().try_lock())) }
}

/// Takes a reader-writer lock for reading, which other readers may do at the same time. Otherwise like `ks_lock`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_read_lock(
    client: *mut ks_client,
    name: ks_bytes,
    options: *const ks_lock_options,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    unsafe {
        prepare_taking(client, name, options, |wanted| {
            Ok(wanted.rwlock().read(wanted.timeout))
        })
    }
}

/// Takes a reader-writer lock for reading if no writer holds it. Otherwise like `ks_try_lock`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_try_read_lock(
    client: *mut ks_client,
    name: ks_bytes,
    options: *const ks_lock_options,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    unsafe {
        prepare_taking(client, name, options, |wanted| {
            Ok(wanted.rwlock().try_read())
        })
    }
}

/// Takes a reader-writer lock for writing. Otherwise like `ks_lock`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_write_lock(
    client: *mut ks_client,
    name: ks_bytes,
    options: *const ks_lock_options,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    unsafe {
        prepare_taking(client, name, options, |wanted| {
            Ok(wanted.rwlock().write(wanted.timeout))
        })
    }
}

/// Takes a reader-writer lock for writing if it is free. Otherwise like `ks_try_lock`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_try_write_lock(
    client: *mut ks_client,
    name: ks_bytes,
    options: *const ks_lock_options,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    unsafe {
        prepare_taking(client, name, options, |wanted| {
            Ok(wanted.rwlock().try_write())
        })
    }
}

/// Takes one of the `permits` of a semaphore. All its users must give the same number. Otherwise like `ks_lock`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_acquire(
    client: *mut ks_client,
    name: ks_bytes,
    permits: i64,
    options: *const ks_lock_options,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    unsafe {
        prepare_taking(client, name, options, |wanted| {
            Ok(wanted.semaphore(permits)?.acquire(wanted.timeout))
        })
    }
}

/// Takes a permit of a semaphore if one is free. Otherwise like `ks_try_lock`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_try_acquire(
    client: *mut ks_client,
    name: ks_bytes,
    permits: i64,
    options: *const ks_lock_options,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    unsafe {
        prepare_taking(client, name, options, |wanted| {
            Ok(wanted.semaphore(permits)?.try_acquire())
        })
    }
}

/// A number that is higher for each later holder. Pass it to other systems, which refuse lower ones. 0 if there is no such guard.
#[unsafe(no_mangle)]
pub extern "C" fn ks_guard_fencing_token(guard: *mut ks_guard) -> i64 {
    handles::with(guard, |guard| guard.fencing_token()).unwrap_or(0)
}

/// The key that stands for the lock. NULL, with an error, if there is no such guard.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_guard_key(
    guard: *mut ks_guard,
    error: *mut *mut ks_error,
) -> *mut ks_bytes {
    let key = || {
        let guard = handles::get(guard)?;
        Ok(result(|arena| guard.key().record(arena)))
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), key) }
}

/// The lease that the key is attached to. -1 if there is no such guard, which every call refuses as a lease.
#[unsafe(no_mangle)]
pub extern "C" fn ks_guard_lease(guard: *mut ks_guard) -> i64 {
    handles::with(guard, |guard| guard.lease()).unwrap_or(NO_LEASE)
}

/// Whether the lock is held, according to the local clock. Sends no request.
#[unsafe(no_mangle)]
pub extern "C" fn ks_guard_state(guard: *mut ks_guard) -> ks_state {
    state_of(handles::with(guard, |guard| guard.state())).into()
}

/// Why the lock was lost. Sends no request.
#[unsafe(no_mangle)]
pub extern "C" fn ks_guard_loss(guard: *mut ks_guard) -> ks_loss {
    state_of(handles::with(guard, |guard| guard.state())).into()
}

/// Returns true if the lock is held, according to the local clock; otherwise false, with an error that names the reason. Sends no request.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_guard_check(guard: *mut ks_guard, error: *mut *mut ks_error) -> bool {
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, false, || handles::get(guard)?.check().map(|()| true)) }
}

/// Writes one key if the lock is still held, which the server checks in the same step. `options` may be NULL and must have no condition.
/// Result: a `ks_put_result`. Fails with `KS_ERROR_KIND_LOCK_LOST`, and writes nothing, if the lock is no longer held.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_guard_put(
    guard: *mut ks_guard,
    key: ks_bytes,
    value: ks_bytes,
    options: *const ks_put_options,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe {
        let given = crate::arguments::options(options)?;
        given.without_condition()?;
        Ok(handles::get(guard)?.put(put(key, value, &given)?))
    })
}

/// Runs a transaction if the lock is still held, which the server checks in the same step. `once` has no effect. Result: a `ks_txn_result`.
/// Fails with `KS_ERROR_KIND_LOCK_LOST`, and runs neither branch, if the lock is no longer held.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_guard_txn(guard: *mut ks_guard, txn: *const ks_txn) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe {
        let (txn, _) = transaction(txn)?;
        Ok(handles::get(guard)?.txn(txn))
    })
}

// From here on, bindings/generate writes the code.

/// Releases a lock or a permit, or resigns a leadership. The handle must still be freed. No result. Releasing it again does nothing.
#[unsafe(no_mangle)]
pub extern "C" fn ks_unlock(guard: *mut ks_guard) -> *mut ks_call {
    prepare(|| Ok(handles::get(guard)?.release()))
}

/// Waits until the lock is lost or released. Result: an `int64_t` with a `ks_loss`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_guard_lost(guard: *mut ks_guard) -> *mut ks_call {
    prepare_loss(|| {
        let held = handles::get(guard)?;
        Ok((held.lost(None), move || held.state()))
    })
}

/// Lists the held locks whose names begin with `prefix`, with the clients that hold them and wait for them. Result: a `ks_locks`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_lock_list(client: *mut ks_client, prefix: ks_bytes) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare_read(|| unsafe { Ok(handles::get(client)?.locks(prefix.read()?)) })
}
