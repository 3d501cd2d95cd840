//! Counts what happens on a connection, so that its driver knows when to ping and when to yield.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use crate::mutex::Mutex;

/// Counters that the calls on a connection share with its driver.
#[derive(Default)]
pub(crate) struct Activity {
    /// The number of reads from the socket that returned data.
    reads: AtomicU64,
    /// The number of those reads that were the first after a write.
    round_trips: AtomicU64,
    /// Nothing was read since the last write.
    wrote_last: AtomicBool,
    partial_frame: Mutex<Option<Instant>>,
    /// The bytes that the socket has accepted.
    sent_bytes: AtomicU64,
    /// When a slow upload last advanced.
    uploaded: Mutex<Option<Instant>>,
    /// Running calls and streams.
    active: AtomicU32,
    /// Running calls with a single response.
    calls: AtomicU32,
    /// Set at the end: whether a call or stream was running.
    ended: OnceLock<bool>,
    carries_renewals: AtomicBool,
    /// The client has no connection that works better.
    pub is_last_resort: AtomicBool,
    is_retired: AtomicBool,
    /// Notified when it ends or is retired.
    changed: Notify,
    driver: OnceLock<AbortHandle>,
}

impl Activity {
    /// Records that data was read from the socket.
    pub(super) fn record_read(&self, ends_inside_frame: bool) {
        self.reads.fetch_add(1, Ordering::Relaxed);
        if self.wrote_last.swap(false, Ordering::Relaxed) {
            self.round_trips.fetch_add(1, Ordering::Relaxed);
        }
        *self.partial_frame.lock() = ends_inside_frame.then(Instant::now);
    }

    /// Records that data was written to the socket.
    pub(super) fn record_write(&self) {
        self.wrote_last.store(true, Ordering::Relaxed);
    }

    /// A number that changes whenever data arrives after a write.
    pub(super) fn round_trips(&self) -> u64 {
        self.round_trips.load(Ordering::Relaxed)
    }

    /// Whether the server may owe a response.
    pub(super) fn awaits_response(&self) -> bool {
        self.wrote_last.load(Ordering::Relaxed) || self.calls.load(Ordering::Relaxed) > 0
    }

    pub(super) fn record_renewals(&self) {
        self.carries_renewals.store(true, Ordering::Relaxed);
    }

    /// Whether only the end of the connection would make its users fail over. A late renewal moves
    /// the streams by itself, but not a unary call.
    pub(super) fn depends_on_pings(&self) -> bool {
        !self.carries_renewals.load(Ordering::Relaxed) || self.calls.load(Ordering::Relaxed) > 0
    }

    pub(super) fn record_sent(&self, bytes: usize) {
        self.sent_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(super) fn sent_bytes(&self) -> u64 {
        self.sent_bytes.load(Ordering::Relaxed)
    }

    pub(super) fn record_upload(&self) {
        *self.uploaded.lock() = Some(Instant::now());
    }

    /// When a transfer that holds up all calls last advanced: an incomplete frame, or an upload.
    pub(super) fn last_transfer(&self) -> Option<Instant> {
        let uploaded = *self.uploaded.lock();
        uploaded.max(*self.partial_frame.lock())
    }

    /// A number that changes whenever data arrives.
    pub(super) fn reads(&self) -> u64 {
        self.reads.load(Ordering::Relaxed)
    }

    /// Whether a call or stream is running.
    pub(super) fn is_in_use(&self) -> bool {
        self.active.load(Ordering::Relaxed) > 0
    }

    pub(super) fn end(&self) {
        let _ = self.ended.set(self.is_in_use());
        self.changed.notify_waiters();
    }

    pub(super) fn set_driver(&self, task: AbortHandle) {
        let _ = self.driver.set(task);
    }

    pub(super) fn abort_driver(&self) {
        self.end();
        if let Some(task) = self.driver.get() {
            task.abort();
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.ended.get().is_some()
    }

    pub(super) fn has_ended_in_use(&self) -> bool {
        self.ended.get() == Some(&true)
    }

    pub(super) fn retire(&self) {
        self.is_retired.store(true, Ordering::Release);
        self.changed.notify_waiters();
    }

    pub(super) fn is_retired(&self) -> bool {
        self.is_retired.load(Ordering::Acquire)
    }

    pub(super) async fn until(&self, has_happened: fn(&Activity) -> bool) {
        loop {
            let changed = self.changed.notified();
            if has_happened(self) {
                return;
            }
            changed.await;
        }
    }

    /// Counts a running call or stream until the returned guard is dropped.
    pub(super) fn wait(self: &Arc<Self>) -> Waiting {
        self.active.fetch_add(1, Ordering::Relaxed);
        Waiting(self.clone())
    }

    /// At most one unary call is running.
    pub(super) fn is_lone(&self) -> bool {
        self.calls.load(Ordering::Relaxed) <= 1
    }

    /// Counts a unary call until the returned guard is dropped.
    pub(super) fn call(&self) -> Calling<'_> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        Calling(self)
    }
}

/// Counts a running call or stream.
pub(super) struct Waiting(Arc<Activity>);

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.active.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Counts a running unary call.
pub(super) struct Calling<'a>(&'a Activity);

impl Drop for Calling<'_> {
    fn drop(&mut self) {
        self.0.calls.fetch_sub(1, Ordering::Relaxed);
    }
}
