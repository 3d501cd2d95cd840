//! Derives all random numbers of the process from one seed, so that a seed determines the run.
//!
//! The process defines its own `getrandom`. The standard library calls it through a weak symbol for
//! the keys of hash maps, from which tokio and futures also seed their `select!`. rand's thread
//! generators, which openraft uses for election timeouts, call it too. No special build flags are
//! needed. Each thread has its own sequence, so the order in which threads run does not matter.
//!
//! This affects every program that links the crate, which is why it is not a part of the harness.

#![allow(unsafe_code, reason = "replaces a function of libc")]

use std::cell::Cell;
use std::ffi::c_uint;
use std::sync::atomic::{AtomicU64, Ordering};

static SEED: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static COUNTER: Cell<u64> = const { Cell::new(0) };
}

/// Sets the seed. Call this before anything else in the process draws a random number.
pub fn seed(seed: u64) {
    SEED.store(seed, Ordering::Relaxed);
}

/// The next 64 bits of this thread's sequence (splitmix64).
fn next() -> u64 {
    let counter = COUNTER.get().wrapping_add(0x9e37_79b9_7f4a_7c15);
    COUNTER.set(counter);
    let mixed = SEED.load(Ordering::Relaxed).wrapping_add(counter);
    let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

/// Replaces libc's function.
///
/// # Safety
/// As for getrandom(2): `length` bytes at `buffer` may be written.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: c_uint) -> isize {
    for at in 0..length {
        // SAFETY: `at` is less than `length`, and the caller guarantees that `length` bytes are
        // writable.
        unsafe { buffer.add(at).write(next() as u8) };
    }
    length as isize
}

/// Replaces the function that the standard library calls on macOS.
///
/// # Safety
/// As for [`getrandom`].
#[cfg(target_vendor = "apple")]
#[unsafe(export_name = "CCRandomGenerateBytes")]
unsafe extern "C" fn generate_bytes(buffer: *mut u8, length: usize) -> i32 {
    // SAFETY: the caller gives the same guarantee.
    unsafe { getrandom(buffer, length, 0) };
    0
}
