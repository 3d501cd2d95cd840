//! Lets a plugin use the library in its constructors and destructors, and be unloaded.
//!
//! glibc runs those functions with the loader's lock, so a thread of the library that they wait for
//! must never need that lock. The linker redirects the library's own calls of the two functions that
//! take it (`--wrap` in build.rs and packaging/seal). The application's calls are not affected.

use std::ffi::{CStr, c_char, c_uint, c_void};

// The function that registers the destructor of a thread-local variable stays undefined. Rust's
// standard library then uses a pthread key, as it does on musl.
std::arch::global_asm!(
    ".weak __wrap___cxa_thread_atexit_impl",
    ".hidden __wrap___cxa_thread_atexit_impl",
    ".hidden __wrap_dlsym"
);

unsafe extern "C" {
    fn __real_dlsym(handle: *mut c_void, name: *const c_char) -> *mut c_void;
}

/// Returns the functions that the crates rustix and getrandom look up on the I/O thread. The standard
/// library's one lookup precedes the first thread.
#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_dlsym(handle: *mut c_void, name: *const c_char) -> *mut c_void {
    // SAFETY: the caller passes the arguments of `dlsym`.
    unsafe {
        match CStr::from_ptr(name).to_bytes() {
            b"getauxval" => libc::getauxval as *mut c_void,
            b"getrandom" => getrandom as *mut c_void,
            _ => __real_dlsym(handle, name),
        }
    }
}

/// Older versions of glibc lack this function.
unsafe extern "C" fn getrandom(buffer: *mut c_void, len: usize, flags: c_uint) -> isize {
    // SAFETY: the caller passes the arguments of `getrandom`.
    unsafe { libc::syscall(libc::SYS_getrandom, buffer, len, flags) as isize }
}

#[used]
#[unsafe(link_section = ".init_array")]
static CONSTRUCTOR: extern "C" fn() = stay_loaded;

/// Keeps `dlclose` from unloading a plugin that contains the static library, because the library's
/// threads and the destructors of its pthread keys outlive that call.
extern "C" fn stay_loaded() {
    // SAFETY: the call takes no pointer.
    let program_headers = unsafe { libc::getauxval(libc::AT_PHDR) } as *const c_void;
    let own = object_at(stay_loaded as *const c_void);
    if let (Some(own), Some(program)) = (own, object_at(program_headers))
        && own.dli_fbase != program.dli_fbase
    {
        let flags = libc::RTLD_LAZY | libc::RTLD_NOLOAD | libc::RTLD_NODELETE;
        // SAFETY: the loader owns the name, and loads nothing with these flags.
        unsafe { libc::dlopen(own.dli_fname, flags) };
    }
}

/// The program or shared object that contains `address`. `None` in a statically linked program.
fn object_at(address: *const c_void) -> Option<libc::Dl_info> {
    // SAFETY: null pointers are a valid `Dl_info`, and `dladdr` does not read from the address.
    unsafe {
        let mut object = std::mem::zeroed();
        (libc::dladdr(address, &mut object) != 0).then_some(object)
    }
}
