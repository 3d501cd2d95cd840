//! Applies the records that feed a standby and that change the cluster's role.

use keystead_proto::internal::role_step::Step;
use keystead_proto::internal::{
    HistoryLoss, Promotion, Role, SourceFacts, Stage, TakeOver, Timeline,
};

use super::{Changes, Log, State};
use crate::error::ApplyError;
use crate::reply::Reply;
use crate::requests::request::{Follow, Request};
use crate::standby::cluster_role;
use crate::standby::copy::Copied;
use crate::standby::rollback::roll_back;
use crate::standby::succession::{self, Writes};
use crate::{Conflict, Refusal, ResponseBudget, RoleState, lease};

impl State {
    /// Applies changes of the source. Its records have the outcomes that they had there, because
    /// they meet the same keys, leases, alarms and permissions.
    pub(super) fn follow(
        &mut self,
        follow: Follow,
        position: u64,
        changes: &mut Changes,
    ) -> Result<Reply, ApplyError> {
        let mut revision = self.writer.revision();
        let is_new = self.role_state.role == Role::Primary;
        if is_new && !self.shared.is_empty(revision, &self.role_state) {
            return Err(Refusal::HasOwnData.into());
        }
        if follow.after != self.role_state.cursor {
            return Err(Refusal::OutOfOrder.into());
        }
        if self.lineage.is_held() {
            return Err(Conflict::Held.into());
        }
        for command in &follow.commands {
            if let Request::Copy(copied) = &command.request {
                revision = copied.revision_after(revision)?;
            }
        }
        if follow.loading {
            // Readers must not take a store whose users or leases have changed for a primary's.
            self.role_state.role = Role::Loading;
            self.shared.publish_role(self.role_state);
        }
        let loaded = self.writer.stamp().clone();
        for mut command in follow.commands {
            if command.stamp.is_empty() {
                command.stamp = loaded.clone();
            }
            let unanswered = &mut ResponseBudget::new(0);
            let _as_at_the_source =
                self.outcome(command, Log::Source, position, changes, unanswered)?;
        }
        self.role_state = RoleState {
            role: if follow.loading {
                Role::Loading
            } else {
                Role::Standby
            },
            cursor: follow.end,
            demoted_at: None,
            ..self.role_state
        };
        if follow.cluster_id != 0 {
            self.role_state.cluster_id = follow.cluster_id;
        }
        let lineage = self.lineage_mut();
        lineage.successor = None;
        if is_new {
            lineage.timeline = None;
        }
        if !follow.loading {
            lineage.whole_revision = 0;
        }
        Ok(self.done())
    }

    pub(super) fn copy(
        &mut self,
        mut copied: Copied,
        changes: &mut Changes,
    ) -> Result<Reply, Refusal> {
        copied.revision_after(self.writer.revision())?;
        copied.write(
            &mut self.writer,
            &self.shared.lease_table,
            &mut changes.leases,
        );
        if let Some((auth, alarms)) = copied.tables.take() {
            auth.apply(&mut self.writer, &self.shared.auth, &mut changes.auth);
            self.source_alarms.replace(&mut self.writer, &alarms);
        }
        changes.compacted = copied.compact(&mut self.writer).or(changes.compacted);
        Ok(self.done())
    }

    /// A late record is refused, because a promoted cluster may have granted the same lease ids.
    pub(super) fn remember(&mut self, facts: &SourceFacts) -> Result<Reply, Refusal> {
        if self.role_state.role == Role::Primary {
            return Err(Refusal::HasOwnData);
        }
        let ids = facts.ending_leases.iter().copied();
        lease::end(&mut self.writer, &self.shared.lease_table, ids);
        if facts.revision > self.lineage.source_revision {
            self.lineage_mut().source_revision = facts.revision;
        }
        Ok(self.done())
    }

    /// Gives a primary its first timeline. Only the first of several such records counts.
    pub(super) fn identify(&mut self, timeline: Timeline) -> Reply {
        let has_one = self.lineage.timeline.as_ref().is_some_and(|it| it.id != 0);
        if self.role_state.role == Role::Primary && !has_one {
            self.lineage_mut().timeline = Some(timeline);
        }
        self.done()
    }

    pub(super) fn step(
        &mut self,
        step: Step,
        position: u64,
        changes: &mut Changes,
    ) -> Result<Reply, ApplyError> {
        let (role, revision) = (self.role_state.role, self.writer.revision());
        match step {
            Step::Promotion(promotion) => {
                succession::at_standby(self.lineage_mut(), role, promotion)?;
            }
            Step::ForgetPromotion(id) => {
                self.lineage_mut().promotion.take_if(|it| it.id == id);
            }
            Step::TakeOver(take_over) => self.take_over(take_over, position, changes)?,
            Step::Successor(promotion) => self.switch_over(promotion, position, changes)?,
            Step::Resume(_) => self.resume(),
            Step::Hold(_) | Step::BeginLoad(_) | Step::SourceTimeline(_)
                if role == Role::Primary =>
            {
                return Err(Refusal::HasOwnData.into());
            }
            Step::Hold(_) if failpoint!(ForgetLostSource) => {}
            Step::Hold(reason) => self.lineage_mut().hold = reason,
            Step::BeginLoad(_) if role == Role::Loading => {}
            Step::BeginLoad(_) => self.lineage_mut().whole_revision = revision,
            Step::SourceTimeline(timeline) => {
                self.lineage_mut().timeline = Some(timeline).filter(|it| it.id != 0);
            }
        }
        Ok(self.done())
    }

    fn switch_over(
        &mut self,
        promotion: Promotion,
        position: u64,
        changes: &mut Changes,
    ) -> Result<(), Conflict> {
        let role = self.role_state.role;
        match succession::at_source(self.lineage_mut(), role, promotion)? {
            Writes::Unchanged => {}
            Writes::Stop => changes.demotes = true,
            // The demotion is in this same entry.
            Writes::Continue if role == Role::Primary => changes.demotes = false,
            Writes::Continue => self.accept_writes(self.writer.revision(), position, changes),
        }
        Ok(())
    }

    /// Promoting a primary changes nothing, so a repeated record bumps only once.
    fn take_over(
        &mut self,
        take_over: TakeOver,
        position: u64,
        changes: &mut Changes,
    ) -> Result<(), ApplyError> {
        let (role, whole) = (self.role_state.role, self.lineage.whole_revision);
        let promotion = self.lineage.promotion.as_ref();
        let has_begun =
            promotion.is_some_and(|it| (it.id, it.stage()) == (take_over.id, Stage::Begun));
        let mut last = self.writer.revision();
        match role {
            Role::Primary => return Ok(()),
            Role::Loading if !take_over.force || whole == 0 => {
                return Err(Refusal::StillLoading.into());
            }
            _ if !take_over.force && !has_begun => return Err(Conflict::Ended.into()),
            _ => {}
        }
        // A refusal must come before the first change.
        cluster_role::bumped(last + 1, take_over.bump_revision)?;
        if role == Role::Loading && last > whole && !failpoint!(PromoteHalfLoaded) {
            let (writer, lease_table) = (&mut self.writer, &self.shared.lease_table);
            roll_back(&self.store, writer, lease_table, whole, &mut changes.leases)?;
            writer.compact(writer.revision())?;
            (last, changes.compacted) = (whole, Some(writer.revision()));
        }
        let loss = HistoryLoss {
            timeline_id: take_over.id,
            bump_revision: take_over.bump_revision,
            keep_leases: !take_over.force,
        };
        self.continue_after(last, loss, changes)?;
        self.accept_writes(last, position, changes);
        Ok(())
    }

    /// The promotion of format 3. It undoes a demotion, and promotes a standby that has older
    /// members.
    pub(super) fn promote(
        &mut self,
        bump: u64,
        position: u64,
        changes: &mut Changes,
    ) -> Result<Reply, Refusal> {
        let is_undo = match self.role_state.role {
            Role::Primary => return Ok(self.done()),
            Role::Loading => return Err(Refusal::StillLoading),
            Role::Standby => false,
            Role::Demoted => bump == 0,
        };
        if is_undo {
            succession::may_undo(&self.lineage)?;
        } else if self.lineage.timeline.is_some() {
            // The undoing came too late. The timeline must not continue in two places.
            return Err(Conflict::NotSource.into());
        }
        let last = self.writer.revision();
        self.bump(bump, changes)?;
        self.accept_writes(last, position, changes);
        Ok(self.done())
    }

    /// Every way to the role of a primary ends here. So each one ends the promotion of a successor.
    fn accept_writes(&mut self, source_revision: i64, position: u64, changes: &mut Changes) {
        lease::clear_checkpoints(
            &mut self.writer,
            &self.shared.lease_table,
            &mut changes.leases,
        );
        self.source_alarms.replace(&mut self.writer, &[]);
        self.role_state = RoleState {
            role: Role::Primary,
            promoted_at: position,
            source_revision,
            demoted_at: None,
            ..self.role_state
        };
        let lineage = self.lineage_mut();
        succession::overrule(lineage);
        (lineage.promotion, lineage.whole_revision) = (None, 0);
        lineage.hold.clear();
        lineage.source_revision = 0;
    }

    pub(super) fn demote(&self, changes: &mut Changes) -> Result<Reply, Refusal> {
        match self.role_state.role {
            Role::Primary => changes.demotes = true,
            Role::Demoted => {}
            Role::Standby | Role::Loading => return Err(Refusal::NotDemotable),
        }
        Ok(self.done())
    }

    /// A standby forgets its timeline and its cursor, so only the comparison with a snapshot
    /// decides whether it follows.
    fn resume(&mut self) {
        let role = self.role_state.role;
        let lineage = self.lineage_mut();
        let stage = lineage.successor.as_ref().map(Promotion::stage);
        if role == Role::Primary && stage == Some(Stage::Forced) {
            // Only members of 0.7.0 and earlier propose the step for this case.
            succession::overrule(lineage);
        } else if lineage.is_held() {
            (lineage.hold, lineage.timeline) = (String::new(), None);
            self.role_state.cursor = None;
        }
    }
}
