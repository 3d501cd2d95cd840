//! Keeps tokio's signal pipe out of the application's file descriptors.
//!
//! The library handles no signals. But when any crate of a build enables tokio's feature `signal`,
//! tokio opens one socket pair for the process, remembers its number for ever, and every new
//! runtime reads from a duplicate of that number. After `fork` and `closefrom`, the number belongs
//! to the application. tokio has no switch for this, so the linker redirects the library's own
//! calls of two functions to this file (`--wrap` in build.rs and packaging/seal). The application's
//! calls are not affected.

use std::ffi::{c_int, c_long};

/// Stands for both ends of the pipe. The kernel never assigns this number.
const NO_DESCRIPTOR: c_int = c_int::MAX;

// They must not be exported, because the program may wrap the same functions.
std::arch::global_asm!(".hidden __wrap_socketpair", ".hidden __wrap_fcntl");

/// Opens nothing for the signal pipe, which is the library's only pair of stream sockets.
#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_socketpair(
    domain: c_int,
    kind: c_int,
    protocol: c_int,
    pair: *mut [c_int; 2],
) -> c_int {
    // SAFETY: the caller passes the arguments of `socketpair`.
    unsafe {
        if kind & !(libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC) == libc::SOCK_STREAM {
            pair.write([NO_DESCRIPTOR; 2]);
            return 0;
        }
        libc::syscall(libc::SYS_socketpair, domain, kind, protocol, pair) as c_int
    }
}

/// Gives a runtime that duplicates the signal pipe a descriptor of its own, which never becomes readable.
#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_fcntl(descriptor: c_int, command: c_int, argument: c_long) -> c_int {
    // SAFETY: the caller passes the arguments of `fcntl`. On 64-bit Linux its optional argument is
    // passed like a fixed one.
    unsafe {
        if descriptor == NO_DESCRIPTOR && command == libc::F_DUPFD_CLOEXEC {
            return libc::eventfd(0, libc::EFD_CLOEXEC | libc::EFD_NONBLOCK);
        }
        libc::syscall(libc::SYS_fcntl, descriptor, command, argument) as c_int
    }
}
