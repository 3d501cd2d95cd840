//! Notices a callback that keeps the others waiting. They may be the ones that would end its wait,
//! or that report the loss of a lock.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use keystead_facade::fork::OnePerProcess;
use keystead_facade::mutex::Mutex;
use keystead_facade::{logs, runtime};

/// How long one callback may keep others waiting. It is a lock's default TTL.
pub(crate) const STALL_SECS: u32 = 10;

/// Tries to end the wait of the running callback.
type GiveUp = Arc<dyn Fn() + Send + Sync>;

#[derive(Default)]
struct Backlog {
    /// The running callback and those behind it.
    unfinished: usize,
    /// For how many checks in a row no callback has finished.
    stalled_secs: u32,
    checked: bool,
    give_up: Option<GiveUp>,
}

static BACKLOG: OnePerProcess<Mutex<Backlog>> = OnePerProcess::new();

thread_local! {
    static IN_CALLBACK: Cell<bool> = const { Cell::new(false) };
}

fn with<T>(work: impl FnOnce(&mut Backlog) -> T) -> T {
    BACKLOG.with(|backlog| work(&mut backlog.lock()))
}

/// Counts a callback that is about to be queued.
pub(crate) fn add() {
    let first_to_wait = with(|backlog| {
        backlog.unfinished += 1;
        backlog.unfinished > 1 && !std::mem::replace(&mut backlog.checked, true)
    });
    if first_to_wait {
        runtime::repeat(Duration::from_secs(1), check);
    }
}

/// Runs a callback that was counted.
pub(crate) fn run(callback: impl FnOnce()) {
    IN_CALLBACK.set(true);
    callback();
    IN_CALLBACK.set(false);
    with(|backlog| {
        // In a child that the callback forked, it was not counted.
        backlog.unfinished = backlog.unfinished.saturating_sub(1);
        backlog.stalled_secs = 0;
    });
}

/// Runs `wait`. If it stalls the callbacks, `give_up` is called every second, on the I/O thread.
pub(crate) fn waiting<T>(
    wait: impl FnOnce() -> T,
    give_up: impl Fn() + Send + Sync + 'static,
) -> T {
    if !IN_CALLBACK.get() {
        return wait();
    }
    with(|backlog| backlog.give_up = Some(Arc::new(give_up)));
    let result = wait();
    drop(with(|backlog| backlog.give_up.take()));
    result
}

/// Returns whether callbacks still wait.
fn check() -> bool {
    let (waits, stalled_secs, give_up) = with(|backlog| {
        backlog.checked = backlog.unfinished > 1;
        backlog.stalled_secs = match backlog.checked {
            true => backlog.stalled_secs.saturating_add(1),
            false => 0,
        };
        let give_up = backlog.give_up.clone();
        (backlog.checked, backlog.stalled_secs, give_up)
    });
    if stalled_secs == STALL_SECS {
        logs::mistake(&format!(
            "a callback or coroutine has blocked the library's callback thread for {STALL_SECS} s while others wait; \
             start its calls asynchronously, or move its work to another thread"
        ));
    }
    if let Some(give_up) = give_up.filter(|_| stalled_secs >= STALL_SECS) {
        give_up();
    }
    waits
}
