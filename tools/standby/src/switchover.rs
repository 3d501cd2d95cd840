//! The calls that a standby makes to its source during a switchover. Any member can make them,
//! because it only watches what the leader applies.
//!
//! 1. [`prepare`] compares both clusters, and waits until the standby's lag is small. A failure
//!    changes nothing.
//! 2. [`run`] stops the source's writes, waits until the standby has all of them, and gets the
//!    source's final confirmation.
//! 3. After an abort, [`release`] lets the source continue.

use std::collections::HashSet;
use std::time::Duration;

use keystead_client::{Kind, Outcome};
use keystead_proto::internal::{Promotion, Role, Stage};
use keystead_server::standby::Switchover;
use keystead_state::Conflict;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};
use tracing::info;

use crate::member::{Member, until};
use crate::problem::Problem;
use crate::{compare, fence};

/// The source is stopped only once the standby's lag is at most this long.
const MAX_LAG: Duration = Duration::from_secs(1);
/// How long each wait for the standby may take.
const STEP_LIMIT: Duration = Duration::from_secs(60);
/// How often to look at the state of a stopped etcd.
const ETCD_INTERVAL: Duration = Duration::from_millis(25);
/// The pause before Keystead is asked again to stop, as after a change of its leader.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

const NO_SUCCESSOR: &str = "the source runs an older release, which does not record who has taken over; promote no other \
                            standby of it";
const NOT_RELEASED: &str = "the source runs an older release, and stays demoted; if no other standby has taken over, run \
                            `keystead standby promote --force --bump-revision 0` there";

/// Checks that the standby can take over. Returns warnings.
pub(crate) async fn prepare(member: &Member, promotion: Promotion) -> Result<Vec<String>, Problem> {
    let status = member.check_source().await?;
    let is_etcd = status.is_etcd;
    if is_etcd {
        fence::check(&member.source, promotion.id).await?;
    }
    if let Some(other) = status.other_successor(promotion.id) {
        return Err(Conflict::SwitchedOver(other.client_urls.join(",").into()).into());
    }
    member.check_history(is_etcd).await?;
    let mut warning = None;
    // A source that this promotion has stopped must not wait for the comparison again.
    if promotion.stage() == Stage::Checking || status.role == Role::Primary {
        // Catch up first, so that a replication problem is reported as such, and not as differing
        // data.
        within(member, &promotion, catch_up(member, is_etcd)).await?;
        let progress = Notify::new();
        let compared = compare::run(member, is_etcd || status.role == Role::Primary, &progress);
        warning = unless_stalled(compare::LIMIT, &progress, member, &promotion, compared).await?;
    }
    let reduced = reduce_lag(|| catch_up(member, is_etcd));
    within(member, &promotion, reduced).await?;
    Ok(Vec::from_iter(warning))
}

/// Stops the source's writes, and returns when the member has all of them.
pub(crate) async fn run(member: &Member, promotion: Promotion) -> Result<Switchover, Problem> {
    // The endpoints may lead elsewhere by now.
    let is_etcd = member.check_source().await?.is_etcd;
    info!("stopping the source's writes for a promotion");
    let (begin, mut warning) = (Instant::now(), None);
    if is_etcd {
        let drained = within(member, &promotion, drain_etcd(member, promotion.id)).await;
        if let Err(Problem::EtcdClaimed | Problem::EtcdDisarmed) = drained {
            withdraw(member, promotion.clone()).await?;
        }
        drained?;
    } else {
        warning = within(member, &promotion, drain_keystead(member, &promotion)).await?;
    }
    info!(took = ?begin.elapsed(), "the standby has all changes of its stopped source");
    Ok(Switchover {
        source_alarmed: is_etcd,
        warnings: Vec::from_iter(warning),
    })
}

/// Lets the source continue. The standby must have stored that the promotion never finishes.
/// Returns warnings.
pub(crate) async fn release(member: &Member, promotion: Promotion) -> Result<Vec<String>, Problem> {
    unless_promoted(member, async {
        let (status, response) = loop {
            // A wrong cluster would accept the abort too, and the standby would forget that its
            // source is still stopped.
            let status = member.check_source().await?;
            // This passes through the log. So the ticket is older than the start of any forced
            // promotion.
            member.standby.abort_promotion(promotion.clone()).await?;
            let current = member.standby.lineage().promotion.clone();
            if current.is_none_or(|it| it.id != promotion.id) {
                return match status.role {
                    Role::Primary => Ok(Vec::new()),
                    _ => Err(Conflict::Ended.into()),
                };
            }
            if status.is_etcd {
                fence::lower(member, promotion.id).await?;
                return Ok(Vec::new());
            }
            let response = member
                .source
                .send_stage(&promotion, Stage::Aborted, status.ticket);
            match response.await? {
                Some(response) if response.expired => sleep(RETRY_PAUSE).await,
                response => break (status, response),
            }
        };
        let stays_demoted = response.is_none() && status.role == Role::Demoted;
        Ok(Vec::from_iter(
            stays_demoted.then(|| NOT_RELEASED.to_owned()),
        ))
    })
    .await
}

/// Aborts a promotion after another standby has claimed etcd, or an operator has disarmed its
/// alarm.
async fn withdraw(member: &Member, promotion: Promotion) -> Result<(), Problem> {
    let id = promotion.id;
    member.standby.abort_promotion(promotion).await?;
    unless_promoted(member, fence::lower(member, id)).await?;
    Ok(member.standby.forget_promotion(id).await?)
}

/// Runs a step that lets the source continue. While it waits for the source, an operator may force
/// a promotion. From there on, the source must stay stopped.
pub(crate) async fn unless_promoted<T>(
    member: &Member,
    step: impl Future<Output = Result<T, Problem>>,
) -> Result<T, Problem> {
    tokio::select! {
        biased;
        () = until(|| member.standby.place().promoted) => Err(Conflict::NotStandby.into()),
        done = step => done,
    }
}

/// Runs a step until it fails, takes too long, or its promotion ends.
async fn within<T>(
    member: &Member,
    promotion: &Promotion,
    step: impl Future<Output = Result<T, Problem>>,
) -> Result<T, Problem> {
    unless_stalled(STEP_LIMIT, &Notify::new(), member, promotion, step).await
}

/// Like [`within`], for work that a retry would repeat. Each notification of `progress` restarts
/// the `limit`.
async fn unless_stalled<T>(
    limit: Duration,
    progress: &Notify,
    member: &Member,
    promotion: &Promotion,
    step: impl Future<Output = Result<T, Problem>>,
) -> Result<T, Problem> {
    let is_over = || {
        let lineage = member.standby.lineage();
        let own = lineage
            .promotion
            .as_ref()
            .filter(|it| it.id == promotion.id);
        own.is_none_or(|it| it.stage() == Stage::Aborted)
    };
    let done = tokio::select! {
        biased;
        () = until(is_over) => return Err(Conflict::Ended.into()),
        () = until(|| member.is_held()) => return Err(Conflict::Held.into()),
        done = step => Some(done),
        () = silence(limit, progress) => None,
    };
    done.ok_or_else(|| {
        let progress = member.progress.lock();
        let reason = progress.feed.text();
        let reason = reason
            .unwrap_or("`keystead standby status` at its leader shows its lag and its problem");
        let reason = reason.to_owned();
        Problem::Behind { limit, reason }
    })?
}

async fn silence(limit: Duration, progress: &Notify) {
    while timeout(limit, progress.notified()).await.is_ok() {}
}

async fn reduce_lag<F>(catch_up: impl Fn() -> F) -> Result<(), Problem>
where
    F: Future<Output = Result<Duration, Problem>>,
{
    while catch_up().await? > MAX_LAG {}
    Ok(())
}

/// Waits until the member has the keys and the users that the source has now. Returns its lag,
/// which excludes the calls to the source: catching up does not make a distant source respond
/// sooner.
async fn catch_up(member: &Member, is_etcd: bool) -> Result<Duration, Problem> {
    if !is_etcd {
        let last = member.source.end_of_log().await?;
        let (end, revision) = (last.after.unwrap_or_default(), last.source_revision);
        let responded = Instant::now();
        until(|| {
            let place = member.standby.place();
            let cursor = place
                .cursor
                .filter(|it| !it.by_revision && it.origin == end.origin);
            cursor.is_some_and(|it| it.position >= end.position) && place.revision >= revision
        })
        .await;
        return Ok(responded.elapsed());
    }
    // Changed users need a snapshot, which takes too long for a stopped source.
    while !has_users_of_etcd(member).await? {
        sleep(MAX_LAG).await;
    }
    let revision = member.source.read(0).await?.header.revision;
    let responded = Instant::now();
    until(|| {
        let place = member.standby.place();
        place.cursor.is_some_and(|it| it.by_revision) && place.revision >= revision
    })
    .await;
    Ok(responded.elapsed())
}

/// Returns a warning if the source is too old to record its successor.
async fn drain_keystead(member: &Member, promotion: &Promotion) -> Result<Option<String>, Problem> {
    let source = &member.source;
    let begun = loop {
        member.check_history(false).await?;
        let ticket = source.status().await?.ticket;
        match source.send_stage(promotion, Stage::Begun, ticket).await {
            Ok(Some(response)) if response.expired => sleep(RETRY_PAUSE).await,
            Err(Problem::Unreachable(error)) if error.outcome == Outcome::Unknown => {
                sleep(RETRY_PAUSE).await
            }
            begun => break begun?,
        }
    };
    let (position, revision) = match begun {
        Some(last) => (last.position, last.revision),
        None => source
            .demote()
            .await
            .map(|last| (last.position, last.revision))?,
    };
    until(|| {
        let place = member.standby.place();
        let has_all = place.cursor.is_some_and(|it| it.position >= position);
        has_all && place.revision >= revision
    })
    .await;
    if begun.is_some() {
        // The position means nothing in the log of another history.
        member.check_history(false).await?;
        let committed = source.send_stage(promotion, Stage::Committed, None).await?;
        return committed.map(|_| None).ok_or(Conflict::Ended.into());
    }
    let is_unchanged = source.end_of_log().await?.source_revision == revision;
    match is_unchanged && source.status().await?.role == Role::Demoted {
        true => Ok(Some(NO_SUCCESSOR.to_owned())),
        false => Err(Conflict::Ended.into()),
    }
}

async fn drain_etcd(member: &Member, promotion: u64) -> Result<(), Problem> {
    fence::raise(member, promotion).await?;
    // On other members than the leader, the wait is for the leader's next poll.
    member.wants_refresh.send_replace(true);
    until(|| !*member.wants_refresh.borrow() || !member.standby.leads()).await;
    loop {
        let has_all = has_all_of_etcd(member).await?;
        if !fence::is_raised(&member.source, promotion).await? {
            return Err(Problem::EtcdDisarmed);
        }
        if has_all {
            return Ok(());
        }
        sleep(ETCD_INTERVAL).await;
    }
}

async fn has_all_of_etcd(member: &Member) -> Result<bool, Problem> {
    let standby = &member.standby;
    // After this linearizable read, its member has applied the alarm.
    let last = member.source.read(0).await?.header;
    let leases = member.source.client().leases_with_header().await?;
    let place = standby.place();
    let has_keys_and_leases = place.cursor.is_some()
        && place.revision == last.revision
        && leases.header.member_id == last.member_id
        && HashSet::<i64>::from_iter(leases.leases) == HashSet::from_iter(standby.leases());
    if !has_keys_and_leases {
        return Ok(false);
    }
    match member.source.read(standby.compacted().max(1)).await {
        Ok(_) => has_users_of_etcd(member).await,
        Err(error) if error.kind == Kind::Compacted => Ok(false),
        Err(error) => Err(error.into()),
    }
}

async fn has_users_of_etcd(member: &Member) -> Result<bool, Problem> {
    let remote = member.source.client().auth_status().await?;
    let (revision, enabled) = member.standby.auth_status();
    // The revision counts from 1, but is not stored before the first change.
    Ok(remote.enabled == enabled && remote.auth_revision.max(1) == revision.max(1))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_limit_of_a_comparison_restarts_with_each_step() {
        let (progress, began) = (Notify::new(), Instant::now());
        let steps = async {
            for _ in 0..6 {
                sleep(compare::LIMIT / 2).await;
                progress.notify_one();
            }
        };
        tokio::join!(steps, silence(compare::LIMIT, &progress));
        assert_eq!(began.elapsed().as_secs(), 4 * compare::LIMIT.as_secs());
    }

    #[tokio::test(start_paused = true)]
    async fn the_response_time_of_the_source_does_not_count_as_lag() {
        let lag = Cell::new(8 * MAX_LAG);
        let catch_up = || async {
            lag.set(lag.get() / 2);
            sleep(2 * MAX_LAG + lag.get()).await;
            Ok(lag.get())
        };
        let reduced = timeout(STEP_LIMIT, reduce_lag(catch_up)).await;
        assert!(matches!(reduced, Ok(Ok(()))));
        assert_eq!(lag.get(), MAX_LAG);
    }
}
