//! Switchovers, timelines, holds, and what a forced promotion or a recovery does to leases and to
//! an unfinished load.

use keystead_mvcc::Read;
use keystead_proto::internal::role_step::Step;
use keystead_proto::internal::{
    CopiedRow, Copy as CopyRecord, HistoryLoss, LaterRecordKind, Promotion, Record, RecordKind,
    Role, RoleStep, SourceFacts, Stage, TakeOver, Timeline,
};
use keystead_state::Requests;

use crate::auth_records::by_member;
use crate::machine::Machine;
use crate::records::*;
use crate::standby_records::*;

const SWITCHED_OVER: &str = r#"Conflict(SwitchedOver("standby-1"))"#;
const ENDED: &str = "Conflict(Ended)";

fn step(step: Step) -> Record {
    by_member(record(RecordKind::RoleStep, &RoleStep { step: Some(step) }))
}

fn promotion(id: u64, stage: Stage) -> Promotion {
    Promotion {
        id,
        stage: stage.into(),
        client_urls: vec![format!("standby-{id}")],
    }
}

fn successor(id: u64, stage: Stage) -> Record {
    step(Step::Successor(promotion(id, stage)))
}

fn own(id: u64, stage: Stage) -> Record {
    step(Step::Promotion(promotion(id, stage)))
}

fn take_over(id: u64, force: bool, bump_revision: u64) -> Record {
    step(Step::TakeOver(TakeOver {
        id,
        force,
        bump_revision,
    }))
}

fn recovery(bump_revision: u64, keep_leases: bool) -> Record {
    let loss = HistoryLoss {
        timeline_id: 9,
        bump_revision,
        keep_leases,
    };
    by_member(record(LaterRecordKind::Recovery, &loss))
}

fn first_timeline(id: u64) -> Timeline {
    Timeline {
        history: id,
        id,
        ancestors: Vec::new(),
    }
}

/// The ids of the timeline and of its ancestors, each of those with its last revision.
fn timeline(machine: &Machine) -> (u64, Vec<(u64, i64)>) {
    let timeline = machine.reader.timeline().expect("a timeline");
    let ancestors = timeline.ancestors.iter();
    let ancestors = ancestors.map(|it| (it.id, it.last_revision));
    (timeline.id, ancestors.collect())
}

#[test]
fn a_source_switches_over_to_one_successor() {
    let mut source = Machine::new();
    source.script([
        (successor(1, Stage::Committed), ENDED),
        (successor(1, Stage::Begun), "@1"),
        (put("a", "v"), "NotPrimary(Demoted)"),
    ]);
    source.restart().script([
        (successor(2, Stage::Begun), SWITCHED_OVER),
        (successor(2, Stage::Aborted), "@1"),
        (successor(1, Stage::Committed), "@1"),
        (successor(1, Stage::Begun), "@1"),
        (promote(0), SWITCHED_OVER),
        (put("a", "v"), "NotPrimary(Demoted)"),
    ]);
}

#[test]
fn whatever_lets_a_source_write_again_ends_the_promotion() {
    for resume in [
        promote(0),
        successor(1, Stage::Aborted),
        take_over(9, true, 0),
    ] {
        let mut source = Machine::new();
        source.script([
            (successor(1, Stage::Begun), "@1"),
            (resume, "@1"),
            (successor(1, Stage::Committed), ENDED),
            (successor(1, Stage::Begun), ENDED),
            (put("a", "v"), "@2"),
            (successor(2, Stage::Begun), "@2"),
        ]);
    }
    let mut source = Machine::new();
    source.entry(&[successor(1, Stage::Begun), successor(1, Stage::Aborted)]);
    assert_eq!(source.reader.role(), Role::Primary);
}

#[test]
fn a_standby_takes_over_only_with_a_promotion_that_has_begun_and_was_not_aborted() {
    let mut standby = Machine::new();
    feed(&mut standby, &[grant(7, 10), put("a", "v")]);
    standby.script([
        (step(Step::SourceTimeline(first_timeline(5))), "@2"),
        (own(1, Stage::Checking), "@2"),
        (take_over(1, false, 0), ENDED),
        (own(1, Stage::Begun), "@2"),
        (own(1, Stage::Aborted), "@2"),
        (take_over(1, false, 0), ENDED),
        (own(1, Stage::Begun), ENDED),
        (own(2, Stage::Checking), "Conflict(Aborting)"),
        (step(Step::ForgetPromotion(1)), "@2"),
        (own(2, Stage::Checking), "@2"),
        (own(2, Stage::Begun), "@2"),
        (promote(0), "Conflict(NotSource)"),
        (take_over(2, false, 0), "@2"),
        (own(2, Stage::Aborted), "Conflict(NotStandby)"),
    ]);
    let standby = standby.restart();
    assert_eq!(timeline(&standby), (2, vec![(5, 2)]));
    assert!(!standby.reader.lease_is_ending(7));
}

#[test]
fn a_primary_keeps_its_first_timeline_and_yields_only_to_a_later_one() {
    let identify = |id| by_member(record(RecordKind::Timeline, &first_timeline(id)));
    let mut source = Machine::new();
    source.script([
        (identify(5), "@1"),
        (identify(6), "@1"),
        (successor(5, Stage::Forced), ENDED),
        (successor(1, Stage::Forced), "@1"),
        (put("a", "v"), "@2"),
        (successor(2, Stage::Begun), SWITCHED_OVER),
        (step(Step::Resume(true)), "@2"),
        (successor(1, Stage::Forced), ENDED),
    ]);
    assert_eq!(timeline(&source), (5, vec![]));
}

#[test]
fn a_held_standby_follows_nothing_until_it_is_resumed() {
    let mut standby = Machine::new();
    feed(&mut standby, &[put("a", "v")]);
    standby.script([(step(Step::Hold("lost".into())), "@2")]);
    let mut standby = standby.restart();
    standby.script([
        (
            follow(&standby, &[delete("a", "")], false),
            "Conflict(Held)",
        ),
        (own(1, Stage::Checking), "Conflict(Held)"),
        (step(Step::Resume(true)), "@2"),
    ]);
    assert_eq!(standby.reader.role_state().cursor, None);
    feed(&mut standby, &[delete("a", "")]);
}

#[test]
fn the_leases_from_before_a_forced_promotion_are_ending_until_they_are_revoked() {
    let mut standby = Machine::new();
    feed(&mut standby, &[grant(7, 10), grant(8, 10)]);
    standby.entry(&[take_over(1, true, 100), revoke(8), grant(8, 10)]);
    let standby = standby.restart();
    let ending = [7, 8].map(|id| standby.reader.lease_is_ending(id));
    assert_eq!(ending, [true, false]);
}

#[test]
fn a_standby_remembers_the_ending_leases_and_the_highest_revision_of_its_source() {
    let facts = |lease, revision| {
        let facts = SourceFacts {
            ending_leases: vec![lease],
            revision,
        };
        by_member(record(LaterRecordKind::SourceFacts, &facts))
    };
    let mut standby = Machine::new();
    feed(&mut standby, &[grant(7, 10), grant(8, 10)]);
    standby.entry(&[facts(7, 500), facts(9, 400)]);
    let mut standby = standby.restart();
    assert_eq!(standby.reader.lineage().source_revision, 500);

    let begun = [own(1, Stage::Checking), own(1, Stage::Begun)];
    standby.entry(&begun);
    standby.entry(&[take_over(1, false, 0), grant(9, 10)]);
    standby.script([(facts(8, 600), "HasOwnData")]);
    let ending = [7, 8, 9].map(|id| standby.reader.lease_is_ending(id));
    assert_eq!(ending, [true, false, false]);
    assert_eq!(standby.reader.lineage().source_revision, 0);
}

#[test]
fn a_forced_promotion_during_a_load_returns_to_the_last_whole_state() {
    for bump in [0, 100] {
        let mut standby = Machine::new();
        let old = [put("changed", "old"), put_leased("deleted", "old", 7)];
        feed(&mut standby, &[grant(7, 10), put("kept", "old")]);
        feed(&mut standby, &old);
        standby.script([(step(Step::BeginLoad(true)), "@4")]);
        let load = |standby: &Machine, rows| {
            let rows = CopyRecord {
                rows,
                ..CopyRecord::default()
            };
            follow(standby, &[copy(&rows)], true)
        };
        let deletion = CopiedRow {
            tombstone: true,
            ..created("deleted", 5, 0)
        };
        standby.entry(&[load(&standby, vec![deletion, created("changed", 20, 0)])]);
        let mut standby = standby.restart();
        standby.script([(step(Step::BeginLoad(true)), "@20")]);
        assert_eq!(standby.reader.whole_revision(), Some(4));
        let last = load(&standby, vec![created("new", 30, 0)]);
        standby.entry(&[last, take_over(1, true, bump)]);

        let standby = standby.restart();
        let revision = 31 + bump as i64;
        assert_eq!(
            standby.range(&range_of("\0", "\0")),
            format!("@{revision} #3 changed=old[3.31.1] deleted=old[4.31.1]~7 kept=old[2.2.1]")
        );
        assert_eq!(standby.reader.lease_keys(7), ["deleted"]);
        assert_eq!(standby.reader.store().compacted(), revision);
        assert_eq!(timeline(&standby), (1, vec![(0, 4)]));
    }
}

#[test]
fn a_first_load_has_no_whole_state() {
    let mut standby = Machine::new();
    standby.script([
        (follow(&standby, &[], true), "@1"),
        (step(Step::BeginLoad(true)), "@1"),
        (take_over(1, true, 100), "StillLoading"),
    ]);
    assert_eq!(standby.reader.whole_revision(), None);
}

#[test]
fn a_primary_refuses_the_steps_of_a_standby() {
    Machine::new().script([
        (step(Step::Hold("lost".into())), "HasOwnData"),
        (step(Step::BeginLoad(true)), "HasOwnData"),
        (step(Step::SourceTimeline(first_timeline(5))), "HasOwnData"),
    ]);
}

#[test]
fn a_load_without_rows_is_promoted_only_by_force_and_compacts_nothing() {
    let mut standby = Machine::new();
    feed(&mut standby, &[grant(7, 10), put("a", "v"), put("b", "v")]);
    standby.entry(&[step(Step::BeginLoad(true)), follow(&standby, &[], true)]);
    let forced = Requests::read(&[take_over(1, true, 0)]).expect("sound");
    assert_eq!(standby.state.estimate_keys(&forced), 3);

    standby.script([
        (take_over(1, false, 0), "StillLoading"),
        (take_over(1, true, (1 << 62) - 3), "BumpTooLarge"),
    ]);
    assert_eq!(standby.apply_all(forced).compacted, None);
    assert_eq!(standby.reader.role_state().source_revision, 3);
}

#[test]
fn a_source_confirms_a_switchover_only_after_it_has_stopped_writing() {
    let mut source = Machine::new();
    let applied = source.entry(&[successor(1, Stage::Begun), successor(1, Stage::Committed)]);
    assert_eq!(show(&applied.outcomes[1]), ENDED);

    source.script([(successor(1, Stage::Committed), "@1")]);
}

#[test]
fn a_recovery_branches_the_history_of_a_primary() {
    for (bump, keep_leases, compacted) in [
        (100, false, Some(102)),
        (0, false, None),
        (u64::MAX, true, Some(1 << 62)),
    ] {
        let mut primary = Machine::new();
        let identify = by_member(record(RecordKind::Timeline, &first_timeline(5)));
        primary.entry(&[identify, grant(7, 10), put("a", "v")]);
        assert_eq!(
            primary.entry(&[recovery(bump, keep_leases)]).compacted,
            compacted
        );

        let primary = primary.restart();
        assert_eq!(primary.reader.lease_is_ending(7), !keep_leases);
        assert_eq!(timeline(&primary), (9, vec![(5, 2)]));
    }
}

#[test]
fn a_recovery_leaves_the_revisions_of_other_roles_and_begins_no_first_timeline() {
    let (mut standby, mut demoted, mut primary) = (Machine::new(), Machine::new(), Machine::new());
    feed(&mut standby, &[put("a", "v")]);
    standby.script([(recovery(100, false), "@2")]);
    demoted.script([(demote(), "@1"), (recovery(100, false), "@1")]);
    primary.script([(recovery(100, false), "@101")]);
    assert_eq!(primary.reader.lineage().timeline, None);
}
