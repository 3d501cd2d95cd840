//! Telemetry: plain structs that are passed to a user's object, for metrics and traces. A client
//! without such an object neither allocates memory nor reads a clock for telemetry.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::types::error::{Kind, Outcome};
use crate::types::session_state::SessionState;

/// Receives telemetry events. The methods are called synchronously on the task that caused the
/// event, so they must not block, panic or call the client. That task may be on the thread that
/// renews all leases. The default implementations do nothing.
///
/// ```
/// # use std::sync::atomic::{AtomicU64, Ordering};
/// # use keystead_client::{Call, ConnectOptions, Telemetry, TelemetrySink};
/// #[derive(Default)]
/// struct Slow(AtomicU64);
///
/// impl Telemetry for Slow {
///     fn call(&self, call: &Call<'_>) {
///         if call.duration.as_millis() > 100 {
///             self.0.fetch_add(1, Ordering::Relaxed);
///         }
///     }
/// }
///
/// let options = ConnectOptions {
///     telemetry: Some(TelemetrySink::new(Slow::default())),
///     ..ConnectOptions::new(["http://127.0.0.1:2379"])
/// };
/// ```
pub trait Telemetry: Send + Sync + 'static {
    /// A unary call has ended.
    fn call(&self, _: &Call<'_>) {}
    /// An attempt at a unary call has ended. An attempt that was interrupted by the call's deadline
    /// is not reported.
    fn attempt(&self, _: &Attempt<'_>) {}
    /// A connection was established, has ended or could not be established, or its endpoint was
    /// ejected.
    fn connection(&self, _: &ConnectionChange<'_>) {}
    /// The shared watch stream was interrupted or is connected again.
    fn watch(&self, _: &WatchChange<'_>) {}
    /// The state of a session has changed.
    fn session(&self, _: &SessionChange) {}
}

/// A unary call that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Call<'a> {
    /// The gRPC path, such as `/etcdserverpb.KV/Put`.
    pub rpc: &'a str,
    /// The endpoint of the last attempt; empty when none was reached.
    pub endpoint: &'a str,
    /// The number of attempts.
    pub attempts: u32,
    /// The total time, including waits between attempts.
    pub duration: Duration,
    /// Why the call failed; `None` when it succeeded.
    pub failure: Option<Failed>,
}

/// An attempt that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Attempt<'a> {
    /// The gRPC path.
    pub rpc: &'a str,
    /// The endpoint.
    pub endpoint: &'a str,
    /// The number of the attempt within its call, from 1.
    pub number: u32,
    /// The time from sending the request to the end of the attempt.
    pub duration: Duration,
    /// Why the attempt failed; `None` when it succeeded.
    pub failure: Option<Failed>,
}

/// How a call or an attempt failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Failed {
    /// The kind of the error.
    pub kind: Kind,
    /// Whether the call was applied.
    pub outcome: Outcome,
}

/// A change of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct ConnectionChange<'a> {
    /// The endpoint.
    pub endpoint: &'a str,
    /// The kind of change.
    pub event: ConnectionEvent,
    /// A reason for humans to read; may be empty.
    pub reason: &'a str,
}

/// The kind of a connection's change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ConnectionEvent {
    /// The connection was established.
    Up,
    /// The connection has ended.
    Down,
    /// The connection could not be established.
    DialFailed,
    /// The endpoint failed a call and is not used for a while.
    Ejected,
}

/// A change of the shared watch stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct WatchChange<'a> {
    /// The kind of change.
    pub event: WatchEvent,
    /// The number of affected watches.
    pub watches: usize,
    /// Why the stream was interrupted, for humans to read; empty for `Resumed`.
    pub reason: &'a str,
}

/// The kind of a watch stream's change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum WatchEvent {
    /// The stream ended and is being opened again.
    Disconnected,
    /// A member has created the first watch on a new stream. Each watcher reports for itself
    /// whether it missed any history.
    Resumed,
}

/// A session whose state has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct SessionChange {
    /// The lease of the session.
    pub lease: i64,
    /// The new state. The initial state `Active` is reported too.
    pub state: SessionState,
}

/// A [`Telemetry`] implementation for [`ConnectOptions`](crate::ConnectOptions). Clones share the
/// same object.
#[derive(Clone)]
pub struct TelemetrySink(Arc<dyn Telemetry>);

impl TelemetrySink {
    /// Wraps `telemetry`.
    pub fn new(telemetry: impl Telemetry) -> TelemetrySink {
        TelemetrySink(Arc::new(telemetry))
    }

    pub(crate) fn get(&self) -> &dyn Telemetry {
        &*self.0
    }
}

impl fmt::Debug for TelemetrySink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TelemetrySink")
    }
}

/// Two sinks are equal if they share the same object.
impl PartialEq for TelemetrySink {
    fn eq(&self, other: &TelemetrySink) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for TelemetrySink {}

/// The telemetry of a client; `None` when it has none.
pub(crate) type Sink = Option<TelemetrySink>;

/// Reports a change of a connection, if the client has telemetry.
pub(crate) fn connection(sink: &Sink, endpoint: &str, event: ConnectionEvent, reason: &str) {
    if let Some(sink) = sink {
        sink.get().connection(&ConnectionChange {
            endpoint,
            event,
            reason,
        });
    }
}
