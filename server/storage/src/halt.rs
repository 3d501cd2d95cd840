//! Terminates the process after a failure that only a restart can repair.
//!
//! The core thread and the flusher call [`halt`]; the server's binary calls [`abort_on_panic`]. In
//! a simulation one process contains many members, so `halt` only stops the calling task there.

#[cfg(feature = "simulation")]
pub use in_simulation::take_halts;

/// Terminates the process. Only recovery after a restart can determine what is on the disk.
pub fn halt(reason: &str) -> ! {
    tracing::error!(reason, "this member cannot continue");
    #[cfg(feature = "simulation")]
    if crate::blocking::simulated() {
        in_simulation::halt(reason)
    }
    keystead_platform::exit_immediately(1)
}

/// Makes any panic in the process abort it after the panic is logged, because a member must not
/// continue without one of its tasks. Do not call it in a process that must survive panics.
pub fn abort_on_panic() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        tracing::error!(%panic, "a thread panicked: this member cannot continue");
        std::process::abort();
    }));
}

#[cfg(feature = "simulation")]
mod in_simulation {
    use std::cell::RefCell;
    use std::panic::resume_unwind;

    thread_local! {
        static HALTS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
    }

    /// Returns why members on this thread would have terminated their process since the last call,
    /// and clears the list.
    pub fn take_halts() -> Vec<String> {
        HALTS.take()
    }

    /// Ends the calling task. The simulation must end the rest of the host.
    pub(super) fn halt(reason: &str) -> ! {
        HALTS.with_borrow_mut(|halts| halts.push(reason.to_owned()));
        resume_unwind(Box::new("halted"))
    }
}
