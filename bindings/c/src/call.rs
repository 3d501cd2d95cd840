//! Calls: prepared by a function, then waited for, started with a callback, or submitted to a
//! queue.

use std::ffi::{c_int, c_void};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::time::Duration;

use keystead_facade as facade;
use keystead_facade::mutex::Mutex;
use keystead_facade::{
    Bytes, Completions, Error, ErrorKind, Guard, Loss, Op, Outcome, Result, SessionState,
};

use crate::backlog::{self, STALL_SECS};
use crate::callbacks::{self, Callback, Lane, ks_callback};
use crate::delivery::{Delivery, Settle};
use crate::error::{ks_error, now, tell};
use crate::exit::Permit;
use crate::handles::{self, handle};
use crate::panics::caught;
use crate::queue::ks_queue;
use crate::records::Output;
use crate::running::{Completed, Running};

/// A request that was prepared but not sent. Run it once, with `ks_wait`, `ks_start` or `ks_submit`. Its handle ends with the call, and is not
/// to be freed. `ks_free` is for a call that never runs; it cancels one that is running.
pub struct ks_call(());
handle!(ks_call => Call, "call");

/// A prepared, running or ended call.
#[derive(Clone)]
pub(crate) struct Call(Arc<Shared>);

struct Shared {
    /// `None` once it was run.
    prepared: Mutex<Option<Box<dyn Prepared>>>,
    delivery: Delivery,
    effect: Effect,
    /// It was started with a callback that waits for the earlier ones.
    calls_back: AtomicBool,
    /// It was cancelled to end a deadlock.
    refused: AtomicBool,
}

/// A flag that a signal handler may write. The header has `volatile sig_atomic_t` in its place.
pub(crate) type signal_flag = c_int;

/// What ends a thread's wait, apart from the call itself and `ks_cancel`.
#[derive(Clone, Copy)]
struct Limit<'a> {
    time: Option<Duration>,
    /// The wait ends when this is 0.
    running: Option<&'a AtomicI32>,
}

impl Limit<'_> {
    fn is_interrupted(self) -> bool {
        self.running
            .is_some_and(|it| it.load(Ordering::Relaxed) == 0)
    }

    fn wait<T: Output>(self, call: facade::Call<T>, op: Op) -> Result<T> {
        match self.running {
            Some(_) => call.wait_unless_cancelled_or(self.time, op, || self.is_interrupted()),
            None => call.wait_unless_cancelled(self.time, op),
        }
    }
}

/// What a call does to the store.
enum Effect {
    Reads,
    MayWrite,
    Takes(Demand),
}

/// The lock, permit or leadership that a call takes.
pub(crate) struct Demand {
    pub(crate) name: Bytes,
    pub(crate) has_timeout: bool,
}

impl Demand {
    /// Rewords the end of the caller's wait, which usually means a busy lock and not an outage. The cancelled call leaves
    /// no key that could own the lock. The kind stays, because applications test for it.
    fn explain(&self, error: Error, limit: Option<Duration>) -> Error {
        let has_passed = |limit: &Duration| error.message == Error::not_awaited(*limit).message;
        let Some(limit) = limit.filter(has_passed) else {
            return error;
        };

        let name = String::from_utf8_lossy(&self.name);
        Error {
            message: format!(
                "{name:?} was not acquired within {limit:?}; to tell a busy lock from an outage, set timeout_ms or no_wait \
                 in ks_lock_options and wait with -1"
            ),
            outcome: Outcome::NotApplied,
            ..error
        }
    }
}

impl Call {
    /// Waits for a lock without a time limit. On the callback thread, the wait fails if it stalls callbacks that may have to release that lock.
    fn wait_for_lock(
        &self,
        prepared: Box<dyn Prepared>,
        limit: Limit,
        name: &Bytes,
    ) -> Result<*mut c_void> {
        let (this, wanted) = (self.clone(), name.clone());
        let give_up = move || {
            if is_taken_here(&wanted) {
                this.0.refused.store(true, Ordering::Relaxed);
                this.0.delivery.cancel();
            }
        };
        let done = backlog::waiting(|| prepared.wait(limit, &self.0.delivery), give_up);
        if done.is_ok() || !self.0.refused.load(Ordering::Relaxed) {
            return done;
        }
        let name = String::from_utf8_lossy(name);
        Err(Error::deadlock(format!(
            "this process holds {name:?} or is taking it, and this wait for it has blocked all callbacks and coroutines for \
             {STALL_SECS} s; take it asynchronously there"
        )))
    }
}

/// Whether this process has a guard of the lock, or a callback that is about to get one.
fn is_taken_here(name: &Bytes) -> bool {
    let queue = [name, &b"/"[..]].concat();
    let holds = |guard: &Guard| !guard.is_released() && guard.key().starts_with(&queue);
    let takes = |Call(call): &Call| {
        let same = matches!(&call.effect, Effect::Takes(it) if it.name == name);
        same && call.calls_back.load(Ordering::Relaxed)
    };
    handles::any(holds) || handles::any(takes)
}

impl Drop for Shared {
    fn drop(&mut self) {
        // The program may have freed the handle of a running call.
        self.delivery.cancel();
    }
}

/// A call with any type of result.
trait Prepared: Send {
    fn wait(self: Box<Self>, limit: Limit, delivery: &Delivery) -> Result<*mut c_void>;

    fn start(self: Box<Self>, settled: Box<dyn FnOnce(Settle) + Send>) -> Result<Op>;

    fn submit(
        self: Box<Self>,
        completions: &Arc<Completions<Completed>>,
        running: Running,
        token: u64,
    ) -> Result<Op>;
}

impl<T: Output> Prepared for facade::Call<T> {
    fn wait(self: Box<Self>, limit: Limit, delivery: &Delivery) -> Result<*mut c_void> {
        deliver(delivery, |op| limit.wait(*self, op))
    }

    fn start(self: Box<Self>, settled: Box<dyn FnOnce(Settle) + Send>) -> Result<Op> {
        (*self).start(|result| settled(settle(result)))
    }

    fn submit(
        self: Box<Self>,
        completions: &Arc<Completions<Completed>>,
        running: Running,
        token: u64,
    ) -> Result<Op> {
        (*self).submit(completions, move |result| {
            running.delivery.settled(settle(result));
            Completed { running, token }
        })
    }
}

/// A wait for a loss. After a pause of the process, its time limit may pass before the I/O thread reports the loss.
struct LossWait<F> {
    call: Box<facade::Call<Loss>>,
    state: F,
}

impl<F: Fn() -> SessionState + Send> Prepared for LossWait<F> {
    fn wait(self: Box<Self>, limit: Limit, delivery: &Delivery) -> Result<*mut c_void> {
        deliver(delivery, |op| match limit.wait(*self.call, op) {
            Err(error) if error.kind == ErrorKind::DeadlineExceeded => {
                (self.state)().loss().ok_or(error)
            }
            done => done,
        })
    }

    fn start(self: Box<Self>, settled: Box<dyn FnOnce(Settle) + Send>) -> Result<Op> {
        Prepared::start(self.call, settled)
    }

    fn submit(
        self: Box<Self>,
        completions: &Arc<Completions<Completed>>,
        running: Running,
        token: u64,
    ) -> Result<Op> {
        Prepared::submit(self.call, completions, running, token)
    }
}

fn deliver<T: Output>(
    delivery: &Delivery,
    wait: impl FnOnce(Op) -> Result<T>,
) -> Result<*mut c_void> {
    let op = Op::default();
    delivery.started(op.clone());
    // The call may have ended in the moment in which it was cancelled.
    delivery.settled(settle(wait(op)));
    let delivered = delivery.deliver(|settle| settle());
    delivered.unwrap_or_else(|| Err(Error::interrupted()))
}

fn settle<T: Output>(result: Result<T>) -> Settle {
    Box::new(|| result.and_then(Output::into_pointer))
}

/// Makes the handle of a call. A wrong argument makes a call that fails, so that an application looks for errors in one place.
pub(crate) fn prepare<T: Output>(call: impl FnOnce() -> Result<facade::Call<T>>) -> *mut ks_call {
    add(
        caught(call).unwrap_or_else(facade::Call::failed),
        Effect::MayWrite,
    )
}

/// Like [`prepare`], for a call that changes nothing in the store.
pub(crate) fn prepare_read<T: Output>(
    call: impl FnOnce() -> Result<facade::Call<T>>,
) -> *mut ks_call {
    add(
        caught(call).unwrap_or_else(facade::Call::failed),
        Effect::Reads,
    )
}

/// Like [`prepare`], for a call that waits for a loss, together with a function that returns the current state.
pub(crate) fn prepare_loss<F: Fn() -> SessionState + Send + 'static>(
    call: impl FnOnce() -> Result<(facade::Call<Loss>, F)>,
) -> *mut ks_call {
    match caught(call) {
        Ok((call, state)) => add(
            LossWait {
                call: Box::new(call),
                state,
            },
            Effect::Reads,
        ),
        Err(error) => add(facade::Call::<Loss>::failed(error), Effect::Reads),
    }
}

/// Like [`prepare`], for a call that takes a lock.
pub(crate) fn prepare_demand<T: Output>(
    call: impl FnOnce() -> Result<(facade::Call<T>, Demand)>,
) -> *mut ks_call {
    match caught(call) {
        Ok((call, demand)) => add(call, Effect::Takes(demand)),
        Err(error) => add(facade::Call::<T>::failed(error), Effect::Reads),
    }
}

fn add(call: impl Prepared + 'static, effect: Effect) -> *mut ks_call {
    handles::add(Call(Arc::new(Shared {
        prepared: Mutex::new(Some(Box::new(call))),
        delivery: Delivery::default(),
        effect,
        calls_back: AtomicBool::new(false),
        refused: AtomicBool::new(false),
    })))
}

/// Runs a call whose result is not needed.
pub(crate) fn in_background<T: Output>(call: facade::Call<T>) {
    // It fails only if the runtime has ended, which ends everything.
    let _ = call.start(|_| {});
}

fn take(call: *mut ks_call) -> Result<(Call, Box<dyn Prepared>)> {
    let call = handles::get(call)?;
    let prepared = call.0.prepared.lock().take();
    let prepared = prepared.ok_or_else(|| Error::invalid("a ks_call can run only once"))?;
    Ok((call, prepared))
}

/// Runs a call and waits for its result, for `timeout_ms` at most; less than 0 means without a limit.
///
/// Returns the result that the call's function names, which the application must free. After a failure it returns NULL and sets `error`.
///
/// After a timeout a write may have been applied; the error says so. `ks_cancel` on another thread ends the wait early.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_wait(
    call: *mut ks_call,
    timeout_ms: i64,
    error: *mut *mut ks_error,
) -> *mut c_void {
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { ks_wait_while(call, std::ptr::null(), timeout_ms, error) }
}

/// Like `ks_wait`, but only while `*running` is not 0. A signal handler that clears this flag ends the wait within about 20 ms. The call is
/// then cancelled, and fails with `KS_ERROR_KIND_INTERRUPTED`; a write may have been applied. If the flag is 0 already, nothing is sent.
///
/// With NULL for `running`, this is `ks_wait`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_wait_while(
    call: *mut ks_call,
    running: *const signal_flag,
    timeout_ms: i64,
    error: *mut *mut ks_error,
) -> *mut c_void {
    let limit = Limit {
        time: u64::try_from(timeout_ms).ok().map(Duration::from_millis),
        // SAFETY: it is NULL or valid, as the header says. An `AtomicI32` has the layout of an `int`, and is only read.
        running: unsafe { running.cast::<AtomicI32>().as_ref() },
    };
    let done = caught(|| {
        let (running, prepared) = take(call)?;
        let done = match &running.0.effect {
            _ if limit.is_interrupted() => Err(Error {
                outcome: Outcome::NotApplied,
                ..Error::interrupted()
            }),
            _ if callbacks::forbids_waiting() => Err(Error::deadlock(
                "a callback of ks_start_nonblocking must not wait for a call",
            )),
            Effect::Reads => prepared
                .wait(limit, &running.0.delivery)
                .map_err(|error| Error {
                    outcome: Outcome::NotApplied,
                    ..error
                }),
            Effect::Takes(demand) if limit.time.is_none() && !demand.has_timeout => {
                running.wait_for_lock(prepared, limit, &demand.name)
            }
            Effect::Takes(demand) => prepared
                .wait(limit, &running.0.delivery)
                .map_err(|error| demand.explain(error, limit.time)),
            _ => prepared.wait(limit, &running.0.delivery),
        };
        handles::remove(call.cast());
        done
    });
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { tell(error, done.as_ref().err()) };
    done.unwrap_or(std::ptr::null_mut())
}

/// Starts a call and returns at once. `callback` gets the result exactly once, unless `ks_cancel` returned true before or the process exits.
///
/// Callbacks run one after the other on a thread of their own. They may call every function of this library, but one that waits delays the
/// others. After ten seconds of that the library logs a warning. If the callback waits without a limit for a lock that this process holds or
/// is taking, that wait then fails with `KS_ERROR_KIND_FAILED_PRECONDITION`. `user` is passed to the callback.
///
/// Returns false, with an error, if the call cannot run. Then there is no callback, and the call's handle has ended too.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_start(
    call: *mut ks_call,
    callback: ks_callback,
    user: *mut c_void,
    error: *mut *mut ks_error,
) -> bool {
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, false, || start(call, callback, user, Lane::MayBlock)) }
}

/// Like `ks_start`, for a callback that only passes its result on, for example by setting a flag or waking a thread. Use it to learn of a
/// lost lock in time.
///
/// These callbacks share a second thread, so they never wait for those of `ks_start`. They must not block: `ks_wait` fails there with
/// `KS_ERROR_KIND_FAILED_PRECONDITION`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_start_nonblocking(
    call: *mut ks_call,
    callback: ks_callback,
    user: *mut c_void,
    error: *mut *mut ks_error,
) -> bool {
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe {
        now(error, false, || {
            start(call, callback, user, Lane::Nonblocking)
        })
    }
}

fn start(call: *mut ks_call, callback: ks_callback, user: *mut c_void, lane: Lane) -> Result<bool> {
    run(call, |prepared, running| {
        let callback = Callback::new(callback, user)?;
        let callbacks = callbacks::thread(lane)?;
        let Call(shared) = handles::get(call)?;
        shared
            .calls_back
            .store(lane == Lane::MayBlock, Ordering::Relaxed);
        let permit = Permit::new();
        prepared.start(Box::new(move |settle| {
            running.delivery.settled(settle);
            callbacks.queue(move || {
                permit.run(|| {
                    running.deliver(|settle| callback.call(settle));
                });
            });
        }))
    })
}

/// Starts a call and returns at once. `queue` gets the result with this `token`, unless `ks_cancel` returned true before.
///
/// Returns false, with an error, if the call cannot run. Then the queue gets nothing, and the call's handle has ended too.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_submit(
    call: *mut ks_call,
    queue: *mut ks_queue,
    token: u64,
    error: *mut *mut ks_error,
) -> bool {
    let start = || {
        run(call, |prepared, running| {
            let queue = handles::get(queue)?;
            prepared.submit(queue.completions(), running, token)
        })
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, false, start) }
}

fn run(
    handle: *mut ks_call,
    start: impl FnOnce(Box<dyn Prepared>, Running) -> Result<Op>,
) -> Result<bool> {
    let (call, prepared) = take(handle)?;
    let running = Running {
        delivery: call.0.delivery.clone(),
        handle: handle.addr(),
    };
    call.0.delivery.started(start(prepared, running)?);
    Ok(true)
}

/// Cancels a call and ends its handle. A write may have been applied already, or may still be applied.
///
/// Returns true if the application will get no result: its callback never runs, its queue gets nothing. Returns false if the result was delivered
/// before; if the callback is running on another thread, waits until it has returned. So after `ks_cancel` a callback never uses its `user`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_cancel(call: *mut ks_call) -> bool {
    let cancel = || {
        let cancelled = handles::get(call)?.0.delivery.cancel();
        handles::remove(call.cast());
        Ok(cancelled)
    };
    caught(cancel).unwrap_or(false)
}
