//! Keeps `fork` out of code that holds a process-wide lock or runs a one-time initialization, as
//! AWS-LC does in every handshake. The child lacks the thread that would finish, and would wait for
//! it for ever.
//!
//! Such code runs in a *section*. The language bindings install the three fork handlers, with which
//! a fork waits for the running sections and holds back new ones. The gate has only counters,
//! because a child could not reset a lock.

use std::cell::Cell;
use std::future::poll_fn;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::pin::pin;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Sections and forks take about a millisecond, and rarely meet.
const POLL_INTERVAL: Duration = Duration::from_micros(100);
/// How long a section that is stuck, for example on a network file system, delays a fork.
const FORK_LIMIT: Duration = Duration::from_secs(5);
/// How long the lookup of a host delays a fork. One that takes longer waits for a name server, and
/// holds no lock then.
const LOOKUP_LIMIT: Duration = Duration::from_millis(250);

/// The threads in a section.
static SECTIONS: AtomicUsize = AtomicUsize::new(0);
/// The threads that look up a host.
static LOOKUPS: AtomicUsize = AtomicUsize::new(0);
/// The forks that have begun and not ended.
static FORKS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    /// It has no destructor, so an exit handler can still read it.
    static IN_SECTION: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work` as a section. It must not wait for a thread that has yet to enter one.
pub fn without_fork<T>(work: impl FnOnce() -> T) -> T {
    let _outermost = (!IN_SECTION.get()).then(Section::enter);
    work()
}

/// Runs each poll of `work` as a section.
pub async fn poll_without_fork<T>(work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    poll_fn(|context| without_fork(|| work.as_mut().poll(context))).await
}

/// Looks up a host and blocks. The C library's resolver takes process-wide locks too, but may be
/// too slow for a section.
pub fn look_up_host(name: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    without_fork(|| LOOKUPS.fetch_add(1, SeqCst));
    let found = (name, port).to_socket_addrs();
    LOOKUPS.fetch_sub(1, SeqCst);
    found.map(Vec::from_iter)
}

/// The handler before a fork.
pub extern "C" fn before_fork() {
    FORKS.fetch_add(1, SeqCst);

    // A signal handler may fork inside a section.
    wait_for(&SECTIONS, IN_SECTION.get().into(), FORK_LIMIT);
    wait_for(&LOOKUPS, 0, LOOKUP_LIMIT);
}

fn wait_for(threads: &AtomicUsize, at_most: usize, limit: Duration) {
    let began = Instant::now();
    while threads.load(SeqCst) > at_most && began.elapsed() < limit {
        sleep(POLL_INTERVAL);
    }
}

/// The handler after a fork, in the parent.
pub extern "C" fn in_parent() {
    // Some C libraries call it without `before_fork` if both were installed during the fork.
    let _ = FORKS.fetch_update(SeqCst, SeqCst, |forks| forks.checked_sub(1));
}

/// The handler after a fork, in the child.
pub extern "C" fn in_child() {
    FORKS.store(0, SeqCst);
    LOOKUPS.store(0, SeqCst);
    SECTIONS.store(IN_SECTION.get().into(), SeqCst);
}

struct Section;

impl Section {
    fn enter() -> Section {
        // Each side counts itself before it looks for the other, so at least one of them waits.
        SECTIONS.fetch_add(1, SeqCst);
        while FORKS.load(SeqCst) > 0 {
            SECTIONS.fetch_sub(1, SeqCst);
            sleep(POLL_INTERVAL);
            SECTIONS.fetch_add(1, SeqCst);
        }

        IN_SECTION.set(true);
        Section
    }
}

impl Drop for Section {
    fn drop(&mut self) {
        IN_SECTION.set(false);
        SECTIONS.fetch_sub(1, SeqCst);
    }
}
