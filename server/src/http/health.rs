//! Serves `/health`, which load balancers and the probes of older kubeadm releases request.

use http::request::Parts;
use http::{Response, StatusCode, header};
use keystead_proto::internal::Role;
use serde::Serialize;

use super::readiness::read;
use super::{HttpResponse, PLAIN_TEXT, query, refuse_other_than_get, text};
use crate::member::availability::{NO_COMMIT, Obstacle};
use crate::member::local_member::LocalMember;

#[derive(Serialize)]
struct Health {
    health: &'static str,
    reason: String,
}

/// Serves `/health`. The parameter `exclude` names an alarm to ignore. With `serializable=true`,
/// the response depends neither on the other members, nor on the cluster's role, nor on the disks:
/// liveness probes ask so, and a restart repairs none of these.
pub(super) async fn respond(member: &LocalMember, head: &Parts) -> HttpResponse {
    if let Some(refusal) = refuse_other_than_get(&head.method) {
        return refusal;
    }
    let problem = problem(member, head).await;
    member.metrics.health.count_health(problem.is_none());
    let health = Health {
        health: if problem.is_none() { "true" } else { "false" },
        reason: problem.unwrap_or_default(),
    };
    let output = serde_json::to_string(&health).expect("two texts have a JSON form");
    if health.health == "false" {
        // A load balancer asks a standby all the time.
        if member.role() == Role::Primary {
            tracing::warn!(output, "/health error");
        }
        return text(StatusCode::SERVICE_UNAVAILABLE, output);
    }
    let mut response = Response::new(output.into());
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, PLAIN_TEXT);
    response
}

/// Returns why the member is unhealthy, with etcd's text. None if it is healthy.
async fn problem(member: &LocalMember, head: &Parts) -> Option<String> {
    let alarms = member.alarms();
    let alarm = alarms
        .iter()
        .map(|alarm| alarm.alarm().as_str_name())
        .find(|name| !query::contains(head, "exclude", name));
    if let Some(name) = alarm {
        return Some(format!("ALARM {name}"));
    }
    let serializable = query::values(head, "serializable")
        .next()
        .is_some_and(|value| value == "true");
    if !serializable {
        if let Some(obstacle) = member.probed_obstacles().await.first() {
            return Some(reason(*obstacle));
        }
        if member.consensus.status().leader == 0 {
            return Some(reason(Obstacle::NotCurrent));
        }
    }
    if let Err(status) = read(member, serializable).await {
        return Some(format!("RANGE ERROR:{}", status.message));
    }
    let passes = serializable || member.consensus.can_commit().await;
    (!passes).then(|| format!("NO COMMIT: {NO_COMMIT}"))
}

fn reason(obstacle: Obstacle) -> String {
    match obstacle {
        Obstacle::NotPrimary(role) => format!("ROLE {}", role.as_str_name()),
        Obstacle::Stalled(problem) => format!("DISK STALLED: {problem}"),
        Obstacle::Withdrawn(condition) if condition.alarm().is_some() => {
            format!("DISK FAULT: {}", condition.withdrawal())
        }
        Obstacle::Withdrawn(condition) | Obstacle::Unfit(condition) => {
            condition.name().to_uppercase()
        }
        Obstacle::Superseded => "SUPERSEDED".to_owned(),
        Obstacle::NotCurrent => "RAFT NO LEADER".to_owned(),
    }
}
