//! After a promotion, renews the leases that are still alive at the old etcd.
//!
//! etcd still serves keepalives while its alarm is raised, so a client that is still connected
//! there believes that it holds its locks. Its lease must therefore not expire here first. A lease
//! that is not renewed anywhere lasts up to twice its TTL.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use futures::{StreamExt, stream};
use keystead_proto::internal::Role;
use tokio::time::sleep;

use crate::member::{Member, whenever};

/// The pause between two rounds. The shortest TTL is two seconds.
const PAUSE: Duration = Duration::from_millis(250);
/// The additional pause while etcd does not respond, as after its retirement.
const UNREACHABLE_PAUSE: Duration = Duration::from_millis(750);
/// How many leases are read and renewed at the same time.
const CONCURRENT_RENEWALS: usize = 64;

/// Renews leases whenever the member leads a cluster that took over from etcd. Runs until the
/// future is dropped.
pub(crate) async fn run(member: &Member) {
    let should_run = || {
        let place = member.standby.place();
        let was_etcd = place.cursor.is_some_and(|cursor| cursor.by_revision);
        place.promoted && was_etcd && member.standby.leads()
    };
    whenever(should_run, || renew_all(member)).await;
}

async fn renew_all(member: &Member) {
    // When to check each lease again. One listing is enough: during its alarm, etcd grants and
    // revokes no lease.
    let mut next_checks: Option<HashMap<i64, Instant>> = None;
    loop {
        // Without the alarm, the source's endpoints may lead to this cluster, whose leases would
        // then never expire.
        let has_alarm = member.source.status().await.is_ok_and(|status| {
            status.is_etcd
                && status.role == Role::Demoted
                && member.check_cluster(status.cluster_id).is_ok()
        });
        let now = Instant::now();
        match &mut next_checks {
            _ if !has_alarm => sleep(UNREACHABLE_PAUSE).await,
            Some(next_checks) => renew_due(member, next_checks, now).await,
            None => {
                let listed = member.source.client().leases().await.ok();
                next_checks = listed.map(|ids| ids.into_iter().map(|id| (id, now)).collect());
            }
        }
        sleep(PAUSE).await;
    }
}

async fn renew_due(member: &Member, next_checks: &mut HashMap<i64, Instant>, now: Instant) {
    let ids = Vec::from_iter(
        next_checks
            .iter()
            .filter(|(_, at)| **at <= now)
            .map(|(id, _)| *id),
    );
    let renewals = stream::iter(ids).map(|id| renew(member, id));
    let mut renewals = renewals.buffer_unordered(CONCURRENT_RENEWALS);
    // After a failure, the next round first checks whether etcd still runs.
    while let Some(Some((id, pause))) = renewals.next().await {
        next_checks.insert(id, now + pause);
    }
}

/// Returns the lease and the time until it is due again, or `None` if etcd did not respond.
async fn renew(member: &Member, id: i64) -> Option<(i64, Duration)> {
    let remote = member.source.client().time_to_live(id).await.ok()?;
    if remote
        .remaining
        .is_some_and(|remaining| !remaining.is_zero())
    {
        member.standby.renew(id).await;
    }
    Some((id, remote.granted / 4))
}
