//! Sends clients away from a member that cannot serve them, by the table in `member/serving.rs`.
//!
//! Each kind of client needs another signal:
//!
//! | client | leaves after | file |
//! |---|---|---|
//! | any gRPC client behind a proxy | GOAWAY | `connections.rs` |
//! | grpc-java and C-core, with several endpoints | a failed handshake | `net/reception.rs` |
//! | Go's and Keystead's, whose tools must still connect | an error that it repeats elsewhere | here |
//! | etcd's gRPC proxy | a refused HTTP/2 stream | `refusals.rs` |
//! | the JSON gateway's | HTTP 503 | here |
//!
//! While a fault may be brief or shared, only the clients that lose nothing by it get their signal.
//! The calls of the others wait, as on etcd.

pub(crate) mod connections;
mod go_turns;
pub(crate) mod keepalive_reports;
pub(crate) mod keepalives;
pub(crate) mod refusals;
mod repeats;
#[cfg(test)]
mod tests;

use std::future::poll_fn;
use std::time::Duration;

use keystead_state::Refusal;
use tokio::time::{Instant, timeout, timeout_at};

use crate::config::Config;
use crate::error::{Code, GrpcStatus};
use crate::member::local_member::LocalMember;
use crate::member::serving::{Needs, State, Verdict};
use crate::net::grpc::Metadata;
use crate::net::{Call, Library, Reception};

/// After exactly this error, Go's clientv3 repeats even a write, and even with a single endpoint.
const GO_REPEATS: &str = "there is no connection available";
/// clientv3 makes 100 attempts. With this pause, one that has no other member waits for about as
/// long as a request waits for a leader.
const GO_PAUSE: Duration = Duration::from_millis(50);
/// A call of clientv3 that would wait on etcd gets its refusal after this part of its remaining
/// time. It then succeeds at a healthy member, or else its 100 attempts last until its deadline.
const GO_WAIT_PART: u32 = 16;
/// The same wait for a stream or its login, which clientv3 repeats for ever.
const GO_STREAM_PAUSE: Duration = Duration::from_millis(400);
/// How long a gateway's call waits for a starting member: an election, but less than Patroni does.
const GATEWAY_WAIT: Duration = Duration::from_secs(2);

/// The error for a call that is not served here, and the time before it is sent.
pub(crate) struct Refused {
    pub(crate) status: GrpcStatus,
    pause: Duration,
}

impl<T: Into<GrpcStatus>> From<T> for Refused {
    fn from(status: T) -> Self {
        Self {
            status: status.into(),
            pause: Duration::ZERO,
        }
    }
}

impl Refused {
    /// Returns the error after the pause, or as soon as the member would serve another attempt.
    pub(crate) async fn after_pause(self, member: &LocalMember) -> GrpcStatus {
        let mut reception = member.reception.subscribe();
        let recovered = async {
            while reception.changed().await.is_ok() && *reception.borrow() != Reception::Open {}
        };
        timeout(self.pause, recovered).await.ok();
        self.status
    }
}

/// Decides about a call. If it passes, it may still have to [wait](must_wait).
pub(crate) fn check(
    member: &LocalMember,
    needs: Needs,
    metadata: &Metadata,
) -> Result<(), Refused> {
    let (consensus, config) = (&member.consensus, &member.config);
    for state in member.states().into_iter().flatten() {
        let passes = match state.serves(needs) {
            Verdict::Yes => true,
            Verdict::No => false,
            Verdict::Grpc => !metadata.through_gateway,
            Verdict::Current if consensus.applied() >= consensus.leader_committed() => true,
            Verdict::Current | Verdict::Later => {
                // Without a leader there may be no better member, and a proxy no ready one.
                if matches!(state, State::Withdrawn(_)) {
                    metadata.note_stranded();
                }
                waits(config, state, needs, metadata)
            }
        };
        if !passes {
            return Err(refusal(config, state, needs, metadata));
        }
    }
    Ok(())
}

/// Whether a call that cannot be served yet waits here, instead of being refused.
fn waits(config: &Config, state: State, needs: Needs, metadata: &Metadata) -> bool {
    let (library, is_watch) = (metadata.library, needs == Needs::Events);
    match state {
        State::Starting => !library.is_go(),
        _ if metadata.require_leader => false,
        // After a refused watch, Patroni would reload its stale keys without a pause.
        State::Leaderless if config.prefer_failover => {
            !library.is_go() && (is_watch || !metadata.through_gateway)
        }
        State::Leaderless => is_watch || library != Library::Clientv3,
        State::Detached | State::Superseded => true,
        State::Withdrawn(_) | State::Stale(_) => {
            !matches!(library, Library::Clientv3 | Library::Keystead)
        }
        _ => false,
    }
}

/// Keystead's clients repeat a write if the message contains etcd's error for a learner, or for a
/// missing leader.
fn refusal(config: &Config, state: State, needs: Needs, metadata: &Metadata) -> Refused {
    let unavailable = |text: String| GrpcStatus::new(Code::Unavailable, text);
    let is_stream = matches!(needs, Needs::Events | Needs::Leases);
    if let Some(status) = state.site_refusal().filter(|_| needs == Needs::Events) {
        return status.into();
    }
    if let Some(refusal) = state.role_refusal() {
        let sends_away = state.reception(config.prefer_failover) != Reception::Open;
        return match is_stream || metadata.through_gateway && sends_away {
            true => GrpcStatus::reopen(refusal).into(),
            false => refusal.into(),
        };
    }

    let is_go = metadata.library.is_go();
    // A login has no deadline if it precedes a stream, but a lease may depend on it.
    let is_urgent = is_stream || needs == Needs::Log && metadata.timeout.is_none();
    let pause = match state {
        State::Withdrawn(condition) | State::Evicting(condition) | State::Stale(condition)
            if !is_go =>
        {
            let learner = GrpcStatus::from(Refusal::LearnerUnsupported).message;
            return unavailable(format!("{} ({learner})", condition.withdrawal())).into();
        }
        State::Leaderless if !is_go || metadata.require_leader => return Refusal::NoLeader.into(),
        State::Evicting(_) => Duration::ZERO,
        State::Starting => GO_PAUSE,
        _ if config.prefer_failover || state.serves(needs) == Verdict::No => GO_PAUSE,
        _ if is_urgent => GO_STREAM_PAUSE,
        _ => go_wait(config, metadata),
    };
    Refused {
        status: unavailable(GO_REPEATS.to_owned()),
        pause,
    }
}

fn go_wait(config: &Config, metadata: &Metadata) -> Duration {
    let part = metadata.timeout.unwrap_or(Duration::MAX) / GO_WAIT_PART;
    part.clamp(GO_PAUSE, config.request_timeout())
}

/// Whether a call that has passed [`check`] must wait [`until_trusted`]. Calls that wait for a
/// leader do so in consensus, and a watch stream holds its own requests.
pub(crate) fn must_wait(member: &LocalMember, needs: Needs) -> bool {
    let holds = |state: State| state.serves(needs) == Verdict::Later;
    !member.is_auth_confirmed() && holds(State::Starting)
        || needs != Needs::Events
            && member
                .consensus
                .stale()
                .map(State::Stale)
                .is_some_and(holds)
}

/// Holds a call until the member can trust its users and roles. It must then be checked again.
pub(crate) async fn until_trusted(member: &LocalMember, call: &mut Call) -> Result<(), GrpcStatus> {
    let (arrived, mut limit) = (Instant::now(), member.call_timeout(&call.metadata));
    if call.metadata.through_gateway && !member.is_auth_confirmed() {
        limit = limit.min(GATEWAY_WAIT);
    }
    let trusted = async {
        member.auth_confirmed(limit).await?;
        let current = timeout_at(arrived + limit, member.trusts_users());
        current.await.map_err(|_| Refusal::Timeout)
    };
    tokio::select! {
        trusted = trusted => trusted?,
        _ = poll_fn(|cx| call.poll_closed(cx)) => return Err(GrpcStatus::cancelled()),
    }

    member.refuse_revoked(&call.metadata)?;
    let timeout = &mut call.metadata.timeout;
    *timeout = timeout.map(|it| it.saturating_sub(arrived.elapsed()));
    Ok(())
}
