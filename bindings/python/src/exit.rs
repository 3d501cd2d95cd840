//! The exit of the interpreter. Python runs the `atexit` handlers, stops the daemon threads and
//! frees the objects. Only then does the client revoke its leases, so all code that runs keeps its
//! locks.

use keystead_facade::{fork, runtime};
use pyo3::ffi;

/// Installs the shutdown.
pub(crate) fn prepare() {
    extern "C" fn shut_down() {
        runtime::shut_down();
    }
    // The shutdown waits only for sessions that still exist. A freed one would be revoked in the
    // background, too late.
    // SAFETY: any thread may ask this at any time.
    fork::keep_values_while(|| unsafe { ffi::Py_IsInitialized() } == 0);
    // Unlike the C library's handlers, this one also runs if Ctrl-C ends the program. Python has
    // room for 32 of them.
    // SAFETY: the handler uses nothing of Python.
    if unsafe { ffi::Py_AtExit(Some(shut_down)) } != 0 {
        runtime::shut_down_at_exit();
    }
}
