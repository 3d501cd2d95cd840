//! Serves `/livez` and `/readyz` for Kubernetes probes. Each consists of checks, and each
//! check also has a path of its own, such as `/readyz/data_corruption`.

use http::StatusCode;
use http::request::Parts;
use keystead_proto::etcdserverpb::{AlarmType, RangeRequest};
use keystead_proto::internal::Role;
use keystead_raft::Condition;
use keystead_state::{Refusal, range};
use tokio::time::timeout;

use super::{HttpResponse, query, refuse_other_than_get, text};
use crate::error::GrpcStatus;
use crate::member::availability::{NO_COMMIT, Obstacle};
use crate::member::local_member::LocalMember;
use crate::member::serving::{NOT_CURRENT, Needs};

/// The checks of `/livez`: the member itself works.
const LIVE: &[Check] = &[Check::SerializableRead];
/// The checks of `/readyz`: the member can serve clients.
const READY: &[Check] = &[
    Check::Disk,
    Check::DataCorruption,
    Check::ServedRead,
    Check::LinearizableRead,
    Check::NonLearner,
    Check::Peers,
];

/// The checks that a path requests.
pub(super) struct Probe {
    name: &'static str,
    checks: &'static [Check],
    /// Whether the path requests all checks. Only then `exclude` has an effect.
    all: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Check {
    /// The member is in service and can sync a write. etcd lacks this check, so a list of all
    /// checks names it only if it fails.
    Disk,
    DataCorruption,
    SerializableRead,
    /// A serializable read that a client would get, too.
    ServedRead,
    /// It also checks that writes commit, because etcd's read fails if they do not.
    LinearizableRead,
    NonLearner,
    /// Since its start, the member has been connected with all members that run. Listed like
    /// `Disk`.
    Peers,
}

/// Returns the probe for a path.
pub(super) fn find(path: &str) -> Option<Probe> {
    let (probe, checks, rest) = match path.strip_prefix("/livez") {
        Some(rest) => ("livez", LIVE, rest),
        None => ("readyz", READY, path.strip_prefix("/readyz")?),
    };
    if rest.is_empty() {
        return Some(Probe {
            name: probe,
            checks,
            all: true,
        });
    }
    let name = rest.strip_prefix('/')?;
    let at = checks.iter().position(|check| check.name() == name)?;
    Some(Probe {
        name: probe,
        checks: &checks[at..=at],
        all: false,
    })
}

impl Probe {
    /// Runs the checks one after the other. The parameter `exclude` skips a check, and `verbose`
    /// lists the result of each.
    pub(super) async fn respond(&self, member: &LocalMember, head: &Parts) -> HttpResponse {
        if let Some(refusal) = refuse_other_than_get(&head.method) {
            return refusal;
        }
        let (mut report, mut failed) = (String::new(), false);
        for check in self.checks {
            let name = check.name();
            if self.all && query::contains(head, "exclude", name) {
                continue;
            }
            let result = check.run(member).await;
            let health = &member.metrics.health;
            health.count_check(self.name, name, result.is_ok());
            match result {
                Ok(()) if self.all && matches!(check, Check::Disk | Check::Peers) => {}
                Ok(()) => report += &format!("[+]{name} ok\n"),
                Err(reason) => {
                    failed = true;
                    report += &format!("[-]{name} failed: {reason}\n");
                    // The reads would wait for the same disk.
                    if *check == Check::Disk {
                        break;
                    }
                }
            }
        }
        if failed {
            // A load balancer asks a standby all the time.
            if member.role() == Role::Primary {
                tracing::error!(
                    path = head.uri.path(),
                    reason = report,
                    "Health check error"
                );
            }
            return text(StatusCode::SERVICE_UNAVAILABLE, report);
        }
        if query::values(head, "verbose").next().is_none() {
            report.clear();
        }
        report += "ok";
        text(StatusCode::OK, report)
    }
}

impl Check {
    fn name(self) -> &'static str {
        match self {
            Self::Disk => "disk",
            Self::DataCorruption => "data_corruption",
            Self::SerializableRead | Self::ServedRead => "serializable_read",
            Self::LinearizableRead => "linearizable_read",
            Self::NonLearner => "non_learner",
            Self::Peers => "peers",
        }
    }

    /// Fails with the first of the obstacles that this check reports.
    fn fail_for(self, obstacles: Vec<Obstacle>) -> Result<(), String> {
        let own = obstacles.into_iter().map(failure).find(|it| it.0 == self);
        own.map_or(Ok(()), |(_, reason)| Err(reason))
    }

    /// Runs the check. The error is etcd's text.
    async fn run(self, member: &LocalMember) -> Result<(), String> {
        let corrupt = AlarmType::Corrupt as i32;
        let text = |status: GrpcStatus| status.message.into_owned();
        match self {
            Self::Disk => self.fail_for(member.probed_obstacles().await),
            Self::DataCorruption => {
                let mut alarms = member.alarms().into_iter();
                match alarms.any(|alarm| alarm.alarm == corrupt) {
                    true => Err("alarm activated: CORRUPT".to_owned()),
                    false => Ok(()),
                }
            }
            Self::SerializableRead => read(member, true).await.map_err(text),
            Self::ServedRead => {
                member
                    .require_role(Needs::Data)
                    .map_err(|refusal| refusal.to_string())?;
                let confirmed = member.auth_confirmed(member.config.consensus.election_timeout);
                confirmed.await.map_err(|refusal| text(refusal.into()))?;
                read(member, true).await.map_err(text)
            }
            Self::LinearizableRead => {
                self.fail_for(member.obstacles())?;
                read(member, false).await.map_err(text)?;
                match member.consensus.can_commit().await {
                    true => Ok(()),
                    false => Err(NO_COMMIT.to_owned()),
                }
            }
            Self::NonLearner if member.consensus.is_learner() => {
                Err("not supported for learner".to_owned())
            }
            Self::NonLearner => Ok(()),
            Self::Peers => match member.consensus.unreached_since_start().await.first() {
                Some(id) => Err(format!(
                    "member {id:x} runs but cannot be reached from here yet; its DNS name may be stale"
                )),
                None => Ok(()),
            },
        }
    }
}

/// The check that reports an obstacle, and its text.
fn failure(obstacle: Obstacle) -> (Check, String) {
    let read = Check::LinearizableRead;
    match obstacle {
        Obstacle::NotPrimary(role) => (read, Refusal::NotPrimary(role).to_string()),
        Obstacle::Stalled(problem) => (Check::Disk, problem.to_string()),
        Obstacle::Withdrawn(condition) if condition != Condition::Behind => {
            (Check::Disk, condition.withdrawal())
        }
        Obstacle::Withdrawn(condition) | Obstacle::Unfit(condition) => {
            (read, format!("the member is {}", condition.name()))
        }
        Obstacle::Superseded => (read, "another cluster has taken over".to_owned()),
        Obstacle::NotCurrent => (read, NOT_CURRENT.to_owned()),
    }
}

/// Makes a test read. It is linearizable unless `serializable` is true.
pub(super) async fn read(member: &LocalMember, serializable: bool) -> Result<(), GrpcStatus> {
    if !serializable {
        let barrier = member.consensus.read_barrier();
        let limit = member.config.request_timeout();
        timeout(limit, barrier)
            .await
            .map_err(|_| Refusal::Timeout)??;
    }
    let request = RangeRequest {
        keys_only: true,
        limit: 1,
        serializable,
        ..RangeRequest::default()
    };
    range::range(member.reader.store(), &request)?;
    Ok(())
}
