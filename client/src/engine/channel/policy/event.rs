//! What the policy is told, and what it asks for.

use std::net::SocketAddr;
use std::time::Duration;

use crate::engine::channel::endpoint::address::Address;

/// Identifies a dial, and then its connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Id(pub(super) u64);

impl Id {
    /// That of a connection that the policy does not know.
    pub(crate) const NONE: Id = Id(0);
}

/// Where a connection leads, according to the header of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Member {
    pub cluster: u64,
    pub id: u64,
}

/// Why the client needs connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Need {
    /// A lease with this TTL is kept alive.
    Session(Duration),
    /// A call or a new stream waits.
    Call,
    /// Renewals wait, or make do with a suspect connection.
    Renewal,
    /// A stream that still works must leave its connection.
    Move,
}

/// When a renewal is repeated.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Hedge {
    /// The time that its lease had left when it was sent.
    pub remaining: Duration,
    pub delay: Duration,
}

/// What counts against a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// A call or a stream has failed or broken off.
    Failed,
    /// A response is overdue.
    Silent,
    NoLeader,
    /// The whole cluster would refuse the call, and another cluster may serve it.
    WrongCluster,
}

/// What a response shows. Each shows more than the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Proof {
    Responds,
    /// A watch that requires a leader still responds for some seconds without one.
    /// Check: `a_cut_off_member_that_still_responds`.
    HadLeader,
    HasLeader,
    IsPrimary,
}

impl Fault {
    pub(super) fn explanation(self) -> &'static str {
        match self {
            Fault::Failed => "avoiding this endpoint, because a call or a stream has failed",
            Fault::Silent => "avoiding this endpoint, because a response is overdue",
            Fault::NoLeader => "avoiding this endpoint, because its member has no leader",
            Fault::WrongCluster => "avoiding this endpoint, because its cluster refuses calls",
        }
    }

    pub(super) fn is_disproved_by(self, proof: Proof) -> bool {
        match self {
            Fault::Failed | Fault::Silent => true,
            Fault::NoLeader => proof >= Proof::HadLeader,
            Fault::WrongCluster => proof == Proof::IsPrimary,
        }
    }
}

/// Why a connection takes no more calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Closure {
    /// It had no call or stream. Proxies close such connections routinely.
    Idle,
    Broken,
    /// It still serves its streams, as after a GOAWAY.
    Retired,
}

impl Closure {
    pub(super) fn explanation(self) -> &'static str {
        match self {
            Closure::Idle => "an idle connection was closed",
            Closure::Broken => "the connection has broken",
            Closure::Retired => "leaving the connection, as after a GOAWAY",
        }
    }
}

/// Why a dial has failed, ordered by how far it got.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Unreachable {
    NoRoute,
    ClosedPort,
    Handshake,
}

/// The result of [`Action::Probe`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Probe {
    Serves(Member),
    /// It is the active connection's member, and the cluster has no other.
    OnlyMember,
    /// Its cluster is no primary.
    WrongCluster,
    Failed,
}

/// An event about a dial or connection that the policy has given up is ignored.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    /// Time has passed.
    Tick,
    Began(Need),
    Ended(Need),
    /// A stream that cannot move was opened.
    Pinned,
    /// These are the endpoints now.
    Listed(Vec<Address>),
    /// The host of a dial has these addresses, at least one.
    Resolved(Id, Vec<SocketAddr>),
    /// The handshake begins.
    Accepted(Id),
    DialFailed(Id, Unreachable),
    Connected(Id),
    Ponged(Id),
    Probed(Id, Probe),
    Responded(Id, Proof, Option<Member>),
    /// The server's host has stopped acknowledging TCP packets. It is repeated while that lasts.
    Unacknowledged(Id),
    Failed(Id, Fault),
    /// The renewals on a stream were confirmed after this time.
    Renewed(Duration),
    /// A renewal was not confirmed in time. [`Event::Failed`] follows.
    RenewalLate(Hedge),
    Closed(Id, Closure),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Read the profile and the SRV records again.
    List,
    Dial(Id, Address),
    /// A dial has taken the dial timeout once more.
    ReportTimeout(Address, Unreachable),
    /// Find out whether anything responds on the connection.
    Ping(Id),
    /// Find out to which member the connection leads, with a call that gives this proof.
    Probe(Id, Proof),
    /// Cancel the dial, or close the connection once its calls and streams have ended.
    Close(Id),
    /// Log a decision about an address.
    Explain(Address, &'static str),
}
