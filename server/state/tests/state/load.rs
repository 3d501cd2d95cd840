//! Loads of snapshots: a standby reaches the state of its source across compactions and
//! interruptions, or refuses.

use bytes::Bytes;
use keystead_mvcc::{Options, Read};
use keystead_proto::internal::{CopiedRow, Copy as CopyRecord, Record, Role};
use keystead_state::load::{Comparison, LoadError, SourceRow};
use keystead_state::{AuthChange, SnapshotTables};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::auth_records::*;
use crate::machine::{Machine, any_options};
use crate::records::*;
use crate::standby_records::*;

/// Removes the compacted rows of a store.
fn remove_compacted(machine: &mut Machine) {
    while {
        machine.flusher.flush(machine.position).expect("a flush");
        !machine.flusher.compact_step().expect("a step").done
    } {}
}

/// The copies that bring `standby` to the state of `source`.
fn difference(standby: &Machine, source: &mut Machine) -> Result<Vec<CopyRecord>, LoadError> {
    source.flusher.flush(source.position).expect("a flush");
    let mut export = source.reader.store().export()?;
    let rows = export.rows(usize::MAX)?;
    let rows = rows.iter().map(|row| SourceRow {
        stamp: &row.stamp,
        revision: row.revision,
        tombstone: row.tombstone,
        payload: &row.payload,
    });
    let mut comparison = Comparison::new(standby.reader.clone(), export.cut().compacted);
    rows.clone().try_for_each(|row| comparison.row(row))?;
    let mut copies = comparison.finish(&SnapshotTables::read(export.tables()).expect("tables"))?;
    let mut all = copies.first();
    all.extend(rows.filter_map(|row| copies.row(row)));
    all.push(copies.last());
    Ok(all)
}

/// Applies at most `limit` copies of a load.
fn load_some(standby: &mut Machine, source: &mut Machine, limit: usize) -> Result<(), LoadError> {
    let copies = difference(standby, source)?;
    for (at, next) in copies.iter().enumerate().take(limit) {
        let follow = follow(standby, &[copy(next)], at + 1 < copies.len());
        standby.apply(follow).expect("the copies are in order");
    }
    Ok(())
}

#[track_caller]
fn load(standby: &mut Machine, source: &mut Machine) {
    load_some(standby, source, usize::MAX).expect("the same history");
    assert_eq!(standby.reader.role(), Role::Standby);
    assert_eq!(contents(standby), contents(source));
}

/// A put that fills a copy by itself.
fn large(key: &str) -> Record {
    let mut put = put_of(key, "");
    put.value = Bytes::from(vec![b'v'; 512 << 10]);
    let put = record(keystead_proto::internal::RecordKind::Put, &put);
    by("root", 1000, put)
}

fn machine(records: &[Record]) -> Machine {
    let mut machine = Machine::new();
    machine.entry(records);
    machine
}

#[test]
fn only_the_missing_rows_travel_and_keys_whose_tombstones_are_gone_are_deleted() {
    let mut source = machine(&[put("kept", "v"), put("gone", "v"), put("back", "v")]);
    let mut standby = Machine::new();
    load(&mut standby, &mut source);
    source.entry(&[
        delete("gone", ""),
        delete("back", ""),
        put("new", "v"),
        compact(7),
        put("back", "w"),
    ]);
    remove_compacted(&mut source);
    let rows = difference(&standby, &mut source)
        .expect("the same history")
        .into_iter()
        .flat_map(|copy| copy.rows);
    let rows: Vec<_> = rows.map(|row| (row.main, row.tombstone)).collect();
    assert_eq!(rows, [(5, true), (5, true), (7, false), (8, false)]);
    load(&mut standby, &mut source);
}

#[test]
fn a_store_with_another_history_is_refused() {
    let (a, b, c) = (|| put("a", "v"), || put("b", "v"), || put("c", "v"));
    let b_and_c = if_then_else([], ["b", "c"].map(|key| op(put_of(key, "v"))), []);
    for (own, theirs, expected) in [
        (
            vec![a(), b()],
            vec![a()],
            "Behind { snapshot: 2, store: 3 }",
        ),
        (vec![a(), b()], vec![a(), c(), b()], "Contradicts(3)"),
        (
            vec![a(), txn(&b_and_c)],
            vec![a(), b(), compact(3)],
            "Contradicts(3)",
        ),
        (
            vec![a(), b()],
            vec![a(), c(), b(), compact(4)],
            "Contradicts(3)",
        ),
        (
            vec![a(), b(), compact(3)],
            vec![a(), put("a", "w"), c()],
            "Contradicts(3)",
        ),
        (
            vec![a(), delete("a", "")],
            vec![a(), b(), delete("b", ""), c(), compact(5)],
            "Contradicts(2)",
        ),
    ] {
        let mut source = machine(&theirs);
        remove_compacted(&mut source);
        let refused = difference(&machine(&own), &mut source).expect_err(expected);
        assert_eq!(format!("{refused:?}"), expected);
    }
}

#[test]
fn after_a_forced_promotion_the_old_primary_follows_only_if_no_write_was_lost() {
    for bump in [1, 1000] {
        let mut successor = Machine::new();
        feed(&mut successor, &[put("a", "v"), put("b", "v")]);
        successor.entry(&[
            promote(bump),
            delete("b", ""),
            put("c", "v"),
            compact(5 + bump as i64),
        ]);
        remove_compacted(&mut successor);
        let mut complete = machine(&[put("a", "v"), put("b", "v"), demote()]);
        load(&mut complete, &mut successor);
        load(&mut complete, &mut successor);
        let ahead = machine(&[put("a", "v"), put("b", "v"), put("lost", "v"), demote()]);
        let refused = difference(&ahead, &mut successor);
        assert!(
            matches!(refused, Err(LoadError::Contradicts(4))),
            "{refused:?}"
        );
    }
}

#[test]
fn keys_that_a_restore_with_a_bump_has_lost_do_not_count_as_deleted() {
    let bump = CopyRecord {
        rows: vec![CopiedRow {
            main: 1002,
            ..CopiedRow::default()
        }],
        compacted: 1002,
        ..CopyRecord::default()
    };
    let mut restored = Machine::new();
    feed(&mut restored, &[put("a", "v")]);
    feed(&mut restored, &[copy(&bump)]);
    let mut standby = Machine::new();
    feed(&mut standby, &[put("a", "v")]);
    difference(&standby, &mut restored).expect("no key was lost");
    feed(&mut standby, &[put("lost", "v")]);
    let refused = difference(&standby, &mut restored);
    assert!(
        matches!(refused, Err(LoadError::Contradicts(3))),
        "{refused:?}"
    );

    // For a standby that has the bump, a missing key was deleted after it.
    let mut current = Machine::new();
    load(&mut current, &mut restored);
    feed(
        &mut restored,
        &[delete("a", ""), put("b", "v"), compact(1004)],
    );
    remove_compacted(&mut restored);
    load(&mut current, &mut restored);
}

#[test]
fn a_copy_ends_with_the_revision_that_reaches_half_a_megabyte() {
    let value = "v".repeat(200 << 10);
    let pair = if_then_else([], ["a", "b"].map(|key| op(put_of(key, &value))), []);
    let mut source = machine(&vec![txn(&pair); 5]);
    let standby = Machine::with_options(&Options::default());
    let copies = difference(&standby, &mut source).expect("the same history");
    assert_eq!(
        Vec::from_iter(copies.iter().map(|it| it.rows.len())),
        [0, 4, 4, 2]
    );
}

#[test]
fn a_load_adds_changes_and_ends_leases_and_brings_the_sources_alarms() {
    use keystead_proto::etcdserverpb::{AlarmType, alarm_request::AlarmAction};
    let mut source = machine(&[1, 2, 3, 4, 5].map(|id| grant(id, 10)));
    let mut standby = Machine::new();
    load(&mut standby, &mut source);

    let no_space = alarm(AlarmAction::Activate, 1, AlarmType::Nospace);
    source.entry(&[revoke(1), revoke(2), grant(2, 20), no_space]);
    load(&mut standby, &mut source);
    feed(&mut standby, &[put("refused", "v")]);
    assert_eq!(standby.reader.store().current(), 1);
}

#[test]
fn a_load_revokes_only_the_tokens_that_the_source_has_revoked() {
    use AuthChange::{Disabled, Enabled, Replaced, TokensRevoked};
    let (mut source, mut standby) = (machine_with_auth(), Machine::new());
    let revoked = |user: &str| TokensRevoked { user: user.into() };

    for (record, expected) in [
        (put("a", "v"), vec![Enabled, Replaced]),
        (put("a", "v"), vec![]),
        (revoke_permission("team", "a", "c"), vec![Replaced]),
        (role_delete("team"), vec![Replaced]),
        (
            change_password("ann", "bmV3"),
            vec![revoked("ann"), Replaced],
        ),
        (user_delete("bob"), vec![revoked("bob"), Replaced]),
        (disable(), vec![Disabled, Replaced]),
    ] {
        source.apply(by_member(record)).expect("accepted");
        let copies = difference(&standby, &mut source).expect("the same history");
        let copies = Vec::from_iter(copies.iter().map(copy));
        let applied = standby.entry(&[follow(&standby, &copies, false)]);
        assert_eq!(applied.auth_changes, expected);
        assert_eq!(contents(&standby), contents(&source));
    }
}

#[test]
fn a_snapshot_without_a_row_at_its_compaction_still_moves_the_revision() {
    let mut standby = Machine::new();
    let tables = SnapshotTables::read(&[]).expect("tables");
    for skips in [true, false] {
        let copies = Comparison::new(standby.reader.clone(), 9).finish(&tables);
        let copies = copies.expect("the same history");
        assert_eq!(copies.skips_revisions(), skips);

        feed(&mut standby, &[copy(&copies.last())]);
        let store = standby.reader.store();
        assert_eq!((store.current(), store.compacted()), (9, 9));
    }
}

/// What happens between two looks of the standby at its source.
#[derive(Clone, Debug)]
struct Round {
    records: Vec<Record>,
    /// The source compacts this far below its revision.
    compaction: Option<i64>,
    removes_rows: bool,
    /// The load is interrupted after this many copies.
    copies: usize,
}

fn a_round() -> impl Strategy<Value = Round> {
    let large = prop::sample::select(vec!["a", "b"]).prop_map(large);
    let records = vec(prop_oneof![12 => a_source_record(), 1 => large], 0..16);
    let copies = prop_oneof![1..5usize, Just(usize::MAX)];
    (
        records,
        prop::option::of(0..4i64),
        prop::bool::weighted(0.8),
        copies,
    )
        .prop_map(|(records, compaction, removes_rows, copies)| Round {
            records,
            compaction,
            removes_rows,
            copies,
        })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, ..ProptestConfig::default() })]

    #[test]
    fn a_loaded_standby_equals_its_source_and_can_follow_it(
        options in any_options(),
        rounds in vec(a_round(), 1..5),
        later in vec(a_source_record(), 0..12),
    ) {
        let (mut source, mut standby) = (Machine::new(), Machine::with_options(&options));
        for round in rounds {
            source.entry(&round.records);
            let current = source.reader.store().current();
            source.entry(&Vec::from_iter(round.compaction.map(|back| compact((current - back).max(1)))));
            if round.removes_rows {
                remove_compacted(&mut source);
            }
            load_some(&mut standby, &mut source, round.copies).expect("the same history");
            remove_compacted(&mut standby);
            standby = standby.restart();
        }
        load(&mut standby, &mut source);
        source.entry(&later);
        feed(&mut standby, &later);
        prop_assert_eq!(contents(&standby), contents(&source));
    }
}
