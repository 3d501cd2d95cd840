//! Passes on to a program what this process has inherited but cannot keep itself: an ignored
//! SIGPIPE, a blocked SIGCHLD, and closed standard descriptors.
//!
//! Rust's runtime ignores SIGPIPE and opens `/dev/null` for those descriptors before `main`, so a
//! constructor records them.

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::OnceLock;

use rustix::process::Signal;

use super::disposition::{is_blocked, is_ignored, set_action, set_blocked};

const STANDARD_DESCRIPTORS: [libc::c_int; 3] =
    [libc::STDIN_FILENO, libc::STDOUT_FILENO, libc::STDERR_FILENO];

static AT_START: OnceLock<State> = OnceLock::new();

#[used]
#[cfg_attr(
    target_vendor = "apple",
    unsafe(link_section = "__DATA,__mod_init_func,mod_init_funcs")
)]
#[cfg_attr(not(target_vendor = "apple"), unsafe(link_section = ".init_array"))]
static CONSTRUCTOR: extern "C" fn() = record;

struct State {
    ignores_sigpipe: bool,
    blocks_sigchld: bool,
    closed: [Option<libc::c_int>; 3],
}

extern "C" fn record() {
    // SAFETY: the call takes no pointer, and fails only for a closed descriptor.
    let is_closed = |descriptor| unsafe { libc::fcntl(descriptor, libc::F_GETFD) } == -1;
    AT_START.get_or_init(|| State {
        ignores_sigpipe: is_ignored(Signal::PIPE),
        blocks_sigchld: is_blocked(Signal::CHILD),
        closed: STANDARD_DESCRIPTORS.map(|it| is_closed(it).then_some(it)),
    });
}

/// Makes `program` start as if this process's caller had started it.
pub(super) fn pass_on(program: &mut Command) {
    let state = AT_START.get().expect("the constructor runs before main");
    for &descriptor in state.closed.iter().flatten() {
        // A descriptor that `program` redirects loses the flag.
        // SAFETY: the call takes no pointer.
        unsafe { libc::fcntl(descriptor, libc::F_SETFD, libc::FD_CLOEXEC) };
    }

    let restore_signals = || {
        if state.ignores_sigpipe {
            set_action(Signal::PIPE, libc::SIG_IGN);
        }
        set_blocked(Signal::CHILD, state.blocks_sigchld);
        Ok(())
    };
    // SAFETY: between fork and exec, `restore_signals` only makes calls that are
    // async-signal-safe.
    unsafe { program.pre_exec(restore_signals) };
}
