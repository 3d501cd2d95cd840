//! Stops the script that runs this command after a Ctrl-C. bash stops a script only if its command
//! has died of SIGINT, so a command that catches the signal must raise it again when it is done.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use rustix::process::Signal;

use super::disposition::{is_ignored, set_action};
use super::job_control::Terminal;

/// Whether a SIGINT has arrived that no program has handled. Empty unless one is [recorded](record).
static IS_UNHANDLED: OnceLock<Arc<AtomicBool>> = OnceLock::new();

/// Whether a signal that this process has received can be a Ctrl-C of its terminal.
pub fn is_ctrl_c(signal: Signal) -> bool {
    signal == Signal::INT && Terminal::open().is_some_and(|it| it.is_own_foreground())
}

/// Terminates this process with SIGINT. Returns if this process is PID 1, which the signal cannot
/// terminate.
pub fn die_of_sigint() {
    set_action(Signal::INT, libc::SIG_DFL);
    // SAFETY: the call takes no pointer.
    unsafe { libc::raise(libc::SIGINT) };
}

/// Terminates this process with SIGINT if it has caught a Ctrl-C that its program has not handled,
/// such as one during the release of a lock. Call it last.
pub fn die_of_unhandled_ctrl_c() {
    if let Some(is_unhandled) = IS_UNHANDLED.get() {
        // First, so that no Ctrl-C can be caught after the check.
        set_action(Signal::INT, libc::SIG_DFL);
        if is_unhandled.load(Ordering::SeqCst) && is_ctrl_c(Signal::INT) {
            die_of_sigint();
        }
    }
}

/// Records each SIGINT from now on, unless the signal is ignored.
///
/// # Errors
/// The signal handler could not be installed.
pub(super) fn record() -> io::Result<()> {
    if !is_ignored(Signal::INT) {
        signal_hook::flag::register(libc::SIGINT, IS_UNHANDLED.get_or_init(Arc::default).clone())?;
    }
    Ok(())
}

/// Notes that the program has handled the SIGINTs so far, so that its exit code stands.
pub(super) fn mark_handled() {
    if let Some(is_unhandled) = IS_UNHANDLED.get() {
        is_unhandled.store(false, Ordering::SeqCst);
    }
}
