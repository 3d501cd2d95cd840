//! The source's part of a promotion. It works on any member, because it only watches what the leader applies.
//!
//! 1. Compare the hashes of both clusters.
//! 2. Wait until the standby is close. Until here, a failure changes nothing.
//! 3. Stop the source's writes.
//! 4. Wait until the standby has all that the source has.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use keystead_client::{KeyRange, Kind, Range, RangeResult};
use keystead_proto::internal::Role;
use keystead_server::standby::HandedOver;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::member::Member;
use crate::problem::Problem;

/// The standby is close if it needs at most this long to reach what the source had.
const CLOSE: Duration = Duration::from_secs(1);
/// How long steps 2 and 4 may take each.
const STEP_LIMIT: Duration = Duration::from_secs(60);
/// How long step 1 may take. Both clusters read their whole history.
const HASH_LIMIT: Duration = Duration::from_secs(600);
/// How often the hashes are computed while compactions keep them from being compared.
const HASH_ATTEMPTS: usize = 3;
/// How often to look at the member's state, and at that of a stopped etcd.
const LOCAL_INTERVAL: Duration = Duration::from_millis(5);
const ETCD_INTERVAL: Duration = Duration::from_millis(25);

/// Why a hand-over failed, and what state the source is in.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error("the promotion did not begin, and the source was not changed: {0}")]
    NotBegun(Cause),
    #[error(
        "the promotion did not finish, and the source may be demoted; repeat it, or if this cluster stays a standby, run \
         `keystead standby promote --force --bump-revision 0` at the source. The cause: {0}"
    )]
    SourceDemoted(Cause),
    #[error(
        "the promotion did not finish, and etcd may have the alarm CORRUPT; repeat it, or if this cluster stays a standby, \
         run `etcdctl alarm disarm` at the source. The cause: {0}"
    )]
    SourceAlarmed(Cause),
}

/// Why a step failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Cause {
    #[error(transparent)]
    Problem(#[from] Problem),
    #[error("the standby did not catch up within {} s: {reason}", limit.as_secs())]
    Behind { limit: Duration, reason: String },
}

/// Stops the source's writes, and returns when the member has all of them.
pub(crate) async fn run(member: &Member) -> Result<HandedOver, Failure> {
    let is_etcd = prepare(member).await.map_err(Failure::NotBegun)?;
    info!("stopping the source's writes for a promotion");
    let begin = Instant::now();
    if is_etcd {
        let drained = within(STEP_LIMIT, member, drain_etcd(member)).await;
        drained.map_err(Failure::SourceAlarmed)?;
    } else {
        let drained = within(STEP_LIMIT, member, drain_keystead(member)).await;
        drained.map_err(Failure::SourceDemoted)?;
    }
    info!(took = ?begin.elapsed(), "the standby has all changes of its stopped source");
    Ok(HandedOver {
        source_alarmed: is_etcd,
    })
}

/// Steps 1 and 2. Returns whether the source is etcd.
async fn prepare(member: &Member) -> Result<bool, Cause> {
    let status = member.check_source().await?;
    // A stopped source must not wait for the hashes again.
    if status.role == Role::Primary {
        // Hashes of a standby that cannot follow would differ for a reason that is better told here.
        within(STEP_LIMIT, member, catch_up(member, status.is_etcd)).await?;
        within(HASH_LIMIT, member, compare_hashes(member)).await?;
    }
    within(STEP_LIMIT, member, come_close(member, status.is_etcd)).await?;
    // The endpoints may lead elsewhere by now.
    member.check_source().await?;
    Ok(status.is_etcd)
}

async fn within(
    limit: Duration,
    member: &Member,
    step: impl Future<Output = Result<(), Problem>>,
) -> Result<(), Cause> {
    let done = timeout(limit, step).await.map_err(|_| {
        let progress = member.progress.lock();
        let reason = progress.feed.text();
        let reason = reason
            .unwrap_or("`keystead standby status` at its leader shows its lag and its problem");
        let reason = reason.to_owned();
        Cause::Behind { limit, reason }
    });
    Ok(done??)
}

async fn compare_hashes(member: &Member) -> Result<(), Problem> {
    let standby = &member.standby;
    for _ in 0..HASH_ATTEMPTS {
        let there = member
            .source
            .client
            .with_deadline(HASH_LIMIT)
            .hash(0)
            .await?;
        // etcd 3.5 has the hashed revision only in the header.
        let revision = if there.revision > 0 {
            there.revision
        } else {
            there.header.revision
        };
        // A compaction at revision 1 removes nothing, and a feed does not see it.
        let compacted = there.compact_revision.max(1);
        until(|| standby.place().revision >= revision && standby.compacted().max(1) >= compacted)
            .await;
        // The member refuses a revision that it has compacted meanwhile.
        if let Ok((hash, compacted_here)) = standby.hash(revision).await
            && compacted_here.max(1) == compacted
        {
            return (hash == there.hash)
                .then_some(())
                .ok_or(Problem::HashDiffers(revision));
        }
    }
    warn!("the hashes of the standby and its source were not compared, because of compactions");
    Ok(())
}

async fn come_close(member: &Member, is_etcd: bool) -> Result<(), Problem> {
    loop {
        let begin = Instant::now();
        catch_up(member, is_etcd).await?;
        if begin.elapsed() <= CLOSE {
            return Ok(());
        }
    }
}

/// Waits until the member has the keys and the users that the source has now.
async fn catch_up(member: &Member, is_etcd: bool) -> Result<(), Problem> {
    if !is_etcd {
        let (end, revision) = member.source.end_of_log().await?;
        until(|| {
            let place = member.standby.place();
            let cursor = place
                .cursor
                .filter(|it| !it.by_revision && it.origin == end.origin);
            cursor.is_some_and(|it| it.position >= end.position) && place.revision >= revision
        })
        .await;
        return Ok(());
    }
    // Changed users need a snapshot, which takes too long for a stopped source.
    while !has_users_of_etcd(member).await? {
        sleep(CLOSE).await;
    }
    let revision = read(member, 0).await?.header.revision;
    until(|| {
        let place = member.standby.place();
        place.cursor.is_some_and(|it| it.by_revision) && place.revision >= revision
    })
    .await;
    Ok(())
}

async fn drain_keystead(member: &Member) -> Result<(), Problem> {
    let last = member.source.demote().await?;
    until(|| {
        let place = member.standby.place();
        let has_all = place.cursor.is_some_and(|it| it.position >= last.position);
        has_all && place.revision >= last.revision
    })
    .await;
    Ok(())
}

async fn drain_etcd(member: &Member) -> Result<(), Problem> {
    member.source.raise_alarm().await?;
    // On other members than the leader, the wait is for the leader's next poll.
    member.wants_refresh.send_replace(true);
    until(|| !*member.wants_refresh.borrow() || !member.standby.leads()).await;
    // Another request may promote the cluster meanwhile.
    while member.follows() && !has_all_of_etcd(member).await? {
        sleep(ETCD_INTERVAL).await;
    }
    Ok(())
}

async fn has_all_of_etcd(member: &Member) -> Result<bool, Problem> {
    let standby = &member.standby;
    // After this linearizable read, its member has applied the alarm.
    let last = read(member, 0).await?.header;
    let leases = member.source.client.leases_with_header().await?;
    let place = standby.place();
    let has_keys_and_leases = place.cursor.is_some()
        && place.revision == last.revision
        && leases.header.member_id == last.member_id
        && HashSet::<i64>::from_iter(leases.leases) == HashSet::from_iter(standby.leases());
    if !has_keys_and_leases {
        return Ok(false);
    }
    match read(member, standby.compacted().max(1)).await {
        Ok(_) => has_users_of_etcd(member).await,
        Err(error) if error.kind == Kind::Compacted => Ok(false),
        Err(error) => Err(error.into()),
    }
}

async fn has_users_of_etcd(member: &Member) -> Result<bool, Problem> {
    let there = member.source.client.auth_status().await?;
    let (revision, enabled) = member.standby.auth_status();
    // The revision counts from 1, but is not stored before the first change.
    Ok(there.enabled == enabled && there.auth_revision.max(1) == revision.max(1))
}

/// Reads no key of the source at `revision`. This works under etcd's alarm.
async fn read(member: &Member, revision: i64) -> keystead_client::Result<RangeResult> {
    let range = Range {
        revision,
        count_only: true,
        ..Range::new(KeyRange::key("\0"))
    };
    member.source.client.range(range).await
}

async fn until(condition: impl Fn() -> bool) {
    while !condition() {
        sleep(LOCAL_INTERVAL).await;
    }
}
