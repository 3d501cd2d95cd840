//! The state of a connection, which its socket, its calls, its pings and the balancer share.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use crate::engine::channel::policy::Closure;
use crate::engine::channel::task::until;
use crate::types::mutex::Mutex;

/// Holding it does not keep the connection open.
#[derive(Default)]
pub(crate) struct Activity {
    /// No other lock is taken while this one is held.
    pub state: Mutex<ConnectionState>,
    /// Notified at each check while TCP does not acknowledge a request.
    pub unacknowledged: Notify,
    closure_changed: Notify,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct ConnectionState {
    /// `None` while it takes new calls.
    pub closure: Option<Closure>,

    /// The number of reads from the socket that returned data.
    pub reads: u64,
    /// The number of those reads that were the first after a write.
    pub round_trips: u64,
    /// Nothing was read since the last write.
    pub wrote_last: bool,
    /// The bytes that the socket has accepted.
    pub sent_bytes: u64,
    /// When an incomplete frame last grew.
    pub partial_frame: Option<Instant>,
    /// When a slow upload last advanced.
    pub uploaded: Option<Instant>,

    /// Open streams, including those of unary calls.
    pub streams: usize,
    pub unary_calls: usize,
    /// The streams that are set aside for streaming calls.
    pub reserved: usize,
    pub carries_renewals: bool,
    /// A call has succeeded.
    pub has_responded: bool,

    /// The old DNS answers that have led to its address, and are being looked up again.
    pub unconfirmed_names: usize,
    /// A fault has been reported since the balancer last gave it to a caller.
    pub is_ejected: bool,
    pub is_spare: bool,
    /// No other connection works, so closing this one early would only cost a handshake.
    pub is_last_resort: bool,
    /// Its member may be busy, so checks of its liveness begin this much later.
    pub grace: Duration,
}

impl ConnectionState {
    /// Whether the server may owe a response.
    pub(super) fn awaits_response(&self) -> bool {
        self.wrote_last || self.unary_calls > 0
    }
}

impl Activity {
    pub(super) fn end(&self) {
        let mut state = self.state.lock();
        state.closure = state.closure.or(match state.streams {
            0 => Some(Closure::Idle),
            _ => Some(Closure::Broken),
        });
        drop(state);
        self.closure_changed.notify_waiters();
    }

    /// Makes the streams move to another connection, as after a GOAWAY.
    pub(crate) fn retire(&self) {
        self.state.lock().closure = Some(Closure::Retired);
        self.closure_changed.notify_waiters();
    }

    /// Waits until the connection takes no more calls.
    pub(crate) async fn closed(&self) {
        until(&self.closure_changed, || self.state.lock().closure).await;
    }

    pub(crate) async fn retired(&self) {
        let is_retired = || self.state.lock().closure == Some(Closure::Retired);
        until(&self.closure_changed, || is_retired().then_some(())).await;
    }

    /// Increments a counter until the guard is dropped. Also returns the counter's new value.
    pub(crate) fn count(self: &Arc<Self>, counter: Counter) -> (Counted, usize) {
        let mut state = self.state.lock();
        *counter(&mut state) += 1;
        (Counted(self.clone(), counter), *counter(&mut state))
    }
}

type Counter = fn(&mut ConnectionState) -> &mut usize;

/// See [`Activity::count`].
pub(crate) struct Counted(Arc<Activity>, Counter);

impl Drop for Counted {
    fn drop(&mut self) {
        *self.1(&mut self.0.state.lock()) -= 1;
    }
}
