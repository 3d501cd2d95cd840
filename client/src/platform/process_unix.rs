//! Exit handlers and signal masks on Linux and macOS.

/// Runs `handler` when the process exits normally, before the handlers that were registered
/// earlier. Without memory it is not registered.
pub fn at_exit(handler: extern "C" fn()) {
    // SAFETY: the handler is safe to call at any time. libc runs it early if its library is
    // unloaded.
    unsafe { libc::atexit(handler) };
}

/// Whether the exit has already ended all other threads. Here they run until the last handler has
/// returned.
pub fn exit_has_ended_threads() -> bool {
    false
}

/// Starts a thread with all signals blocked, which its own threads inherit. Signals must reach the
/// threads of the host program, because its handlers may rely on running there.
pub fn without_signals<T>(spawn: impl FnOnce() -> T) -> T {
    let before = replace_signal_mask(&all_signals());
    let spawned = spawn();
    replace_signal_mask(&before);
    spawned
}

/// Blocks all signals on this thread.
pub fn block_signals() {
    replace_signal_mask(&all_signals());
}

fn all_signals() -> libc::sigset_t {
    // SAFETY: a signal set is plain data, and outlives the call.
    unsafe {
        let mut all = std::mem::zeroed();
        libc::sigfillset(&mut all);
        all
    }
}

fn replace_signal_mask(mask: &libc::sigset_t) -> libc::sigset_t {
    // SAFETY: both signal sets are valid and outlive the call.
    unsafe {
        let mut before = std::mem::zeroed();
        libc::pthread_sigmask(libc::SIG_SETMASK, mask, &mut before);
        before
    }
}
