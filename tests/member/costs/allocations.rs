//! Counts the heap allocations of a member that runs in this process. LMDB's own allocations are
//! not counted.

#![allow(unsafe_code, reason = "a global allocator")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use keystead_server::config::ListenAddress;
use keystead_server::{Config, RunningMember};
use tempfile::TempDir;
use tokio::sync::watch;

use crate::meter::{Count, Meter};

/// An embedded member. All threads of the process count as its own, unless they call
/// [`ignore_this_thread`].
pub struct Allocations {
    member: Option<RunningMember>,
    _directory: TempDir,
}

impl Allocations {
    /// Starts a member with the same settings as in `system_calls.rs`. The calling thread is its
    /// client.
    pub fn start() -> Self {
        ignore_this_thread();
        let directory = tempfile::tempdir().expect("a temporary directory");
        let any_port = ListenAddress::Tcp(([127, 0, 0, 1], 0).into());
        let mut config = Config {
            data_dir: directory.path().join("data"),
            listen_client: vec![any_port.clone().into()],
            listen_peer: vec![any_port.into()],
            shards: 2,
            ..Config::default()
        };
        config.consensus.heartbeat = Duration::from_secs(5);
        config.consensus.election_timeout = Duration::from_secs(50);
        // A member must not start or stop on the thread of another runtime.
        let starting = thread::spawn(|| RunningMember::start(config, watch::channel(false).1));
        let started = starting.join().expect("the start does not panic");
        Self {
            member: Some(started.expect("the member starts")),
            _directory: directory,
        }
    }
}

impl Meter for Allocations {
    const FIGURES: [&str; 2] = ["allocations", "bytes"];
    const IDLE_PER_SEC: [f64; 2] = [200.0, 100_000.0];

    fn address(&self) -> SocketAddr {
        match self.member.as_ref().map(RunningMember::client_addresses) {
            Some([ListenAddress::Tcp(address)]) => *address,
            _ => unreachable!("the member listens on one port"),
        }
    }

    fn take(&mut self) -> [Count; 2] {
        [&ALLOCATIONS, &BYTES].map(|counter| Count {
            total: counter.swap(0, Relaxed),
            ..Count::default()
        })
    }
}

impl Drop for Allocations {
    fn drop(&mut self) {
        let member = self.member.take();
        let stopping = thread::spawn(|| member.map(RunningMember::shutdown));
        stopping.join().expect("the stop does not panic");
    }
}

/// Excludes the calling thread's allocations from the counts.
pub fn ignore_this_thread() {
    IS_IGNORED.set(true);
}

static ALLOCATIONS: AtomicU64 = AtomicU64::new(0);
static BYTES: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static IS_IGNORED: Cell<bool> = const { Cell::new(false) };
}

/// The default `realloc` calls `alloc`, so a buffer that grows counts as a copy.
struct CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

// SAFETY: `System` does all the work. Counting neither allocates nor panics, because `IS_IGNORED`
// has no destructor.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if !IS_IGNORED.get() {
            ALLOCATIONS.fetch_add(1, Relaxed);
            BYTES.fetch_add(layout.size() as u64, Relaxed);
        }
        // SAFETY: the caller keeps the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        // SAFETY: `System` allocated it with this layout.
        unsafe { System.dealloc(pointer, layout) }
    }
}
