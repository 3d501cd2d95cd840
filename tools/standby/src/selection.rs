//! Chooses one cluster among the endpoints of `--standby-of`, which may list several. So a standby
//! follows a promotion of another standby, and a promoted cluster observes the cluster that could
//! be serving clients too.

use std::future::pending;
use std::time::Duration;

use keystead_feed::RolePoller;
use keystead_proto::internal::Role;
use tokio::time::sleep;
use tracing::info;

use crate::member::Member;

/// The pause between two choices. Each only reads the poller's last responses.
const INTERVAL: Duration = Duration::from_millis(250);

/// Runs until the future is dropped.
pub(crate) async fn run(member: &Member) {
    let all = &member.source.configured;
    // The client has accepted the same endpoints, so the poller starts.
    let poller = (all.endpoints().len() > 1).then(|| RolePoller::start(all));
    let Some(Ok(poller)) = poller else {
        return pending().await;
    };
    loop {
        member.progress.lock().silent = poller.failure();
        let responding = poller.responding();
        let current = member.source.client();
        if let Some(wanted) = wanted(member, &poller)
            && let Some(endpoints) =
                changed(all.endpoints(), current.endpoints(), &responding, &wanted)
        {
            info!(
                endpoints = endpoints.join(","),
                "selected endpoints of --standby-of"
            );
            member.source.select(endpoints);
        }
        sleep(INTERVAL).await;
    }
}

/// The responding endpoints of the cluster to use.
fn wanted(member: &Member, poller: &RolePoller) -> Option<Vec<String>> {
    let timeline = member.standby.timeline();
    let own = timeline.as_ref().map(|it| it.id);
    if !member.follows() {
        let others = |wanted: Role| poller.matching(|role, id| role == wanted && id != own);
        return others(Role::Primary).or_else(|| others(Role::Demoted));
    }
    // A promotion needs the last changes of the cluster that it stops.
    let is_promoting = member.standby.lineage().promotion.is_some();
    let newest = poller.newest(timeline.as_ref()).filter(|_| !is_promoting);
    newest.or_else(|| {
        poller.matching(|role, id| matches!(role, Role::Primary | Role::Demoted) && id == own)
    })
}

/// The endpoints to use instead of the `current` ones, if a responding endpoint is on the wrong
/// side. A change restarts the feed, so an endpoint that stops responding causes none.
fn changed(
    all: &[String],
    current: &[String],
    responding: &[String],
    wanted: &[String],
) -> Option<Vec<String>> {
    let is_wrong = |it: &String| current.contains(it) != wanted.contains(it);
    let is_kept = |it: &&String| wanted.contains(it) || !responding.contains(it);
    let is_outdated = responding.iter().any(is_wrong);
    is_outdated.then(|| all.iter().filter(is_kept).cloned().collect())
}
