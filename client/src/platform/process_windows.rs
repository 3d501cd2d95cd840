//! Exit handlers on Windows, which has no signal masks.
//!
//! `exit` runs the handlers that the application's C runtime knows. Then Windows ends all other
//! threads wherever they are, and only afterwards runs the `atexit` handlers of DLLs, which is too
//! late to revoke a lease.

use std::ffi::{CStr, c_int};

use windows_sys::Win32::System::LibraryLoader::{
    GET_MODULE_HANDLE_EX_FLAG_FROM_ADDRESS, GET_MODULE_HANDLE_EX_FLAG_PIN, GetModuleHandleA,
    GetModuleHandleExA, GetProcAddress, LoadLibraryA,
};

/// The shared C runtimes, each with the function that adds an exit handler of the application.
const C_RUNTIMES: [(&CStr, &CStr); 3] = [
    (c"ucrtbase.dll", c"_crt_atexit"),
    (c"ucrtbased.dll", c"_crt_atexit"),
    (c"msvcrt.dll", c"atexit"),
];

/// Runs `handler` when the process exits normally, before the handlers that were registered
/// earlier, and keeps this library loaded until then. It does not run if the application has a
/// static C runtime or calls `ExitProcess` itself.
///
/// A process may have several C runtimes, so `handler` may run a second time, when
/// [`exit_has_ended_threads`].
pub fn at_exit(handler: extern "C" fn()) {
    type Register = unsafe extern "C" fn(extern "C" fn()) -> c_int;
    let flags = GET_MODULE_HANDLE_EX_FLAG_FROM_ADDRESS | GET_MODULE_HANDLE_EX_FLAG_PIN;
    // SAFETY: with these flags the name is any address in the library.
    unsafe { GetModuleHandleExA(flags, handler as *const u8, &mut std::ptr::null_mut()) };
    for (runtime, name) in C_RUNTIMES {
        if let Some(register) = loaded_function(runtime, name) {
            // SAFETY: the function has this type, and the handler is safe to call at any time.
            unsafe { std::mem::transmute::<Function, Register>(register)(handler) };
        }
    }
}

/// Whether the exit has already ended all other threads. They may have held locks, so a handler
/// must then return at once.
pub fn exit_has_ended_threads() -> bool {
    #[link(name = "ntdll", kind = "raw-dylib")]
    unsafe extern "system" {
        safe fn RtlDllShutdownInProgress() -> u8;
    }
    RtlDllShutdownInProgress() != 0
}

type Function = unsafe extern "system" fn() -> isize;

/// Finds a function of a system library, if the process has that library already.
fn loaded_function(library: &CStr, name: &CStr) -> Option<Function> {
    // SAFETY: both names end with a zero byte, and the library is never freed.
    unsafe {
        if GetModuleHandleA(library.as_ptr().cast()).is_null() {
            return None;
        }
        // While the process starts, a library may be mapped but not yet initialised. This
        // initialises it.
        let library = LoadLibraryA(library.as_ptr().cast());
        GetProcAddress(library, name.as_ptr().cast())
    }
}

/// Calls `spawn`.
pub fn without_signals<T>(spawn: impl FnOnce() -> T) -> T {
    spawn()
}

/// Does nothing.
pub fn block_signals() {}
