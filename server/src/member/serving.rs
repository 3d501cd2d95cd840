//! The one table of what a member serves in each state that restricts it. `gate/` enforces it.

use std::sync::atomic::Ordering;

use keystead_proto::internal::Role;
use keystead_raft::{Condition, Withdrawal};
use keystead_state::Refusal;

use super::local_member::LocalMember;
use crate::error::GrpcStatus;
use crate::net::Reception;

/// Why a starting or leaderless member is not ready.
pub(crate) const NOT_CURRENT: &str =
    "the member has no leader, or has not caught up with it; a majority of the members must run";

/// A state in which a member does not serve everything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Standby,
    /// A standby that loads a snapshot, and may have a whole earlier state meanwhile.
    Loading {
        is_whole: bool,
    },
    /// A standby whose source has abandoned its history. Only an operator may read that.
    Held,
    Demoted,
    /// It redirects to a healthier majority the clients that this cannot harm.
    Withdrawn(Condition),
    /// It has withdrawn, and sends all clients away.
    Evicting(Condition),
    /// It knows that it does not follow the log, so any caller may have been revoked.
    Stale(Condition),
    /// It has not confirmed its users and roles with a quorum since its start.
    Starting,
    /// It has had no leader for some time. It cannot know whether the others have one.
    Leaderless,
    /// A standby that has not been level with its source for some time. It cannot know whether it
    /// is the last site.
    Detached,
    /// A primary from which another cluster has taken over. Its writes would be lost, and its locks
    /// would have a second holder, unless an operator chooses it over the other.
    Superseded,
}

/// What a call needs. These are the columns of the table, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Needs {
    /// It shows no data and changes nothing. Operators need it to diagnose any state.
    Nothing,
    /// It inspects or repairs this member.
    Member,
    /// It shows or disconnects this member's clients, or shows the names of keys.
    Clients,
    /// It concerns no data, but waits for the log, as a login does.
    Log,
    /// It concerns the members, the cluster's role or the store as a whole.
    Cluster,
    /// It reads one state, which may be behind.
    WholeState,
    /// It reads data or history that may be behind.
    Data,
    /// It waits for events.
    Events,
    /// It renews leases, which only the primary's leader keeps.
    Leases,
    /// It writes, or must see all writes.
    Primary,
}

/// Whether a call is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Yes,
    No,
    /// While the member has applied all committed entries. Otherwise like `Later`.
    Current,
    /// Not through the gateway, whose clients stay for as long as any of their calls succeeds.
    Grpc,
    /// Once the state has ended. The gate decides whether the client waits or goes elsewhere.
    Later,
}

impl State {
    #[rustfmt::skip]
    pub(crate) fn serves(self, needs: Needs) -> Verdict {
        use Condition::{Damaged, Full, Suspect};
        use State::{Demoted, Detached, Evicting, Held, Leaderless, Loading, Stale, Standby, Starting, Superseded, Withdrawn};
        use Verdict::{Current, Grpc, Later, No, Yes};
        let row = match self {
            //                         Nothing Member Clients Log    Cluster Whole  Data   Events Leases Primary
            Standby =>                    [Yes, Yes,   Yes,   Yes,     Yes,   Yes,   Yes,   Yes,   No,    No],
            Loading { is_whole: true } => [Yes, Yes,   Yes,   Yes,     Yes,   Yes,   No,    No,    No,    No],
            Held =>                       [Yes, Yes,   Yes,   Yes,     Yes,   Yes,   No,    No,    No,    No],
            Loading { .. } | Demoted =>   [Yes, Yes,   Yes,   Yes,     Yes,   No,    No,    No,    No,    No],
            Withdrawn(_) =>               [Yes, Yes,   Yes,   Current, Yes,   Yes,   Yes,   Later, Yes,   Later],
            Evicting(Full | Damaged) =>   [Yes, Yes,   Yes,   Current, No,    No,    No,    No,    Grpc,  No],
            Evicting(Suspect) =>          [Yes, Yes,   Yes,   Current, Yes,   No,    No,    No,    Grpc,  No],
            Evicting(_) =>                [Yes, Yes,   Yes,   Current, Yes,   Grpc,  Grpc,  No,    Grpc,  No],
            Stale(Damaged) =>             [Yes, Yes,   No,    No,      No,    No,    No,    No,    No,    No],
            // A lag may end in seconds, but a lease that has expired does not return.
            Stale(_) =>                   [Yes, Yes,   No,    Later,   No,    Later, Later, Later, Yes,   Later],
            Starting =>                   [Yes, Later, Later, Later,   Later, Later, Later, Later, Later, Later],
            Leaderless =>                 [Yes, Yes,   Yes,   Later,   Yes,   Yes,   Yes,   Later, Later, Later],
            Detached =>                   [Yes, Yes,   Yes,   Yes,     Yes,   Yes,   Yes,   Later, No,    No],
            Superseded =>                 [Yes, Yes,   Yes,   Yes,     Yes,   Yes,   Yes,   Later, No,    No],
        };
        row[needs as usize]
    }

    /// The error for a call that this state refuses, if it is about the cluster's role.
    pub(crate) fn role_refusal(self) -> Option<Refusal> {
        match self {
            Self::Standby => Some(Refusal::NotPrimary(Role::Standby)),
            Self::Loading { .. } => Some(Refusal::NotPrimary(Role::Loading)),
            Self::Held => Some(Refusal::Held),
            Self::Demoted => Some(Refusal::NotPrimary(Role::Demoted)),
            Self::Superseded => Some(Refusal::Superseded),
            Self::Withdrawn(_)
            | Self::Evicting(_)
            | Self::Stale(_)
            | Self::Starting
            | Self::Leaderless
            | Self::Detached => None,
        }
    }

    /// The error for a watch that requires a leader, if another site may have newer events.
    pub(crate) fn site_refusal(self) -> Option<GrpcStatus> {
        match self {
            Self::Detached => Some(Refusal::Detached.into()),
            Self::Superseded => Some(GrpcStatus::no_leader(Refusal::Superseded)),
            _ => None,
        }
    }

    /// A state that all members may share holds new connections instead of closing them: a client's
    /// backoff would outlast its leases when the state ends.
    pub(crate) fn reception(self, prefers_failover: bool) -> Reception {
        match self {
            Self::Withdrawn(_) => Reception::Redirect,
            Self::Evicting(_) => Reception::Evict,
            Self::Held | Self::Demoted | Self::Superseded => Reception::Close,
            Self::Starting => Reception::Hold,
            // The member also withdraws if its clients have a better place.
            Self::Stale(_) => Reception::Open,
            _ if prefers_failover => Reception::Hold,
            Self::Leaderless => Reception::Redirect,
            Self::Standby | Self::Loading { .. } | Self::Detached => Reception::Open,
        }
    }
}

impl LocalMember {
    /// The states that apply, in the order in which they refuse. Reads only atomics if none does.
    pub(crate) fn states(&self) -> [Option<State>; 6] {
        let role_state = self.role_state();
        let is_detached =
            role_state == Some(State::Standby) && self.misses_source.load(Ordering::Relaxed);
        [
            role_state,
            self.consensus
                .withdrawn()
                .map(|it| self.withdrawn_state(it)),
            self.consensus.stale().map(State::Stale),
            (!self.is_auth_confirmed()).then_some(State::Starting),
            self.is_leaderless().then_some(State::Leaderless),
            is_detached.then_some(State::Detached),
        ]
    }

    /// What the cluster has stored counts at once, and what the replicator has found after the next
    /// check.
    fn is_superseded(&self) -> bool {
        (self.reader.has_forced_successor() || self.has_successor.load(Ordering::Relaxed))
            && self.role_status().is_superseded
    }

    fn withdrawn_state(&self, condition: Condition) -> State {
        let evicts = match self.consensus.withdrawal() {
            Some(Withdrawal::Complete) => true,
            Some(Withdrawal::Lagging) => self.config.prefer_failover,
            Some(Withdrawal::Begun) => self.config.prefer_failover && condition != Condition::Slow,
            None => false,
        };
        match evicts {
            true => State::Evicting(condition),
            false => State::Withdrawn(condition),
        }
    }

    pub(super) fn role_state(&self) -> Option<State> {
        match self.role() {
            Role::Primary => self.is_superseded().then_some(State::Superseded),
            Role::Standby | Role::Loading
                if self.reader.lineage().is_held() && !failpoint!(ServeWhileHeld) =>
            {
                Some(State::Held)
            }
            Role::Standby => Some(State::Standby),
            Role::Loading => Some(State::Loading {
                is_whole: self.reader.whole_revision().is_some(),
            }),
            Role::Demoted => Some(State::Demoted),
        }
    }

    /// Returns once the member is not [stale](State::Stale).
    pub(crate) async fn trusts_users(&self) {
        self.until_health(|| self.consensus.stale().is_none()).await;
    }

    /// Returns once `test` passes, which must depend only on the member's health.
    pub(crate) async fn until_health(&self, test: impl Fn() -> bool) {
        let mut health = self.consensus.health();
        // Not `wait_for`: it holds a lock that the test needs too.
        while !test() && health.changed().await.is_ok() {}
    }

    pub(crate) fn is_leaderless(&self) -> bool {
        self.misses_leader.load(Ordering::Relaxed) && self.consensus.status().leader == 0
    }
}
