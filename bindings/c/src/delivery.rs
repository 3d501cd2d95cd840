//! Decides whether the result of a running call still reaches the program, or `ks_cancel` comes first.

use std::sync::Arc;

use keystead_facade::Op;
use keystead_facade::mutex::{Condvar, Mutex};

/// The delivery of one result. Clones belong to the same call.
#[derive(Clone, Default)]
pub(crate) struct Delivery(Arc<(Mutex<Stage>, Condvar)>);

#[derive(Default)]
enum Stage {
    /// The call has not ended. The operation is missing for a moment while the call starts.
    #[default]
    Pending,
    Running(Op),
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
            Stage::Running(_) | Stage::Delivering { .. } => {}
        }
    }

    /// Runs `deliver` unless the call was cancelled. A cancellation by another thread waits until it has returned.
    pub(crate) fn deliver<T>(&self, deliver: impl FnOnce() -> T) -> Option<T> {
        let (stage, changed) = &*self.0;
        let mut now = stage.lock();
        if matches!(*now, Stage::Ended) {
            return None;
        }
        *now = Stage::Delivering {
            thread: this_thread(),
            awaited: false,
        };
        drop(now);
        let delivered = deliver();
        let before = std::mem::replace(&mut *stage.lock(), Stage::Ended);
        // To notify costs a system call, even if no thread waits.
        if matches!(before, Stage::Delivering { awaited: true, .. }) {
            changed.notify_all();
        }
        Some(delivered)
    }

    /// Cancels the call. Returns whether the program will get no result. If a callback is running on another thread, waits for its end.
    pub(crate) fn cancel(&self) -> bool {
        let (stage, changed) = &*self.0;
        let mut now = stage.lock();
        match &mut *now {
            Stage::Pending => {}
            Stage::Running(op) => op.cancel(),
            Stage::Delivering { thread, awaited } if *thread != this_thread() => {
                *awaited = true;
                drop(changed.wait_while(now, |now| matches!(now, Stage::Delivering { .. })));
                return false;
            }
            Stage::Delivering { .. } | Stage::Ended => return false,
        }
        *now = Stage::Ended;
        true
    }
}

/// Unlike `std::thread::current`, this works while the thread exits.
fn this_thread() -> usize {
    thread_local!(static MARK: u8 = const { 0 });
    MARK.with(|mark| std::ptr::from_ref(mark).addr())
}
