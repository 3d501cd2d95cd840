//! The two threads that run callbacks. Callbacks are the application's code, so none runs on the
//! I/O thread.

use std::cell::Cell;
use std::ffi::c_void;
use std::sync::OnceLock;
use std::sync::mpsc::{Sender, channel};

use keystead_facade::fork::OnePerProcess;
use keystead_facade::{Error, Result, runtime};

use crate::backlog;
use crate::delivery::Settle;
use crate::error::{ks_error, tell};

/// Receives the result of a call, or its error; the other one is NULL. The application must free what it gets.
pub type ks_callback =
    Option<unsafe extern "C" fn(user: *mut c_void, result: *mut c_void, error: *mut ks_error)>;

/// A callback with its argument.
pub(crate) struct Callback {
    function: unsafe extern "C" fn(*mut c_void, *mut c_void, *mut ks_error),
    user: *mut c_void,
}

// SAFETY: the program passes `user` for use on the callback thread, as the header says.
unsafe impl Send for Callback {}

impl Callback {
    pub(crate) fn new(function: ks_callback, user: *mut c_void) -> Result<Callback> {
        let function = function.ok_or_else(|| Error::invalid("the callback is NULL"))?;
        Ok(Callback { function, user })
    }

    pub(crate) fn call(self, settle: Settle) {
        let settled = settle();
        let mut error = std::ptr::null_mut();
        // SAFETY: `error` may be written to.
        unsafe { tell(&mut error, settled.as_ref().err()) };
        let result = settled.unwrap_or(std::ptr::null_mut());
        // SAFETY: the program passed a function of this type.
        unsafe { (self.function)(self.user, result, error) };
    }
}

type Job = Box<dyn FnOnce() + Send>;

/// Which thread runs a callback.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lane {
    MayBlock,
    /// For futures and stop signals, which a blocked callback may be waiting for.
    Nonblocking,
}

static THREADS: OnePerProcess<[OnceLock<Thread>; 2]> = OnePerProcess::new();

thread_local! {
    static FORBIDS_WAITING: Cell<bool> = const { Cell::new(false) };
}

/// The queue of a callback thread. It has at most one job for each running call.
#[derive(Clone)]
pub(crate) struct Thread {
    jobs: Sender<Job>,
    lane: Lane,
}

impl Thread {
    /// Runs `job` after the earlier ones.
    pub(crate) fn queue(&self, job: impl FnOnce() + Send + 'static) {
        if self.lane == Lane::MayBlock {
            backlog::add();
        }
        // The thread never ends.
        let _ = self.jobs.send(Box::new(job));
    }
}

/// The thread of `lane`. It starts with its first callback and runs until the process exits.
pub(crate) fn thread(lane: Lane) -> Result<Thread> {
    THREADS.with(|threads| {
        let thread = &threads[lane as usize];
        if let Some(known) = thread.get() {
            return Ok(known.clone());
        }
        crate::exit::prepare();
        let (jobs, queued) = channel::<Job>();
        match lane {
            Lane::MayBlock => runtime::spawn("keystead-calls", move || {
                queued.into_iter().for_each(backlog::run);
            }),
            Lane::Nonblocking => runtime::spawn("keystead-notify", move || {
                FORBIDS_WAITING.set(true);
                queued.into_iter().for_each(|job| job());
            }),
        }?;
        // If another thread was faster, the new one ends because its sender is dropped.
        Ok(thread.get_or_init(|| Thread { jobs, lane }).clone())
    })
}

/// Whether this is the thread of the nonblocking callbacks.
pub(crate) fn forbids_waiting() -> bool {
    FORBIDS_WAITING.get()
}
