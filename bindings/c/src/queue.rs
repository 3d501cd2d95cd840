//! Completion queues, for programs with an event loop of their own.

use std::collections::VecDeque;
use std::ffi::{c_int, c_void};
use std::sync::Arc;

use keystead_facade::mutex::Mutex;
use keystead_facade::{Completions, Error, Result};

use crate::error::{ks_error, now, tell};
use crate::handles::{self, handle};
use crate::running::Completed;

/// Receives the results of calls for one event loop, such as epoll, libuv or Qt's.
pub struct ks_queue(());
handle!(ks_queue => Queue, "queue");

/// The result of a call that was submitted to a queue.
#[repr(C)]
pub struct ks_completion {
    /// The token that the call was submitted with.
    pub token: u64,
    /// The call's result, which the application must free.
    pub result: *mut c_void,
    /// The call's error, which the application must free. NULL after a success.
    pub error: *mut ks_error,
}

#[derive(Clone)]
pub(crate) struct Queue(Arc<Shared>);

struct Shared {
    completions: Arc<Completions<Completed>>,
    /// What was taken from `completions` at once and not yet by the application.
    taken: Mutex<VecDeque<Completed>>,
}

impl Queue {
    pub(crate) fn completions(&self) -> &Arc<Completions<Completed>> {
        &self.0.completions
    }

    fn next(&self) -> Option<Completed> {
        let mut taken = self.0.taken.lock();
        if taken.is_empty() {
            taken.extend(self.0.completions.take());
        }
        taken.pop_front()
    }
}

/// Creates a queue. NULL, with an error, if the process has no free file descriptor.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_queue_new(error: *mut *mut ks_error) -> *mut ks_queue {
    let new = || {
        let completions = Completions::new();
        let completions = completions.map_err(|error| Error::invalid(error.to_string()))?;
        Ok(handles::add(Queue(Arc::new(Shared {
            completions: Arc::new(completions),
            taken: Mutex::default(),
        }))))
    };
    // SAFETY: `error` is NULL or may be written to, as the header says.
    unsafe { now(error, std::ptr::null_mut(), new) }
}

/// The queue's file descriptor, which becomes readable when there are results. Only wait for it; never read from it or close it. -1 if the
/// queue was freed.
///
/// On Windows it is a socket: cast it to `SOCKET` for `WSAPoll`, `select`, libuv or Qt.
#[unsafe(no_mangle)]
pub extern "C" fn ks_queue_descriptor(queue: *mut ks_queue) -> c_int {
    handles::with(queue, |queue| queue.completions().descriptor()).unwrap_or(-1)
}

/// Takes the next result, without waiting. Returns false if there is none.
///
/// When the descriptor is readable, call this until it returns false.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_queue_next(
    queue: *mut ks_queue,
    completion: *mut ks_completion,
) -> bool {
    let next = || -> Result<Option<ks_completion>> {
        let queue = handles::get(queue)?;
        while let Some(completed) = queue.next() {
            let Completed { running, token } = completed;
            if let Some(settled) = running.deliver(|settle| settle()) {
                let mut error = std::ptr::null_mut();
                // SAFETY: `error` may be written to.
                unsafe { tell(&mut error, settled.as_ref().err()) };
                return Ok(Some(ks_completion {
                    token,
                    result: settled.unwrap_or(std::ptr::null_mut()),
                    error,
                }));
            }
        }
        Ok(None)
    };
    if completion.is_null() {
        return false;
    }
    match crate::panics::caught(next) {
        Ok(Some(next)) => {
            // SAFETY: `completion` is not NULL, and may be written to, as the header says.
            unsafe { completion.write(next) };
            true
        }
        Ok(None) | Err(_) => false,
    }
}
