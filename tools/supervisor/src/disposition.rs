//! Reads and changes whether a signal is ignored or blocked. All of it is async-signal-safe.

use std::mem::MaybeUninit;
use std::ptr::{null, null_mut};

use rustix::process::Signal;

/// Whether this process ignores the signal, as under `nohup`. The program must inherit that.
pub fn is_ignored(signal: Signal) -> bool {
    let mut action = MaybeUninit::<libc::sigaction>::zeroed();
    // SAFETY: without a new action, `sigaction` only writes the current one. If it fails, zeros are
    // a valid action.
    let action = unsafe {
        libc::sigaction(signal.as_raw(), null(), action.as_mut_ptr());
        action.assume_init()
    };
    action.sa_sigaction == libc::SIG_IGN
}

/// Sets `SIG_DFL` or `SIG_IGN`, and returns the previous action.
pub(super) fn set_action(signal: Signal, action: libc::sighandler_t) -> libc::sigaction {
    // SAFETY: zeros are a valid action, both pointers are valid, and the new action names no
    // function.
    unsafe {
        let mut new = MaybeUninit::<libc::sigaction>::zeroed().assume_init();
        let mut previous = new;
        new.sa_sigaction = action;
        libc::sigaction(signal.as_raw(), &new, &mut previous);
        previous
    }
}

/// Runs `work` while the signal has the action `SIG_DFL` or `SIG_IGN`.
pub(super) fn with_action<T>(
    signal: Signal,
    action: libc::sighandler_t,
    work: impl FnOnce() -> T,
) -> T {
    let previous = set_action(signal, action);
    let done = work();
    // SAFETY: the action is the one that the signal had before.
    unsafe { libc::sigaction(signal.as_raw(), &previous, null_mut()) };
    done
}

/// Whether this thread blocks the signal.
pub(super) fn is_blocked(signal: Signal) -> bool {
    let mut mask = MaybeUninit::<libc::sigset_t>::zeroed();
    // SAFETY: without a new mask, `pthread_sigmask` only writes the current one. Zeros are a valid
    // set.
    unsafe {
        libc::pthread_sigmask(libc::SIG_BLOCK, null(), mask.as_mut_ptr());
        libc::sigismember(mask.as_ptr(), signal.as_raw()) == 1
    }
}

/// Blocks or unblocks the signal for this thread.
pub(super) fn set_blocked(signal: Signal, is_blocked: bool) {
    let how = match is_blocked {
        true => libc::SIG_BLOCK,
        false => libc::SIG_UNBLOCK,
    };
    let mut set = MaybeUninit::<libc::sigset_t>::uninit();
    // SAFETY: `sigemptyset` initializes the set before the other calls read it.
    unsafe {
        libc::sigemptyset(set.as_mut_ptr());
        libc::sigaddset(set.as_mut_ptr(), signal.as_raw());
        libc::pthread_sigmask(how, set.as_ptr(), null_mut());
    }
}
