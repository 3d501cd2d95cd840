//! Makes `std::time` follow tokio's virtual time on the thread of a simulation, by defining
//! `clock_gettime`. Other threads keep the real clocks.
//!
//! The client writes the time into keys and values, and h2 forgets a reset stream after a time on
//! the real clock. A run would otherwise depend on the date and on the speed of the machine.

#![allow(unsafe_code, reason = "replaces a function of libc")]

use std::cell::Cell;
use std::time::{Duration, Instant};

use libc::{c_int, clockid_t, timespec};

/// The first reading of every clock: the start of 2026 in Unix time.
const START: Duration = Duration::from_secs(1_767_225_600);
/// Each reading takes this long, because the keys of a queue's items rely on different times.
const TICK: Duration = Duration::from_nanos(1);

thread_local! {
    static NOW: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// Detaches this thread from the real clocks, for the rest of its life.
pub(super) fn detach() {
    NOW.set(NOW.get().or(Some(START)));
}

/// Catches up with the clock of a runtime that was created after [`detach`].
pub(super) fn follow_tokio() {
    let virtual_now = tokio::time::Instant::now().into_std();
    let lag = virtual_now.saturating_duration_since(Instant::now());
    NOW.set(NOW.get().map(|now| now + lag));
}

/// # Safety
/// As for clock_gettime(2): `time` may be written.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    let Some(now) = NOW.get() else {
        // SAFETY: the caller gives the same guarantee.
        return unsafe { read_real_clock(clock, time) };
    };
    NOW.set(Some(now + TICK));
    // SAFETY: the caller guarantees that `time` is writable.
    unsafe {
        (*time).tv_sec = now.as_secs() as _;
        (*time).tv_nsec = now.subsec_nanos() as _;
    }
    0
}

#[cfg(not(target_feature = "crt-static"))]
unsafe fn read_real_clock(clock: clockid_t, time: *mut timespec) -> c_int {
    type ClockGettime = unsafe extern "C" fn(clockid_t, *mut timespec) -> c_int;
    // SAFETY: the next definition is that of libc, which has this signature. The caller guarantees
    // that `time` is writable.
    unsafe {
        let original = libc::dlsym(libc::RTLD_NEXT, c"clock_gettime".as_ptr());
        std::mem::transmute::<*mut libc::c_void, ClockGettime>(original)(clock, time)
    }
}

/// A static binary, as with musl, does not contain the function that was replaced.
#[cfg(target_feature = "crt-static")]
unsafe fn read_real_clock(clock: clockid_t, time: *mut timespec) -> c_int {
    // SAFETY: the caller guarantees that `time` is writable.
    unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) as c_int }
}

#[test]
fn the_standard_clocks_follow_virtual_time() {
    super::with_seed(0, async {
        let began = Instant::now();
        tokio::time::sleep(Duration::from_millis(60_500)).await;
        assert_eq!(began.elapsed().as_secs(), 60);
        let unix_time = std::time::UNIX_EPOCH.elapsed().expect("it is past 1970");
        assert_eq!((unix_time - START).as_secs(), 60);
    });
}
