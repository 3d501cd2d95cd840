//! Runs a function after the application's exit handlers and static destructors. Each system's
//! loader offers another way.
//!
//! It must run before the destructor of AWS-LC, after which a TLS handshake blocks for ever or
//! aborts. On Linux that one has no priority, so it would precede `HOOK`. In the static library,
//! packaging/seal gives it a lower number. In the shared library, `first_destructor.c` precedes it.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

static HANDLER: OnceLock<fn()> = OnceLock::new();
static HAS_RUN: AtomicBool = AtomicBool::new(false);

/// Linux runs destructors after all exit handlers. A lower number runs later, and programs use numbers above 100.
#[cfg(target_os = "linux")]
#[used]
#[unsafe(link_section = ".fini_array.00100")]
static HOOK: extern "C" fn() = run;

/// Elsewhere a constructor registers an exit handler. It precedes those of the application, so it runs after them.
#[cfg(not(target_os = "linux"))]
#[used]
#[cfg_attr(
    target_vendor = "apple",
    unsafe(link_section = "__DATA,__mod_init_func,mod_init_funcs")
)]
#[cfg_attr(windows, unsafe(link_section = ".CRT$XCL"))]
static HOOK: extern "C" fn() = {
    extern "C" fn register() {
        keystead_facade::platform::at_exit(run);
    }
    register
};

/// Sets the function. Later calls do nothing.
pub(crate) fn set(handler: fn()) {
    // A linker takes only those objects from an archive that are referred to.
    std::hint::black_box(&HOOK);
    HANDLER.get_or_init(|| handler);
}

#[cfg_attr(
    target_os = "linux",
    unsafe(export_name = "keystead_last_exit_handler")
)]
extern "C" fn run() {
    if let Some(handler) = HANDLER.get()
        && !HAS_RUN.swap(true, Ordering::Relaxed)
    {
        handler();
    }
}
