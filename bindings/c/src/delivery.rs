//! Decides whether the result of a running call still reaches the application, or `ks_cancel` comes
//! first.

use std::ffi::c_void;
use std::mem::replace;
use std::sync::Arc;

use keystead_facade::mutex::{Condvar, Mutex};
use keystead_facade::{Op, Result};

/// Converts a result for C. This runs where the result is delivered, because the application must free what it makes.
pub(crate) type Settle = Box<dyn FnOnce() -> Result<*mut c_void> + Send>;

/// The delivery of one result. Clones belong to the same call.
#[derive(Clone, Default)]
pub(crate) struct Delivery(Arc<(Mutex<Stage>, Condvar)>);

#[derive(Default)]
enum Stage {
    /// The call has not ended. The operation is missing for a moment while the call starts.
    #[default]
    Pending,
    Running(Op),
    /// The result waits here, so that a cancellation drops it at once. It may hold a lock, or reserve a notice.
    Settled(Settle),
    /// A callback runs on this thread. A cancellation may wait for its end.
    Delivering {
        thread: usize,
        awaited: bool,
    },
    Ended,
}

impl Delivery {
    /// Sets the operation that a cancellation ends.
    pub(crate) fn started(&self, op: Op) {
        let mut stage = self.0.0.lock();
        match *stage {
            Stage::Pending => *stage = Stage::Running(op),
            // It was cancelled before it began.
            Stage::Ended => op.cancel(),
            Stage::Running(_) | Stage::Settled(_) | Stage::Delivering { .. } => {}
        }
    }

    /// Stores the result of a finished call until the application receives it. Drops it if the call was cancelled.
    pub(crate) fn settled(&self, settle: Settle) {
        let mut stage = self.0.0.lock();
        if !matches!(*stage, Stage::Ended) {
            *stage = Stage::Settled(settle);
        }
    }

    /// Runs `deliver` unless the call was cancelled. A cancellation by another thread waits until it has returned.
    pub(crate) fn deliver<T>(&self, deliver: impl FnOnce(Settle) -> T) -> Option<T> {
        let (stage, changed) = &*self.0;
        let mut now = stage.lock();
        let Stage::Settled(settle) = replace(&mut *now, Stage::Ended) else {
            return None;
        };
        *now = Stage::Delivering {
            thread: this_thread(),
            awaited: false,
        };
        drop(now);
        let delivered = deliver(settle);
        let before = replace(&mut *stage.lock(), Stage::Ended);
        // To notify costs a system call, even if no thread waits.
        if matches!(before, Stage::Delivering { awaited: true, .. }) {
            changed.notify_all();
        }
        Some(delivered)
    }

    /// Cancels the call. Returns whether the application will get no result. If a callback is running on another thread, waits for its end.
    pub(crate) fn cancel(&self) -> bool {
        let (stage, changed) = &*self.0;
        let mut now = stage.lock();
        match &mut *now {
            Stage::Pending | Stage::Settled(_) => {}
            Stage::Running(op) => op.cancel(),
            Stage::Delivering { thread, awaited } if *thread != this_thread() => {
                *awaited = true;
                drop(changed.wait_while(now, |now| matches!(now, Stage::Delivering { .. })));
                return false;
            }
            Stage::Delivering { .. } | Stage::Ended => return false,
        }
        let dropped = replace(&mut *now, Stage::Ended);
        drop((now, dropped));
        true
    }
}

/// Unlike `std::thread::current`, this works while the thread exits.
fn this_thread() -> usize {
    thread_local!(static MARK: u8 = const { 0 });
    MARK.with(|mark| std::ptr::from_ref(mark).addr())
}
