//! Estimates of the rows that a log entry reads from the store's file.

use keystead_mvcc::Options;
use keystead_proto::etcdserverpb::compare::CompareResult::Equal;
use keystead_proto::etcdserverpb::compare::TargetUnion::{Value, Version};
use keystead_proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest};
use keystead_proto::internal::{Record, RecordKind};
use keystead_state::{Requests, stored_rows};

use crate::machine::Machine;
use crate::records::*;
use crate::standby_records::follow;

/// The keys `a`, `b` and `c` are only in the file.
fn restarted() -> Machine {
    let mut machine = Machine::with_options(&Options::default());
    machine.entry(&["a", "b", "c"].map(|key| put(key, "v")));
    machine.restart()
}

fn estimate(machine: &Machine, record: Record) -> u64 {
    let requests = Requests::read(&[record]).expect("sound");
    stored_rows(machine.reader.store(), &requests)
}

fn at(revision: i64, key: &str, end: &str) -> RangeRequest {
    RangeRequest {
        revision,
        ..range_of(key, end)
    }
}

#[test]
fn only_operations_that_need_values_read_rows() {
    let machine = restarted();
    let put = |prev_kv, ignore_value| PutRequest {
        prev_kv,
        ignore_value,
        ..put_of("a", "")
    };
    let delete = |prev_kv| DeleteRangeRequest {
        prev_kv,
        ..delete_of("a", "z")
    };
    let range = |limit, count_only| RangeRequest {
        limit,
        count_only,
        ..range_of("a", "z")
    };

    for (operation, rows) in [
        (op(put(false, false)), 0),
        (op(put(true, false)), 1),
        (op(put(false, true)), 1),
        (op(delete(false)), 0),
        (op(delete(true)), 3),
        (op(range(0, false)), 3),
        (op(range(2, false)), 2),
        (op(range(0, true)), 0),
        (op(at(2, "x", "")), 1),
        (op(at(2, "x", "z")), u64::MAX),
    ] {
        let nested = if_then_else([], [], [op(if_then_else([], [operation], []))]);
        assert_eq!(estimate(&machine, txn(&nested)), rows, "{nested:?}");
    }

    let records = [
        record(RecordKind::Put, &put(true, false)),
        record(RecordKind::DeleteRange, &delete(true)),
    ];
    assert_eq!(estimate(&machine, follow(&machine, &records, false)), 4);
}

#[test]
fn a_swap_that_would_succeed_reads_no_row() {
    let machine = restarted();
    for (end, operand, read, rows) in [
        ("", Version(1), at(0, "a", ""), 0),
        ("", Version(2), at(0, "a", ""), 1),
        ("", Value(bytes("v")), at(0, "a", ""), 2),
        ("z", Version(1), at(0, "a", ""), 1),
        ("", Version(1), at(0, "b", ""), 1),
        ("", Version(1), at(0, "a", "z"), 3),
        ("", Version(1), at(2, "a", ""), 1),
    ] {
        let swap = if_then_else([compare("a", end, Equal, operand)], [], [op(read)]);
        assert_eq!(estimate(&machine, txn(&swap)), rows, "{swap:?}");
    }
}
