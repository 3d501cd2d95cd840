//! The rules of a switchover, which ensure that at most one of a source and its standbys accepts
//! writes.
//!
//! ```text
//! standby   CHECKING ─► BEGUN ────────────────────────────► primary
//!                         │  ╲                          ╱
//! source                  │   BEGUN: demoted ─► COMMITTED
//!                         ▼        │                │
//! standby              ABORTED ────┴────────────────┴─► source ABORTED: primary again
//! ```
//! Each side changes its stage through its own log. The source may continue by itself until it has
//! committed, and the standby accepts writes only after that. The standby releases the source only
//! after it has stored ABORTED.

use keystead_proto::internal::{Promotion, Role, Stage};

use super::lineage::Lineage;
use super::timeline;
use crate::Conflict;

/// What a step does to a source's writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Writes {
    Unchanged,
    Stop,
    Continue,
}

/// Moves a standby's own promotion to the stage of `next`. A standby has one promotion, which a
/// repeated command continues.
pub(crate) fn at_standby(
    lineage: &mut Lineage,
    role: Role,
    next: Promotion,
) -> Result<(), Conflict> {
    if !matches!(role, Role::Standby | Role::Loading) {
        return Err(Conflict::NotStandby);
    }
    let current = lineage.promotion.as_ref();
    let is_same = current.is_some_and(|it| it.id == next.id);
    match (current.map(Promotion::stage), next.stage()) {
        (_, Stage::Checking | Stage::Begun) if lineage.is_held() => {
            return Err(Conflict::Held);
        }
        (None, Stage::Checking) => lineage.promotion = Some(next),
        (Some(Stage::Aborted), Stage::Checking) => return Err(Conflict::Aborting),
        (Some(_), Stage::Checking) => {}
        (_, Stage::Aborted) if !is_same => {}
        (Some(Stage::Checking), Stage::Aborted) => lineage.promotion = None,
        (Some(Stage::Checking | Stage::Begun), Stage::Begun) | (_, Stage::Aborted) if is_same => {
            lineage.promotion = Some(next);
        }
        _ => return Err(Conflict::Ended),
    }
    Ok(())
}

/// Moves the promotion of a source's standby to the stage of `next`.
pub(crate) fn at_source(
    lineage: &mut Lineage,
    role: Role,
    next: Promotion,
) -> Result<Writes, Conflict> {
    match (role, next.stage()) {
        (Role::Primary | Role::Demoted, _) => {}
        (_, Stage::Aborted) => return Ok(Writes::Unchanged),
        _ => return Err(Conflict::NotSource),
    }
    let current = lineage.successor.as_ref();
    let own = current.filter(|it| it.id == next.id).map(Promotion::stage);
    let other = current.filter(|it| it.id != next.id && it.stage() != Stage::Aborted);
    let other = other.filter(|_| !failpoint!(SwitchOverTwice));
    let is_older = |it| timeline::continues(it, next.id);
    let writes = match (next.stage(), own, other) {
        (Stage::Aborted, Some(Stage::Begun | Stage::Committed), _) => Writes::Continue,
        // The request that begins the promotion may still arrive.
        (Stage::Aborted, None, None) => Writes::Unchanged,
        (Stage::Aborted, ..) => return Ok(Writes::Unchanged),
        (Stage::Checking, ..) | (_, Some(Stage::Aborted), _) => return Err(Conflict::Ended),
        (Stage::Forced, ..) if lineage.timeline.as_ref().is_some_and(is_older) => {
            return Err(Conflict::Ended);
        }
        (Stage::Forced, ..) => Writes::Unchanged,
        (_, _, Some(other)) => return Err(switched_over(other)),
        (Stage::Begun, None, None) => Writes::Stop,
        (Stage::Begun, Some(_), None) => return Ok(Writes::Unchanged),
        (Stage::Committed, Some(_), None) if role == Role::Demoted => Writes::Unchanged,
        (Stage::Committed, ..) => return Err(Conflict::Ended),
    };
    lineage.successor = Some(next);
    Ok(writes)
}

/// Refuses to undo a demotion once the successor may have accepted writes, because revisions would
/// be used twice.
pub(crate) fn may_undo(lineage: &Lineage) -> Result<(), Conflict> {
    match &lineage.successor {
        Some(it) if matches!(it.stage(), Stage::Committed | Stage::Forced) => {
            Err(switched_over(it))
        }
        _ => Ok(()),
    }
}

/// Marks the successor's promotion as aborted in this cluster's own state.
pub(crate) fn overrule(lineage: &mut Lineage) {
    if let Some(successor) = &mut lineage.successor {
        successor.set_stage(Stage::Aborted);
    }
}

fn switched_over(successor: &Promotion) -> Conflict {
    Conflict::SwitchedOver(successor.client_urls.join(",").into())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use prost::Message;

    use super::*;

    /// A source and two standbys. The network may deliver every request late and repeatedly.
    #[derive(Clone, Debug, Default)]
    struct World {
        roles: [Role; 3],
        lineages: [Lineage; 3],
        /// The standby and the stage of each request that was sent to the source, and of those that
        /// it has accepted.
        sent: BTreeSet<(usize, Stage)>,
        accepted: BTreeSet<(usize, Stage)>,
    }

    const SOURCE: usize = 0;

    fn promotion(standby: usize, stage: Stage) -> Promotion {
        Promotion {
            id: standby as u64,
            stage: stage.into(),
            client_urls: Vec::new(),
        }
    }

    impl World {
        fn after(&self, change: impl FnOnce(&mut Self)) -> Self {
            let mut next = self.clone();
            change(&mut next);
            next
        }

        fn successors(&self) -> Vec<Self> {
            let mut next = vec![self.after(|it| it.roles[SOURCE] = Role::Demoted)];
            if self.roles[SOURCE] == Role::Demoted && may_undo(&self.lineages[SOURCE]).is_ok() {
                next.push(self.after(Self::continue_source));
            }
            for &(standby, stage) in &self.sent {
                next.push(self.after(|it| it.deliver(standby, stage)));
            }
            for standby in [1, 2] {
                for stage in [Stage::Checking, Stage::Begun, Stage::Aborted] {
                    next.push(self.after(|it| it.advance(standby, stage)));
                }
                if self.accepted.contains(&(standby, Stage::Begun)) {
                    next.push(self.after(|it| it.sent.extend([(standby, Stage::Committed)])));
                }
                if self.accepted.contains(&(standby, Stage::Committed))
                    && self.stage(standby) == Some(Stage::Begun)
                {
                    next.push(self.after(|it| it.roles[standby] = Role::Primary));
                }
            }
            next
        }

        fn stage(&self, standby: usize) -> Option<Stage> {
            self.lineages[standby]
                .promotion
                .as_ref()
                .map(Promotion::stage)
        }

        fn advance(&mut self, standby: usize, stage: Stage) {
            let (lineage, role) = (&mut self.lineages[standby], self.roles[standby]);
            let advanced = at_standby(lineage, role, promotion(standby, stage));
            if advanced.is_ok() && stage != Stage::Checking && self.stage(standby) == Some(stage) {
                self.sent.insert((standby, stage));
            }
        }

        fn deliver(&mut self, standby: usize, stage: Stage) {
            let (lineage, role) = (&mut self.lineages[SOURCE], self.roles[SOURCE]);
            match at_source(lineage, role, promotion(standby, stage)) {
                Ok(Writes::Stop) => self.roles[SOURCE] = Role::Demoted,
                Ok(Writes::Continue) => self.continue_source(),
                Ok(Writes::Unchanged) => {}
                Err(_) => return,
            }
            self.accepted.insert((standby, stage));
        }

        fn continue_source(&mut self) {
            self.roles[SOURCE] = Role::Primary;
            overrule(&mut self.lineages[SOURCE]);
        }
    }

    #[test]
    fn no_order_of_promotions_aborts_and_undoing_makes_two_primaries() {
        let mut unvisited = vec![World {
            roles: [Role::Primary, Role::Standby, Role::Standby],
            ..World::default()
        }];
        let (mut seen, mut ends) = (BTreeSet::new(), BTreeSet::new());
        while let Some(world) = unvisited.pop() {
            let lineages = world.lineages.each_ref().map(Message::encode_to_vec);
            if seen.insert((
                world.roles,
                lineages,
                world.sent.clone(),
                world.accepted.clone(),
            )) {
                let primaries =
                    Vec::from_iter((0..3).filter(|it| world.roles[*it] == Role::Primary));
                assert!(primaries.len() <= 1, "{world:#?}");
                ends.extend(primaries);
                unvisited.extend(world.successors());
            }
        }
        assert_eq!(ends.len(), 3, "each cluster can become the primary");
    }
}
