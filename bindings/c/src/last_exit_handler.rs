//! Runs a function after the application's exit handlers and static destructors. Each system's loader offers another way.

use std::sync::OnceLock;

static HANDLER: OnceLock<fn()> = OnceLock::new();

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

extern "C" fn run() {
    if let Some(handler) = HANDLER.get() {
        handler();
    }
}
