//! Asks the source for its status, so that every member can report its lag and a wrong or missing
//! source.

use std::time::{Duration, Instant};

use keystead_proto::internal::{Promotion, Role, Stage, Timeline};
use keystead_server::standby::OtherPrimary;
use keystead_state::timeline;
use tokio::time::sleep;

use crate::fence;
use crate::member::{Member, whenever};
use crate::problem::Problem;
use crate::source::Status;
use crate::switchover::unless_promoted;

/// The polling interval, and therefore the resolution of the reported lag.
const INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the future is dropped.
pub(crate) async fn run(member: &Member) {
    tokio::join!(
        whenever(|| member.follows(), || keep_polling(member, poll_source)),
        whenever(
            || !member.follows(),
            || keep_polling(member, poll_old_source)
        ),
    );
}

async fn keep_polling(member: &Member, poll: impl AsyncFn(&Member) -> Option<Problem>) {
    // What was found in the previous role does not apply.
    note(member, None);
    loop {
        note(member, poll(member).await.as_ref());
        sleep(INTERVAL).await;
    }
}

fn note(member: &Member, problem: Option<&Problem>) {
    let mut progress = member.progress.lock();
    progress.source.set(problem);
    progress.other_successor = match problem {
        Some(Problem::SwitchedOver(urls)) => Some(urls.clone()),
        _ => None,
    };
    progress.other_primary = match problem {
        Some(Problem::TwoPrimaries | Problem::Sibling(_) | Problem::Forked) => {
            Some(OtherPrimary::Older)
        }
        Some(Problem::Overruled) => Some(OtherPrimary::Newer),
        _ => None,
    };
}

async fn poll_source(member: &Member) -> Option<Problem> {
    let (asked, revision) = (Instant::now(), member.standby.place().revision);
    let checked = member.check_source().await;
    member.progress.lock().source_is_primary =
        checked.as_ref().is_ok_and(|it| it.role == Role::Primary);
    let status = match checked {
        Ok(status) => status,
        Err(problem) => return Some(problem),
    };
    let own = member
        .standby
        .lineage()
        .promotion
        .as_ref()
        .map_or(0, |it| it.id);
    if status.is_etcd && status.role == Role::Primary && own == 0 {
        // The abort is over, so etcd's writes are no longer the effect of a delayed request.
        member.unanswered.lock().release = false;
    } else if status.is_etcd {
        // If this fails, the next round tries again.
        let undone = unless_promoted(member, fence::undo_late_stop(member, own));
        undone.await.ok();
    }
    if status.stage_of(own) == Some(Stage::Aborted) {
        // The source has continued. If this fails, the next round tries again.
        member.standby.forget_promotion(own).await.ok();
    }
    // Another cluster has newer revisions, so reaching the source's does not end the lag.
    if let Some(other) = status.other_successor(own) {
        return Some(Problem::SwitchedOver(other.client_urls.join(",")));
    }
    // A member reports its status even while it lags, but leaves a linearizable read to the others.
    let mut newest = status.revision;
    if newest < revision && status.role == Role::Primary {
        let read = member.source.read(0).await;
        newest = read.map_or(newest, |it| it.header.revision);
    }
    // An older revision proves nothing: the source may have been restored.
    if newest >= revision {
        let mut progress = member.progress.lock();
        progress.observe(asked, newest);
        progress.reach(member.standby.place().revision);
    }
    (status.role == Role::Demoted).then_some(Problem::SourceStopped)
}

/// Checks a primary's former source for split brain. An unreachable source is reported as unknown,
/// not as healthy.
async fn poll_old_source(member: &Member) -> Option<Problem> {
    member.progress.lock().forget(Instant::now());
    member.unanswered.lock().stops.clear();
    let status = member.source.status().await;
    let is_promoted = member.standby.place().promoted;
    let found = match status {
        // A primary may list its own standby, in order to follow it after a promotion.
        Ok(status) if matches!(status.role, Role::Standby | Role::Loading) => None,
        Ok(status) if !is_promoted && is_fork(member, &status) => Some(Problem::Forked),
        Ok(_) if !is_promoted => Some(Problem::OwnData),
        Ok(status) if member.check_cluster(status.cluster_id).is_err() => {
            Some(Problem::Replaced(status.cluster_id))
        }
        Ok(status) => compare_with_old_source(member, status).await,
        Err(Problem::Unreachable(error) | Problem::Refused(error) | Problem::Declined(error)) => {
            Some(Problem::Unobserved(error.to_string()))
        }
        Err(problem) => Some(problem),
    };
    // An endpoint that does not respond may belong to a further cluster.
    let silent = member.progress.lock().silent.clone();
    found.or(silent
        .map(|(endpoint, error)| Problem::Unobserved(format!("{endpoint}: {}", error.message))))
}

/// Whether the source accepts writes on another timeline of this cluster's history.
fn is_fork(member: &Member, status: &Status) -> bool {
    // The lineage has the history of a restored cluster even before its timeline gets an id.
    let lineage = member.standby.lineage();
    let timelines = lineage.timeline.as_ref().zip(status.timeline.as_ref());
    status.role == Role::Primary
        && timelines.is_some_and(|(own, other)| own.history == other.history && own.id != other.id)
}

async fn compare_with_old_source(member: &Member, status: Status) -> Option<Problem> {
    let own = member.standby.timeline();
    if let Some(own) = own.as_ref().filter(|_| status.is_etcd) {
        // If this fails, the next round tries again.
        fence::undo_late_release(member, own.id).await.ok();
    }
    // A name or a proxy may have moved to this cluster.
    let is_itself = match own.as_ref().zip(status.timeline.as_ref()) {
        Some((own, other)) => own.id == other.id,
        None => status.follows_itself,
    };
    let is_newer = own.as_ref().is_some_and(|own| is_newer(&status, own.id));
    match status.role {
        _ if is_itself => None,
        Role::Demoted if status.is_etcd => Some(Problem::EtcdRuns),
        role if is_newer => (role == Role::Primary).then_some(Problem::Overruled),
        role => {
            let own = own.filter(|_| !status.is_etcd);
            if let Some(own) = &own {
                announce(member, &status, own).await;
            }
            match role {
                Role::Primary => Some(Problem::TwoPrimaries),
                _ => sibling(&status, &own?),
            }
        }
    }
}

/// Whether the old source descends from this timeline, or an operator has chosen it over this
/// cluster.
fn is_newer(status: &Status, own: u64) -> bool {
    let other = status.timeline.as_ref();
    other.is_some_and(|it| timeline::continues(it, own))
        || status.stage_of(own) == Some(Stage::Aborted)
}

/// Detects from the source's status that another of its standbys was promoted by force too.
fn sibling(status: &Status, own: &Timeline) -> Option<Problem> {
    let other = status.other_successor(own.id)?;
    let is_other_primary = other.stage() == Stage::Forced && !timeline::continues(own, other.id);
    is_other_primary.then(|| Problem::Sibling(other.client_urls.join(",")))
}

/// Tells the old source that this cluster has taken over. It then refuses writes, and
/// switches over to no other.
async fn announce(member: &Member, status: &Status, own: &Timeline) {
    let successor = status.successor.as_ref();
    let knows = successor.is_some_and(|it| it.id == own.id || it.stage() == Stage::Forced);
    if knows || own.ancestors.is_empty() {
        return;
    }
    let promotion = Promotion {
        id: own.id,
        client_urls: member.standby.client_urls(),
        ..Promotion::default()
    };
    // If this fails, the next round tries again.
    let response = member
        .source
        .send_stage(&promotion, Stage::Forced, None)
        .await;
    if matches!(response, Err(Problem::Declined(_))) && status.timeline.is_none() {
        // It may be restored from this cluster's backup. Its timeline shows that only after its
        // first feed.
        member.source.end_of_log().await.ok();
    }
}
