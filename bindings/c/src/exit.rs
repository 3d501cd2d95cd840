//! The exit of the process, in two steps.
//!
//! 1. An `atexit` handler ends the callbacks that were set up before, because the application's
//!    globals are about to be destroyed.
//! 2. After all exit handlers and static destructors, which may still make calls, the library
//!    releases the locks.

use std::cell::Cell;
use std::sync::Once;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use keystead_facade::fork::{self, OnePerProcess};
use keystead_facade::mutex::{Condvar, Mutex};
use keystead_facade::{platform, runtime};

use crate::last_exit_handler;

/// How long each step waits for running callbacks.
const CALLBACK_LIMIT: Duration = Duration::from_secs(1);
/// How long a failed call of another thread waits for the end of the process. Limited, because a library that is unloaded later may join
/// that thread.
const HOLD: Duration = Duration::from_secs(5);

const RUNNING: u8 = 0;
const EXITING: u8 = 1;
const ENDED: u8 = 2;

static STAGE: AtomicU8 = AtomicU8::new(RUNNING);
static PREPARED: Once = Once::new();
/// The number of running callbacks.
static CALLBACKS: OnePerProcess<(Mutex<usize>, Condvar)> = OnePerProcess::new();

// Neither has a destructor, so both work while a thread exits.
thread_local! {
    /// The permit of the callback that this thread runs.
    static IN_CALLBACK: Cell<Option<Permit>> = const { Cell::new(None) };
    static EXITS: Cell<bool> = const { Cell::new(false) };
}

/// Installs the steps. Call it before the library starts a thread.
pub(crate) fn prepare() {
    fork::call_once(&PREPARED, || {
        last_exit_handler::set(end_runtime);
        // If it cannot be registered, the second step does its work.
        platform::at_exit(end_callbacks);
    });
}

extern "C" fn end_callbacks() {
    if !platform::exit_has_ended_threads() {
        advance(EXITING);
    }
}

fn end_runtime() {
    if !platform::exit_has_ended_threads() {
        EXITS.set(true);
        advance(ENDED);
        runtime::shut_down();
    }
}

fn advance(stage: u8) {
    STAGE.fetch_max(stage, Ordering::Relaxed);
    // A callback may be what calls `exit`.
    let own = usize::from(IN_CALLBACK.get().is_some());
    CALLBACKS.with(|(running, returned)| {
        drop(returned.wait_while_for(running.lock(), |running| *running > own, CALLBACK_LIMIT));
    });
}

/// Holds back an error that the exit caused on another thread. That thread would report it, or abort the process with an exception.
pub(crate) fn hold_other_threads() {
    if STAGE.load(Ordering::Relaxed) == ENDED && !EXITS.get() {
        std::thread::sleep(HOLD);
    }
}

/// Lets a callback run until the next step of the exit.
#[derive(Clone, Copy)]
pub(crate) struct Permit(u8);

impl Permit {
    /// A callback passes its own permit on, so that a chain of calls ends too.
    pub(crate) fn new() -> Permit {
        let now = Permit(STAGE.load(Ordering::Relaxed));
        IN_CALLBACK.get().unwrap_or(now)
    }

    /// Runs `callback` unless the permit has ended. The next step waits for it.
    pub(crate) fn run(self, callback: impl FnOnce()) {
        CALLBACKS.with(|(running, returned)| {
            *running.lock() += 1;
            if self.0 == STAGE.load(Ordering::Relaxed) {
                IN_CALLBACK.set(Some(self));
                callback();
                IN_CALLBACK.set(None);
            }
            *running.lock() -= 1;
            if STAGE.load(Ordering::Relaxed) != RUNNING {
                returned.notify_all();
            }
        });
    }
}
