//! What a member needs from the program that feeds it as a standby. The member itself never calls its source.

use std::fmt;
use std::time::Duration;

use futures::future::BoxFuture;

/// Follows a source beside a member.
pub trait Follower: Send + Sync {
    /// How far this member is behind. Must not block.
    fn report(&self) -> Report;

    /// Stops the source's writes, and returns when this member has applied all its changes. It must limit its own time,
    /// because a promotion goes on when its client has left. The error says what state the source is in.
    fn hand_over(&self) -> BoxFuture<'_, Result<HandedOver, String>>;
}

/// The progress of a standby, for the RPC Status and the metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The source's endpoints.
    pub source: Vec<String>,
    /// The source's newest known revision; 0 if it has not answered yet.
    pub source_revision: i64,
    /// The time since the standby last had all changes of the source, if that is known.
    pub lag: Option<Duration>,
    /// Why the standby does not advance.
    pub problem: Option<String>,
}

/// The source accepts no more writes, and the standby has all of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HandedOver {
    /// Whether the source is an etcd that still runs, with the alarm that stopped its writes.
    pub source_alarmed: bool,
}

impl fmt::Debug for dyn Follower {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_tuple("Follower")
            .field(&self.report().source)
            .finish()
    }
}
