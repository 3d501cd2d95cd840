//! Protection against `fork`. A forked child has a copy of its parent's memory but none of its
//! threads: locks may be held and data half changed, and the sockets are the parent's.
//! So a child must never use or even drop an object of the parent's runtime. [`ProcessLocal`]
//! enforces this.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Once, OnceLock};

use arc_swap::ArcSwapOption;
pub use keystead_client::fork_gate::without_fork;

use crate::platform;

static GENERATION: AtomicU64 = AtomicU64::new(0);
static KEEPS_VALUES: OnceLock<fn() -> bool> = OnceLock::new();

extern "C" fn in_child() {
    GENERATION.fetch_add(1, Ordering::Relaxed);
}

/// A number that is higher in a forked child than in its parent. Objects with another generation
/// belong to a parent process.
pub fn generation() -> u64 {
    install_handlers();
    GENERATION.load(Ordering::Relaxed)
}

/// Like [`Once::call_once`], but no fork can interrupt `work` and leave its child waiting for ever.
pub fn call_once(once: &Once, work: impl FnOnce()) {
    if !once.is_completed() {
        install_handlers();
        without_fork(|| once.call_once(work));
    }
}

/// Nothing protects this from a fork yet, so it must not wait. Threads that race install the
/// handlers twice, which is harmless.
fn install_handlers() {
    static INSTALLED: AtomicBool = AtomicBool::new(false);
    if !INSTALLED.load(Ordering::Acquire) {
        // SAFETY: the handler only changes an atomic.
        unsafe { platform::in_forked_child(in_child) };
        // In a build for tests, the first check of any failpoint initializes a static.
        without_fork(|| failpoint!(RetryUnknown));
        INSTALLED.store(true, Ordering::Release);
    }
}

/// Keeps the value of a [`ProcessLocal`] that is dropped while `exiting` returns true. This is for
/// a language that frees its objects just before it shuts the runtime down. Later calls do nothing.
pub fn keep_values_while(exiting: fn() -> bool) {
    KEEPS_VALUES.get_or_init(|| exiting);
}

fn keeps_values() -> bool {
    KEEPS_VALUES.get().is_some_and(|exiting| exiting())
}

/// A value that only the process that created it may use. In a forked child it is neither
/// accessible nor dropped.
#[derive(Debug)]
pub struct ProcessLocal<T> {
    generation: u64,
    value: Option<T>,
}

impl<T> ProcessLocal<T> {
    /// A value of this process.
    pub fn new(value: T) -> ProcessLocal<T> {
        ProcessLocal {
            generation: generation(),
            value: Some(value),
        }
    }

    /// The value. `None` in a forked child.
    pub fn get(&self) -> Option<&T> {
        self.value.as_ref().filter(|_| self.is_here())
    }

    /// The value, even in a forked child. The caller may read only what never changes, or what is
    /// behind a lock that it gets without waiting.
    pub(crate) fn inherited(&self) -> Option<&T> {
        self.value.as_ref()
    }

    /// Takes the value out. `None` in a forked child.
    pub fn take(mut self) -> Option<T> {
        if self.is_here() {
            self.value.take()
        } else {
            None
        }
    }

    fn is_here(&self) -> bool {
        self.generation == generation()
    }
}

impl<T> Drop for ProcessLocal<T> {
    fn drop(&mut self) {
        if !self.is_here() || keeps_values() {
            std::mem::forget(self.value.take());
        }
    }
}

/// A value that each process creates when it first needs it. A forked child gets a new one, because
/// threads that no longer exist may hold locks in the parent's copy.
#[derive(Debug)]
pub struct OnePerProcess<T>(ArcSwapOption<ProcessLocal<T>>);

impl<T: Default> OnePerProcess<T> {
    /// Creates nothing yet.
    #[allow(clippy::new_without_default, reason = "it is for statics")]
    pub const fn new() -> OnePerProcess<T> {
        OnePerProcess(ArcSwapOption::const_empty())
    }

    /// Runs `work` with the value of this process.
    pub fn with<R>(&self, work: impl FnOnce(&T) -> R) -> R {
        loop {
            let known = self.0.load();
            if let Some(here) = known.as_ref().and_then(|it| it.get()) {
                return work(here);
            }
            let fresh = Arc::new(ProcessLocal::new(T::default()));
            // Replaces the parent's value, which is leaked, not dropped.
            self.0.compare_and_swap(&known, Some(fresh));
        }
    }
}

#[cfg(all(test, unix))]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};
    use std::sync::atomic::AtomicUsize;
    use std::thread;
    use std::time::Duration;

    use keystead_client::mutex::{Condvar, Mutex};

    use super::*;

    struct Tells(Arc<AtomicBool>);

    impl Drop for Tells {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    /// Runs `work` in a forked child for at most a minute and returns its exit status.
    fn in_a_child(work: impl FnOnce() -> i32) -> i32 {
        // SAFETY: the child runs `work` and exits.
        let child = unsafe { libc::fork() };
        if child == 0 {
            // SAFETY: `_exit` and the alarm signal run no exit handlers of the parent.
            unsafe {
                libc::alarm(60);
                libc::_exit(catch_unwind(AssertUnwindSafe(work)).unwrap_or(101));
            }
        }
        let mut status = 0;
        // SAFETY: the child was forked above, and `status` outlives the call.
        assert_eq!(unsafe { libc::waitpid(child, &mut status, 0) }, child);
        assert!(libc::WIFEXITED(status), "the child ended with {status}");
        libc::WEXITSTATUS(status)
    }

    #[test]
    fn a_forked_child_neither_reads_nor_drops_a_value_of_its_parent() {
        let dropped = Arc::new(AtomicBool::new(false));
        let mine = ProcessLocal::new(Tells(dropped.clone()));
        let mut held = Some(mine);
        let status = in_a_child(|| {
            let mine = held.take().expect("it is there");
            let seen = mine.get().is_some();
            drop(mine);
            i32::from(seen) + 2 * i32::from(dropped.load(Ordering::Relaxed))
        });
        assert_eq!(
            status, 0,
            "1: the child could read the value, 2: the child dropped it"
        );
        let mine = held.expect("only the child took it");
        assert!(mine.get().is_some());
        drop(mine);
        assert!(dropped.load(Ordering::Relaxed));
    }

    /// Waits on a mutex and condition variable that no other thread uses.
    fn wait(begun: &AtomicUsize, ready: &'static (Mutex<bool>, Condvar)) {
        let (lock, changed) = ready;
        let is_ready = lock.lock();
        begun.fetch_add(1, Ordering::Relaxed);
        drop(changed.wait_while(is_ready, |is_ready| !*is_ready));
    }

    #[test]
    fn threads_of_a_forked_child_can_wait_while_threads_of_the_parent_do() {
        const THREADS: usize = 8;
        static BEGUN: AtomicUsize = AtomicUsize::new(0);
        let new = || &*Box::leak(Box::<(Mutex<bool>, Condvar)>::default());
        let wake = |(lock, changed): &(Mutex<bool>, Condvar)| {
            *lock.lock() = true;
            changed.notify_one();
        };
        let waiting: Vec<_> = std::iter::repeat_with(new).take(THREADS).collect();
        for &ready in &waiting {
            thread::spawn(move || wait(&BEGUN, ready));
        }
        while BEGUN.load(Ordering::Relaxed) < THREADS {
            thread::yield_now();
        }
        let status = in_a_child(|| {
            for _ in 0..64 {
                let ready = new();
                let waits = thread::spawn(move || wait(&BEGUN, ready));
                // Gives the thread time to start waiting.
                thread::sleep(Duration::from_micros(200));
                wake(ready);
                if waits.join().is_err() {
                    return 1;
                }
            }
            0
        });
        assert_eq!(status, 0);
        waiting.into_iter().for_each(wake);
    }
}
