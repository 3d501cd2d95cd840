//! The interface between a standby member and the component that replicates from its source. The
//! member itself never calls its source.

use std::fmt;
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_proto::internal::Promotion;

/// A standby with this lag has lost its source. It exceeds an election and a restart there.
pub const DETACHED_AFTER: Duration = Duration::from_secs(30);

/// Replicates from a source, running alongside a member. Each call must enforce its own timeout,
/// because a promotion continues after its client disconnects. Its error is the cause, for the
/// operator.
pub trait Replicator: Send + Sync {
    /// How far this member is behind. Must not block.
    fn report(&self) -> Report;

    /// Compares this member with the source, and waits until it is close. Changes nothing. Returns
    /// warnings.
    fn prepare(&self, promotion: Promotion) -> BoxFuture<'_, Result<Vec<String>, String>>;

    /// Stops the source's writes, and returns when this member has all its changes and the source
    /// has committed itself.
    fn switch_over(&self, promotion: Promotion) -> BoxFuture<'_, Result<Switchover, String>>;

    /// Lets the source continue if it was stopped for this aborted promotion. Returns warnings.
    fn release(&self, promotion: Promotion) -> BoxFuture<'_, Result<Vec<String>, String>>;
}

/// The progress of a standby, for the RPC Status and the metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The source's endpoints.
    pub source: Vec<String>,
    /// The source's newest known revision; 0 if it has not responded yet.
    pub source_revision: i64,
    /// The highest Raft term that the source has reported since this member started; 0 if none.
    pub source_term: u64,
    /// The time since the standby last had all changes of the source, if that is known.
    pub lag: Option<Duration>,
    /// Why the standby does not advance.
    pub problem: Option<String>,
    /// Whether the source was a primary when it was last asked.
    pub source_is_primary: bool,
    /// The client URLs of another standby to which the source has switched over.
    pub other_successor: Option<String>,
    /// The old source of a promoted cluster, if it accepts writes too.
    pub other_primary: Option<OtherPrimary>,
}

/// Another primary with the same history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OtherPrimary {
    /// This cluster has taken over from it, or was never promoted and cannot tell which is newer.
    Older,
    /// An operator has promoted or resumed it since this cluster took over.
    Newer,
}

/// The source accepts no more writes, and the standby has all of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Switchover {
    /// Whether the source is an etcd that still runs, with the alarm that stopped its writes.
    pub source_alarmed: bool,
    /// Warnings about what the switchover could not guarantee.
    pub warnings: Vec<String>,
}

impl fmt::Debug for dyn Replicator {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_tuple("Replicator")
            .field(&self.report().source)
            .finish()
    }
}
