//! Reports the signal with which a damaged memory-mapped file ends the process. The calls are plain
//! POSIX.
//!
//! A library that trusts such a file follows its offsets and lengths. Beyond the end of the file, or
//! on a block that the disk cannot read, the thread gets SIGBUS, and at other addresses SIGSEGV.
//! Neither can become an error, so the process says why it dies, and then dies of that signal.

use std::cell::Cell;
use std::ffi::{CString, c_int, c_void};
use std::ops::Range;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering, compiler_fence};
use std::sync::{Once, OnceLock};
use std::{mem, ptr};

const SIGNALS: [c_int; 2] = [libc::SIGBUS, libc::SIGSEGV];

/// The actions that [`SIGNALS`] had before, such as Rust's report of a stack overflow.
static EARLIER_ACTIONS: OnceLock<[libc::sigaction; 2]> = OnceLock::new();

thread_local! {
    /// It has no destructor and needs no initialisation, so a signal handler may read it.
    static WATCHED: Cell<Watched> = const { Cell::new((ptr::null(), false)) };
}

/// The map that a thread is using, or null, and whether a SIGSEGV counts as its fault.
type Watched = (*const MapFaults, bool);

/// What a fault in one memory map leaves behind.
pub struct MapFaults {
    addresses: Range<usize>,
    line: String,
    marker: Option<CString>,
}

impl MapFaults {
    /// A fault writes `message` to stderr as one line, and creates the empty file `marker`. The
    /// first call installs handlers for SIGBUS and SIGSEGV, which pass on all other signals.
    pub fn new(addresses: Range<usize>, message: &str, marker: Option<&Path>) -> Self {
        static INSTALLED: Once = Once::new();
        INSTALLED.call_once(install_handlers);
        Self {
            addresses,
            line: format!("{message}\n"),
            marker: marker.and_then(|path| CString::new(path.as_os_str().as_bytes()).ok()),
        }
    }

    /// Runs code that trusts the map. Meanwhile, any SIGSEGV of this thread counts as a fault of the
    /// map. A SIGBUS counts only at one of its addresses, because a full disk raises that signal in
    /// maps that are written.
    pub fn watch<T>(&self, access: impl FnOnce() -> T) -> T {
        self.watch_for(true, access)
    }

    /// Runs code that only reads known bytes of the map, so that no SIGSEGV is the map's fault.
    pub fn watch_reads<T>(&self, access: impl FnOnce() -> T) -> T {
        self.watch_for(false, access)
    }

    fn watch_for<T>(&self, counts_sigsegv: bool, access: impl FnOnce() -> T) -> T {
        struct Restore(Watched);
        impl Drop for Restore {
            fn drop(&mut self) {
                compiler_fence(Ordering::SeqCst);
                WATCHED.set(self.0);
            }
        }

        let _outer = Restore(WATCHED.replace((self, counts_sigsegv)));
        compiler_fence(Ordering::SeqCst);
        access()
    }

    /// Uses only calls that are safe in a signal handler. Their errors cannot be reported.
    fn report(&self) {
        static IS_REPORTED: AtomicBool = AtomicBool::new(false);
        while IS_REPORTED.swap(true, Ordering::Relaxed) {
            // SAFETY: `pause` has no preconditions. The thread that came first ends the process.
            unsafe { libc::pause() };
        }
        // SAFETY: both pointers refer to strings that `self` owns.
        unsafe {
            if let Some(marker) = &self.marker {
                libc::open(marker.as_ptr(), libc::O_WRONLY | libc::O_CREAT, 0o600);
            }
            libc::write(
                libc::STDERR_FILENO,
                self.line.as_ptr().cast(),
                self.line.len(),
            );
        }
    }
}

fn install_handlers() {
    // SAFETY: zeros are a valid `sigaction`, and the signals exist. The earlier actions are stored
    // before the handler can run.
    unsafe {
        EARLIER_ACTIONS.get_or_init(|| {
            SIGNALS.map(|signal| {
                let mut earlier = mem::zeroed();
                libc::sigaction(signal, ptr::null(), &mut earlier);
                earlier
            })
        });

        let mut action: libc::sigaction = mem::zeroed();
        action.sa_sigaction = on_signal as *const () as libc::sighandler_t;
        // After a stack overflow, only the alternate stack is left.
        action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK;
        for signal in SIGNALS {
            libc::sigaction(signal, &action, ptr::null_mut());
        }
    }
}

extern "C" fn on_signal(signal: c_int, info: *mut libc::siginfo_t, _: *mut c_void) {
    let (watched, counts_sigsegv) = WATCHED.get();
    // SAFETY: the kernel passes a valid `info`, and `watch` borrows the map for as long as
    // `WATCHED` points to it.
    let (info, watched) = unsafe { (&*info, watched.as_ref()) };
    // SAFETY: both signals have an address.
    let address = unsafe { info.si_addr() }.addr();
    let was_sent = info.si_code <= 0;
    let faulty = watched.filter(|map| match signal {
        _ if was_sent => false,
        libc::SIGSEGV => counts_sigsegv,
        _ => map.addresses.contains(&address),
    });

    // A raised signal arrives when this handler returns. A fault simply happens again.
    // SAFETY: both calls are safe in a signal handler, and the action came from the system.
    unsafe {
        if let Some(map) = faulty {
            map.report();
            libc::signal(signal, libc::SIG_DFL);
        } else if let Some(earlier) = EARLIER_ACTIONS.get() {
            let earlier = &earlier[usize::from(signal == SIGNALS[1])];
            libc::sigaction(signal, earlier, ptr::null_mut());
        }
        if faulty.is_some() || was_sent {
            libc::raise(signal);
        }
    }
}
