//! The bindings' system calls on Linux and macOS.

use std::ffi::{OsStr, c_int};
use std::os::fd::{AsRawFd as _, BorrowedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

use keystead_client::fork_gate::{before_fork, in_child, in_parent};

/// Runs `handler` in the child after each `fork`, once the child's copies of the client's sockets
/// are closed. The parent's connections stay open. Also installs the handlers of the fork gate.
///
/// # Safety
/// `handler` may only do what a signal handler may do.
pub(crate) unsafe fn in_forked_child(handler: extern "C" fn()) {
    extern "C" fn close_sockets() {
        keystead_client::forget_descriptors(|descriptor| {
            // SAFETY: the child has run nothing else since the fork, so the number still names the
            // copied socket. The child never uses the object that owned it.
            unsafe { libc::close(descriptor) };
        });
    }
    // SAFETY: a forked child may close descriptors, and the caller vouches for `handler`. libc
    // keeps a library loaded that has registered a handler.
    unsafe {
        libc::pthread_atfork(Some(before_fork), Some(in_parent), Some(in_child));
        libc::pthread_atfork(None, None, Some(close_sockets));
        libc::pthread_atfork(None, None, Some(handler));
    }
}

/// Keeps `pthread_cancel` out of `work`. It unwinds the stack in a system call, which aborts the
/// process if Rust code is on it.
pub fn without_cancellation<T>(work: impl FnOnce() -> T) -> T {
    const PTHREAD_CANCEL_DISABLE: c_int = if cfg!(target_vendor = "apple") { 0 } else { 1 };
    unsafe extern "C" {
        safe fn pthread_setcancelstate(state: c_int, before: &mut c_int) -> c_int;
    }
    let mut before = 0;
    pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &mut before);
    let done = work();
    pthread_setcancelstate(before, &mut 0);
    done
}

/// The number that an event loop waits for.
pub(crate) fn descriptor_number(descriptor: BorrowedFd<'_>) -> c_int {
    descriptor.as_raw_fd()
}

/// The path that a C program means by these bytes. Here all bytes are valid.
pub fn path_from_bytes(path: &[u8]) -> Option<PathBuf> {
    Some(OsStr::from_bytes(path).into())
}
