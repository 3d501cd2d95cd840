//! Sends clients away from a member that cannot serve them, by the table in `member/serving.rs`.
//!
//! Each kind of client needs another signal:
//!
//! | client | leaves after | file |
//! |---|---|---|
//! | any gRPC client behind a proxy | GOAWAY | `connections.rs` |
//! | grpc-java and C-core, with several endpoints | a failed handshake | `net/reception.rs` |
//! | Go's and Keystead's, whose tools must still connect | an error that it repeats elsewhere | here |
//! | the JSON gateway's | HTTP 503 | here |

pub(crate) mod connections;
mod go_turns;
pub(crate) mod keepalive_reports;
pub(crate) mod refusals;

use std::future::poll_fn;
use std::time::Duration;

use keystead_state::Refusal;
use tokio::time::Instant;

use crate::error::{Code, GrpcStatus};
use crate::member::local_member::LocalMember;
use crate::member::serving::{Needs, State, Verdict};
use crate::net::grpc::Metadata;
use crate::net::{Call, Reception};

/// After exactly this error, Go's clientv3 repeats even a write, and even with a single endpoint.
const GO_REPEATS: &str = "there is no connection available";
/// clientv3 makes 100 attempts. With this pause, one that has no other member waits for about as
/// long as a request waits for a leader.
const GO_PAUSE: Duration = Duration::from_millis(50);
/// How long a gateway's call waits for a starting member: an election, but less than Patroni does.
const GATEWAY_WAIT: Duration = Duration::from_secs(2);

/// The error for a call that is not served here, and the time before it is sent.
pub(crate) struct Refused {
    pub(crate) status: GrpcStatus,
    pause: Option<Duration>,
}

impl<T: Into<GrpcStatus>> From<T> for Refused {
    fn from(status: T) -> Self {
        Self {
            status: status.into(),
            pause: None,
        }
    }
}

/// Decides about a call. If it passes, it may still have to [wait](must_wait).
pub(crate) fn check(
    member: &LocalMember,
    needs: Needs,
    metadata: &Metadata,
) -> Result<(), Refused> {
    for state in member.states().into_iter().flatten() {
        let passes = match state.serves(needs) {
            Verdict::Yes => true,
            Verdict::No => false,
            Verdict::Current => member.consensus.applied() >= member.consensus.leader_committed(),
            Verdict::Grpc => !metadata.through_gateway,
            // After a refused watch, Patroni would reload its stale keys without a pause.
            Verdict::Later if metadata.through_gateway => {
                state == State::Starting || needs == Needs::Events
            }
            Verdict::Later => !metadata.library.is_go(),
        };
        if !passes {
            return Err(refusal(member, state, needs, metadata));
        }
    }
    Ok(())
}

/// Keystead's clients repeat a write if the message contains etcd's error for a learner, or for a
/// missing leader.
fn refusal(member: &LocalMember, state: State, needs: Needs, metadata: &Metadata) -> Refused {
    let unavailable = |text: String| GrpcStatus::new(Code::Unavailable, text);
    if let Some(refusal) = state.role().map(Refusal::NotPrimary) {
        let sends_away = state.reception(member.config.prefer_failover) != Reception::Open;
        let is_stream = matches!(needs, Needs::Events | Needs::Leases);
        return match is_stream || metadata.through_gateway && sends_away {
            true => GrpcStatus::reopen(refusal).into(),
            false => refusal.into(),
        };
    }

    let is_go = metadata.library.is_go() && !metadata.through_gateway;
    match state {
        State::Withdrawn(_) if is_go => unavailable(GO_REPEATS.to_owned()).into(),
        State::Withdrawn(condition) | State::Stale(condition) if !is_go => {
            let learner = GrpcStatus::from(Refusal::LearnerUnsupported).message;
            unavailable(format!("{} ({learner})", condition.withdrawal())).into()
        }
        State::Leaderless if !is_go || metadata.require_leader => Refusal::NoLeader.into(),
        _ => Refused {
            status: unavailable(GO_REPEATS.to_owned()),
            pause: Some(GO_PAUSE),
        },
    }
}

/// Whether a call that has passed [`check`] must wait [`until_started`]. Calls that wait for a
/// leader do so in consensus.
pub(crate) fn must_wait(member: &LocalMember, needs: Needs) -> bool {
    !member.is_auth_confirmed() && State::Starting.serves(needs) == Verdict::Later
}

/// Holds a call until the member has confirmed its users and roles. It must then be checked again.
pub(crate) async fn until_started(member: &LocalMember, call: &mut Call) -> Result<(), GrpcStatus> {
    let (arrived, mut limit) = (Instant::now(), member.call_timeout(&call.metadata));
    if call.metadata.through_gateway {
        limit = limit.min(GATEWAY_WAIT);
    }
    tokio::select! {
        confirmed = member.auth_confirmed(limit) => confirmed?,
        _ = poll_fn(|cx| call.poll_closed(cx)) => return Err(GrpcStatus::cancelled()),
    }

    member.refuse_revoked(&call.metadata)?;
    let timeout = &mut call.metadata.timeout;
    *timeout = timeout.map(|it| it.saturating_sub(arrived.elapsed()));
    Ok(())
}
