//! Asks the source for its status, so that every member can report its lag and a wrong or missing source.

use std::time::{Duration, Instant};

use keystead_proto::internal::Role;
use tokio::time::sleep;

use crate::member::{Member, whenever};
use crate::problem::Problem;

/// The pause between two questions. The lag is known only this precisely.
const INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the future is dropped.
pub(crate) async fn run(member: &Member) {
    tokio::join!(
        whenever(|| member.follows(), || keep_asking(member, ask_source)),
        whenever(|| !member.follows(), || keep_asking(member, ask_old_source)),
    );
}

async fn keep_asking(member: &Member, ask: impl AsyncFn(&Member) -> Option<Problem>) {
    // What was found in the previous role does not apply.
    member.progress.lock().source.set(None);
    loop {
        let problem = ask(member).await;
        member.progress.lock().source.set(problem.as_ref());
        sleep(INTERVAL).await;
    }
}

async fn ask_source(member: &Member) -> Option<Problem> {
    let (asked, revision) = (Instant::now(), member.standby.place().revision);
    let status = match member.check_source().await {
        Ok(status) => status,
        Err(problem) => return Some(problem),
    };
    // An older revision proves nothing: the source's member lags, or the source was restored.
    if status.revision >= revision {
        let mut progress = member.progress.lock();
        progress.observe(asked, status.revision);
        progress.reach(member.standby.place().revision);
    }
    (status.role == Role::Demoted).then_some(Problem::SourceStopped)
}

/// The old source of a promoted cluster may be gone, but it must not serve clients.
async fn ask_old_source(member: &Member) -> Option<Problem> {
    member.progress.lock().forget(Instant::now());
    let status = member.source.status().await.ok();
    let status = status.filter(|it| member.check_cluster(it.cluster_id).is_ok());
    if !member.standby.place().promoted {
        // A primary may name its own standby, in order to follow it after a promotion.
        let names_standby =
            status.is_some_and(|it| matches!(it.role, Role::Standby | Role::Loading));
        return (!names_standby).then_some(Problem::OwnData);
    }
    let status = status?;
    match status.role {
        Role::Demoted if status.is_etcd => Some(Problem::EtcdRuns),
        // A name or a proxy may have moved to this cluster.
        Role::Primary if !status.follows_itself => Some(Problem::TwoPrimaries),
        _ => None,
    }
}
