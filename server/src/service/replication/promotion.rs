//! A standby's side of a promotion and of its abort. `keystead_state` has the rules, and the
//! replicator calls the source.

use keystead_mvcc::Read;
use keystead_proto::internal::role_step::Step;
use keystead_proto::internal::{Promotion, Role, Stage, TakeOver};
use keystead_proto::replication::{AbortResponse, PromoteRequest, PromoteResponse};
use keystead_raft::{bump_to_clock, clock_term};
use keystead_state::{Conflict, Refusal};
use tokio::time::sleep;

use crate::error::{Code, GrpcStatus};
use crate::member::cluster_role::client_urls;
use crate::member::local_member::LocalMember;
use crate::replicator::{Replicator, Switchover};
use crate::standby::ticket;

/// A promoted cluster's Raft term exceeds its source's by at least this much, because the source
/// may still hold elections while clients reach it.
const TERM_MARGIN: u64 = 100_000;

const SOURCE_RUNS: &str = "the source accepted writes a moment ago, so there are two primaries now (split brain); \
                           stop it, or use `keystead standby demote` there";
const SOURCE_MAY_RUN: &str = "if the other cluster is running or comes back, there are two primaries (split \
                              brain); keep clients away from it";
const OVERTAKEN: &str = "another command has promoted the cluster meanwhile; if it used --force, the source's last \
                         writes may be lost, and there may be two primaries (split brain)";
const OLDER_MEMBERS: &str = "a member runs an older release, so the leases from before the promotion can still be renewed; \
                             revoke them";

/// Promotes the cluster, which had `role` when the request arrived.
pub(super) async fn promote(
    member: &LocalMember,
    role: Role,
    request: PromoteRequest,
) -> Result<PromoteResponse, GrpcStatus> {
    let mut done = Switchover::default();
    let has_whole_state = role != Role::Loading || member.reader.whole_revision().is_some();
    match role {
        Role::Primary if member.reader.role_state().promoted_at == 0 => {
            return Err(refused(
                "the cluster is a primary, and has never been a standby",
            ));
        }
        // A repeated request.
        Role::Primary => done
            .warnings
            .extend(request.force.then(|| two_primaries(member))),
        Role::Demoted if request.force && bump(member, request) == 0 => {
            member.change_role(Role::Primary, 0).await?;
        }
        _ if request.force && has_whole_state => {
            done.warnings = force(member, bump(member, request)).await?
        }
        Role::Loading => return Err(Refusal::StillLoading.into()),
        Role::Demoted => {
            return Err(refused(
                "the cluster is demoted, and another one may have taken over; if none has, promote it with --force",
            ));
        }
        Role::Standby => match take_over(member, replicator(member)?).await {
            Ok(switchover) => done = switchover,
            Err(_) if member.role() == Role::Primary => done.warnings.push(OVERTAKEN.to_owned()),
            Err(status) => return Err(status),
        },
    }
    Ok(PromoteResponse {
        source_revision: member.reader.role_state().source_revision,
        revision: member.reader.store().current(),
        source_alarmed: done.source_alarmed,
        warnings: done.warnings,
    })
}

/// Begins a promotion, or continues the one that was interrupted.
async fn take_over(
    member: &LocalMember,
    replicator: &dyn Replicator,
) -> Result<Switchover, GrpcStatus> {
    // The election interrupts the replication, so it comes before the wait for the standby to catch
    // up.
    pass_term(member, source_term(member)).await?;
    let new = Promotion {
        id: member.random_id(),
        stage: Stage::Checking.into(),
        client_urls: client_urls(&member.reader),
    };
    member.step(Step::Promotion(new)).await?;
    let promotion = member.reader.lineage().promotion.clone();
    let promotion = promotion.ok_or(Refusal::Conflict(Conflict::Ended))?;
    let warnings = match replicator.prepare(promotion.clone()).await {
        Ok(warnings) => warnings,
        Err(cause) => return Err(give_up(member, &promotion, &cause).await),
    };
    // After a restart, the source's term may not have been known before.
    pass_term(member, source_term(member)).await?;
    advance(member, &promotion, Stage::Begun).await?;
    let id = promotion.id;
    let switchover = replicator.switch_over(promotion).await;
    let mut switchover = switchover.map_err(|cause| unfinished(member, &cause))?;
    switchover.warnings.extend(warnings);
    let take_over = TakeOver {
        id,
        ..TakeOver::default()
    };
    member.step(Step::TakeOver(take_over)).await?;
    Ok(switchover)
}

/// Ends a promotion whose checks have failed, unless it has begun. Another request may have begun
/// it during the checks.
async fn give_up(member: &LocalMember, promotion: &Promotion, cause: &str) -> GrpcStatus {
    if stage(member) == Some(Stage::Checking) {
        // If this fails too, the next promotion continues this one.
        advance(member, promotion, Stage::Aborted).await.ok();
        if !has_begun(member) {
            return refused(format!(
                "the promotion did not begin, and the source was not changed: {cause}"
            ));
        }
    }
    unfinished(member, cause)
}

/// How far a forced promotion raises the revision. A recovery or a restore may have bumped the
/// source's revision too. The bump then counts from the last revision that this cluster has seen
/// there.
fn bump(member: &LocalMember, request: PromoteRequest) -> u64 {
    let (current, seen) = (member.reader.store().current(), seen_at_source(member));
    if request.bump_to_clock {
        return bump_to_clock(current, seen);
    }
    let (bump, is_held) = (request.bump_revision, member.reader.lineage().is_held());
    match u64::try_from(seen - current) {
        Ok(lead) if bump > 0 && (is_held || lead >= bump) => bump.saturating_add(lead),
        _ => bump,
    }
}

/// Lets a superseded primary overrule its successor, whose writes are then lost. That is a forced
/// promotion in the other direction, so a demotion comes first. Of several concurrent promotions,
/// only one raises the revision.
pub(super) async fn overrule(member: &LocalMember) -> Result<(), Refusal> {
    pass_term(member, clock_term()).await?;
    // Another request may have finished during the election.
    if !member.reader.has_forced_successor() {
        return Ok(());
    }
    member.change_role(Role::Demoted, 0).await?;
    let take_over = TakeOver {
        id: member.random_id(),
        force: true,
        bump_revision: bump_to_clock(member.reader.store().current(), seen_at_source(member)),
    };
    member.step(Step::TakeOver(take_over)).await
}

/// The highest revision that this cluster has seen at the other one.
fn seen_at_source(member: &LocalMember) -> i64 {
    let reported = member.role_status().report.source_revision;
    reported.max(member.reader.lineage().source_revision)
}

/// Promotes without the source. Returns the warnings.
async fn force(member: &LocalMember, bump_revision: u64) -> Result<Vec<String>, Refusal> {
    let mut warnings = vec![two_primaries(member)];
    pass_term(member, source_term(member).max(clock_term())).await?;
    let promotion = member.reader.lineage().promotion.clone();
    if let Some(aborted) = promotion.filter(|it| it.stage() == Stage::Aborted) {
        // No member sends the abort after this step, and the source rejects those in flight after
        // the wait.
        member.step(Step::ForgetPromotion(aborted.id)).await?;
        sleep(ticket::VALIDITY).await;
    }
    let take_over = TakeOver {
        id: member.random_id(),
        force: true,
        bump_revision,
    };
    match member.step(Step::TakeOver(take_over)).await {
        // A site may be lost in the middle of an upgrade.
        Err(Refusal::NotUnderstood(_)) => {
            member.change_role(Role::Primary, bump_revision).await?;
            warnings.push(OLDER_MEMBERS.to_owned());
        }
        stepped => stepped?,
    }
    Ok(warnings)
}

/// Raises the cluster's Raft term above `term`, unless that is 0. The promoted cluster keeps its
/// source's id, and clients such as Patroni reject every response with a lower term than they have
/// seen for that id.
async fn pass_term(member: &LocalMember, term: u64) -> Result<(), Refusal> {
    if term == 0 || member.consensus.status().term >= term.saturating_add(TERM_MARGIN) {
        return Ok(());
    }
    let raised = term.saturating_add(2 * TERM_MARGIN);
    member.consensus.raise_term(raised).await
}

fn source_term(member: &LocalMember) -> u64 {
    member.role_status().report.source_term
}

fn two_primaries(member: &LocalMember) -> String {
    let role_status = member.role_status();
    if let Some(urls) = role_status.report.other_successor {
        return format!(
            "the source has switched over to the cluster at {urls}; if that cluster is still running, there are two \
             primaries now (split brain)"
        );
    }
    // A promotion may have stopped the source since it last responded.
    match (role_status.report.source_is_primary && !has_begun(member)) || role_status.two_primaries
    {
        true => SOURCE_RUNS.to_owned(),
        false => SOURCE_MAY_RUN.to_owned(),
    }
}

/// Ends the promotion of the cluster, which had `role` when the request arrived.
pub(super) async fn abort(member: &LocalMember, role: Role) -> Result<AbortResponse, GrpcStatus> {
    if !matches!(role, Role::Standby | Role::Loading) {
        return Err(Refusal::Conflict(Conflict::NotStandby).into());
    }
    let Some(promotion) = member.reader.lineage().promotion.clone() else {
        return Ok(AbortResponse::default());
    };
    advance(member, &promotion, Stage::Aborted).await?;
    let mut warnings = Vec::new();
    let current = member.reader.lineage().promotion.clone();
    // A promotion that had not begun is forgotten at once.
    if let Some(aborted) = current.filter(|it| it.id == promotion.id) {
        let released = replicator(member)?.release(aborted).await;
        warnings = released.map_err(|cause| match member.role() {
            Role::Primary => refused(cause),
            _ => refused(format!(
                "the promotion can no longer finish, but the source may still be stopped; repeat the command. The \
                 cause: {cause}"
            )),
        })?;
        member.step(Step::ForgetPromotion(promotion.id)).await?;
    }
    Ok(AbortResponse {
        aborted: true,
        warnings,
    })
}

async fn advance(member: &LocalMember, promotion: &Promotion, stage: Stage) -> Result<(), Refusal> {
    let next = Promotion {
        stage: stage.into(),
        ..promotion.clone()
    };
    member.step(Step::Promotion(next)).await
}

fn replicator(member: &LocalMember) -> Result<&dyn Replicator, GrpcStatus> {
    member.config.replicator.as_deref().ok_or_else(|| {
        refused(
            "this member cannot call the source, because it runs without --standby-of; ask another member, or use \
             `keystead standby promote --force` if the source is gone",
        )
    })
}

/// The stage of the cluster's promotion, if it has one.
fn stage(member: &LocalMember) -> Option<Stage> {
    let lineage = member.reader.lineage();
    lineage.promotion.as_ref().map(Promotion::stage)
}

/// Whether the cluster has a promotion for which its source may be stopped.
fn has_begun(member: &LocalMember) -> bool {
    stage(member).is_some_and(|it| it != Stage::Checking)
}

fn unfinished(member: &LocalMember, cause: &str) -> GrpcStatus {
    match stage(member) {
        Some(Stage::Begun) => refused(format!(
            "the promotion did not finish, and the source may be stopped; repeat it, or let the source continue with \
             `keystead standby abort`. The cause: {cause}"
        )),
        _ => refused(cause),
    }
}

pub(super) fn refused(reason: impl Into<String>) -> GrpcStatus {
    GrpcStatus::new(Code::FailedPrecondition, reason.into())
}
