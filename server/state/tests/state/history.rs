//! Times and authors: which revisions have them, for how long, and what they respond.

use std::time::Duration;

use keystead_proto::history::{Cause, ChangesRequest};
use keystead_proto::internal::{Author, Record};
use keystead_state::history::{changes, revision_at, revision_before};
use keystead_state::{Format, Requests};
use proptest::prelude::*;

use crate::auth_records::by_member;
use crate::machine::Machine;
use crate::records::{compact, delete, grant, put, put_leased, revoke};
use crate::standby_records::{copy, created, follow};

fn at(time_ms: i64, record: Record) -> Record {
    let author = Some(Author {
        time_ms,
        ..Author::default()
    });
    Record { author, ..record }
}

fn apply(machine: &mut Machine, records: &[Record]) {
    let requests = Requests::read(records).expect("records");
    machine.apply_all(requests.in_format(Format::AUTHORS));
}

fn every_key() -> ChangesRequest {
    ChangesRequest {
        key: "\0".into(),
        range_end: "\0".into(),
        ..ChangesRequest::default()
    }
}

/// The revision, the time and the cause of each change, newest first.
fn authors(machine: &Machine) -> Vec<(i64, Option<(i64, Cause)>)> {
    let listed = changes(&machine.reader, &every_key()).expect("a listing");
    let listed = listed.changes.into_iter();
    listed
        .map(|it| (it.revision, it.author.map(|it| (it.time_ms, it.cause()))))
        .collect()
}

#[test]
fn an_author_lives_as_long_as_its_row() {
    let mut machine = Machine::new();
    let records = [
        at(10, put("kept", "v")),
        grant(7, 60),
        at(20, put_leased("leased", "v", 7)),
        at(30, by_member(revoke(7))),
        at(40, put("other", "v")),
    ];
    apply(&mut machine, &records);
    let [first, leased, last] = [10, 20, 40].map(|time| Some((time, Cause::Request)));
    let expired = Some((30, Cause::LeaseExpired));
    let mut machine = machine.restart();
    assert_eq!(
        authors(&machine),
        [(5, last), (4, expired), (3, leased), (2, first)]
    );
    apply(&mut machine, &[compact(5)]);
    assert_eq!(authors(&machine), [(5, last), (2, first)]);
    machine.flusher.flush(machine.position).expect("flushes");
    while !machine.flusher.compact_step().expect("compacts").done {}
    machine.flusher.defragment().expect("defragments");
    assert_eq!(authors(&machine.restart()), [(5, last), (2, first)]);
}

#[test]
fn a_cluster_of_an_older_format_stores_no_author_of_its_source() {
    let mut standby = Machine::new();
    let mut row = created("copied", 3, 0);
    row.stamp = "stamped".into();
    let rows = keystead_proto::internal::Copy {
        rows: vec![row],
        ..Default::default()
    };
    standby.entry(&[follow(
        &standby,
        &[at(10, put("k", "v")), copy(&rows)],
        false,
    )]);
    let rows = standby
        .reader
        .store()
        .events(2, 3, usize::MAX)
        .expect("rows");
    assert_eq!(
        Vec::from_iter(rows.iter().map(|row| row.stamp.len())),
        [0, 0]
    );
}

#[test]
fn a_standby_keeps_the_authors_of_its_source_and_dates_the_rest() {
    let mut standby = Machine::new();
    let source = [put("old", "v"), at(10, put("new", "v"))];
    let record = at(99, follow(&standby, &source, false));
    apply(&mut standby, &[record]);
    let expected = [
        (3, Some((10, Cause::Request))),
        (2, Some((99, Cause::Load))),
    ];
    assert_eq!(authors(&standby), expected);
}

#[test]
fn a_time_gives_its_revision_or_says_that_it_is_not_known() {
    let found = |machine: &Machine, time_ms| {
        let found = revision_at(&machine.reader, time_ms).expect("a response");
        (found.revision, found.known_from_ms)
    };
    let mut machine = Machine::new();
    apply(
        &mut machine,
        &[10, 20, 20, 30].map(|ms| at(ms, put("k", "v"))),
    );
    let responses = [9, 10, 19, 20, 99].map(|ms| found(&machine, ms).0);
    assert_eq!(responses, [1, 2, 2, 4, 5]);
    apply(&mut machine, &[compact(4)]);
    assert_eq!([19, 20].map(|ms| found(&machine, ms)), [(0, 20), (4, 0)]);

    let mut upgraded = Machine::new();
    upgraded.entry(&[put("k", "v")]);
    assert_eq!(found(&upgraded, 5), (0, 0));
    apply(&mut upgraded, &[at(10, put("k", "v"))]);
    assert_eq!([9, 10].map(|ms| found(&upgraded, ms)), [(0, 10), (3, 0)]);

    let mut loaded = Machine::new();
    let record = at(10, follow(&loaded, &[put("k", "v")], false));
    apply(&mut loaded, &[record]);
    assert_eq!(found(&loaded, 9), (0, 10), "the source was not empty then");
}

#[test]
fn a_span_of_history_is_not_used_up_by_a_stop_or_a_jump_of_the_clock() {
    let before_newest = |machine: &Machine| {
        let [span, max_pause] = [30, 10].map(Duration::from_millis);
        revision_before(&machine.reader, 7, span, max_pause).expect("readable")
    };
    // The times of the revisions 2 to 7, where 0 stands for none.
    for (case, times_ms, expected) in [
        ("steady", [10, 20, 30, 40, 50, 60], Some(4)),
        ("bursts", [10, 10, 20, 20, 30, 40], Some(3)),
        ("young", [10, 11, 12, 20, 30, 39], None),
        ("stop or jump", [10, 20, 30, 40, 50, 9000], Some(4)),
        ("young before a stop", [10, 11, 12, 13, 14, 9000], None),
        ("set back", [910, 920, 930, 940, 10, 20], None),
        ("briefly wrong", [910, 911, 912, 1, 2, 913], None),
        ("upgraded", [0, 0, 0, 40, 50, 60], None),
    ] {
        let mut machine = Machine::new();
        let records = times_ms.map(|time_ms| match time_ms {
            0 => put("k", "v"),
            _ => at(time_ms, put("k", "v")),
        });
        apply(&mut machine, &records);
        assert_eq!(before_newest(&machine), expected, "{case}");
        apply(&mut machine, &[compact(4)]);
        assert_eq!(before_newest(&machine), None, "{case}, compacted");
    }
}

#[test]
fn a_page_ends_at_its_limit_or_with_the_change_that_reaches_a_megabyte() {
    let mut machine = Machine::new();
    apply(&mut machine, &vec![put(&"k".repeat(400_000), "v"); 4]);
    for (min_revision, limit, expected) in
        [(0, 0, (3, true)), (4, 1, (1, true)), (4, 2, (2, false))]
    {
        let request = ChangesRequest {
            min_revision,
            limit,
            ..every_key()
        };
        let page = changes(&machine.reader, &request).expect("a page");
        assert_eq!((page.changes.len(), page.more), expected);
    }
}

#[test]
fn responses_report_whether_the_cluster_records_authors() {
    let mut machine = Machine::new();
    for expected in [false, true] {
        let listed = changes(&machine.reader, &every_key()).expect("a page");
        let found = revision_at(&machine.reader, 0).expect("a response");
        assert_eq!([listed.enabled, found.enabled], [expected; 2]);
        apply(&mut machine, &[]);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    #[test]
    fn pages_of_any_size_list_what_a_watch_reports(steps: Vec<(u8, bool)>, limit in 1..9_u32) {
        let mut machine = Machine::new();
        let records = steps.iter().map(|(key, is_put)| match is_put {
            true => put(&format!("{}", key % 8), "v"),
            false => delete(&format!("{}", key % 8), "9"),
        });
        apply(&mut machine, &Vec::from_iter(records));
        let (mut request, mut listed) = (ChangesRequest { limit, ..every_key() }, Vec::new());
        loop {
            let page = changes(&machine.reader, &request).expect("a page");
            listed.extend(page.changes.iter().map(|it| (it.revision, it.index, it.deleted)));
            match listed.last() {
                Some(last) if page.more => (request.before_revision, request.before_index) = (last.0, last.1),
                _ => break,
            }
        }
        let rows = machine.reader.store().events(1, i64::MAX, usize::MAX).expect("rows");
        let rows = rows.iter().rev().map(|it| (it.revision.main, it.revision.sub, it.tombstone));
        prop_assert_eq!(listed, Vec::from_iter(rows));
    }
}
