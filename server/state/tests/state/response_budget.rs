//! Responses within a limit of memory.

use keystead_mvcc::Read as _;
use keystead_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use keystead_proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest};
use keystead_state::{Refusal, ResponseBudget, dry_run, range};

use crate::machine::Machine;
use crate::records::*;

const KEYS: usize = 40;
const VALUE_BYTES: usize = 10_000;

fn fill(mut machine: Machine) -> Machine {
    for number in 0..KEYS {
        let written = machine.apply(put(&format!("k{number}"), &"v".repeat(VALUE_BYTES)));
        written.expect("a put");
    }
    machine
}

fn all() -> RangeRequest {
    range_of("k", "l")
}

fn delete_with_previous() -> DeleteRangeRequest {
    DeleteRangeRequest {
        prev_kv: true,
        ..delete_of("k", "l")
    }
}

#[test]
fn a_read_needs_memory_only_for_its_response() {
    let machine = fill(Machine::new()).restart();
    let best = |target: SortTarget| RangeRequest {
        sort_target: target.into(),
        sort_order: SortOrder::Descend.into(),
        limit: 1,
        ..all()
    };
    let keys = RangeRequest {
        keys_only: true,
        ..all()
    };
    let newest = RangeRequest {
        min_mod_revision: KEYS as i64 + 1,
        ..all()
    };
    let sorted = [SortTarget::Key, SortTarget::Mod, SortTarget::Value].map(|it| (best(it), 1));
    for (request, rows) in [(keys, KEYS), (newest, 1)].into_iter().chain(sorted) {
        let response_budget = &mut ResponseBudget::new(VALUE_BYTES * 3 / 2);
        let response = range::within(machine.reader.store(), &request, response_budget);
        assert_eq!(response.map(|it| it.rows.len()), Ok(rows), "{request:?}");
    }
}

#[test]
fn a_read_that_exceeds_its_budget_tells_what_it_needs() {
    let machine = fill(Machine::new()).restart();
    let read =
        |mut response_budget| range::within(machine.reader.store(), &all(), &mut response_budget);
    let refused = read(ResponseBudget::new(VALUE_BYTES).measuring_up_to(usize::MAX));
    let Err(Refusal::ResponseTooLarge { needed_bytes, .. }) = refused else {
        panic!("{refused:?}");
    };
    assert_eq!(needed_bytes / VALUE_BYTES, KEYS);
    let response = read(ResponseBudget::new(needed_bytes)).expect("it fits");
    assert_eq!(response.rows.len(), KEYS);
}

#[test]
fn members_with_different_memory_apply_a_write_alike() {
    let mut large = fill(Machine::new());
    let mut small = fill(Machine::with_response_bytes(3 * VALUE_BYTES));
    let ops = [op(all()), op(delete_with_previous()), op(put_of("z", "1"))];
    let greedy = txn(&if_then_else([], ops, []));
    let modest = txn(&if_then_else([], [op(range_of("z", ""))], []));
    let entry = [greedy, modest];
    let (whole, dropped) = (large.entry(&entry), small.entry(&entry));
    assert_eq!(whole.sealed, dropped.sealed);
    assert!(whole.outcomes[0].is_ok());
    let revision = whole.sealed.last;
    assert_eq!(
        dropped.outcomes[0],
        Err(Refusal::ResponseDropped { revision })
    );
    assert_eq!(dropped.outcomes[1], whole.outcomes[1]);
}

#[test]
fn a_dry_run_counts_only_the_branch_that_would_run() {
    let machine = fill(Machine::new());
    let greedy = || [op(delete_with_previous())];
    for (request, fits) in [
        (if_then_else([], greedy(), []), false),
        (if_then_else([], [], greedy()), true),
    ] {
        assert!(dry_run::is_needed(&request));
        let response_budget = &mut ResponseBudget::new(VALUE_BYTES);
        let measured = dry_run::measure_response(machine.reader.store(), &request, response_budget);
        assert_eq!(measured.is_ok(), fits);
    }
}

#[test]
fn a_response_needs_its_payloads_and_80_bytes_for_each_row() {
    let machine = fill(Machine::new());
    let store = machine.reader.store();
    let sorted = |target: SortTarget, keys_only| RangeRequest {
        sort_target: target.into(),
        sort_order: SortOrder::Descend.into(),
        keys_only,
        ..all()
    };
    let filtered = RangeRequest {
        min_mod_revision: store.current() - 4,
        ..all()
    };

    for request in [
        range_of("k1", ""),
        all(),
        filtered,
        sorted(SortTarget::Mod, false),
        sorted(SortTarget::Mod, true),
        sorted(SortTarget::Value, false),
    ] {
        let whole = range::range(store, &request).expect("a response");
        let needed_bytes = whole.rows.iter().map(|row| row.payload.len() + 80).sum();
        let read = |limit| range::within(store, &request, &mut ResponseBudget::new(limit));
        assert!(read(needed_bytes) == Ok(whole), "{request:?}");

        let limit_bytes = needed_bytes - 1;
        let refusal = Refusal::ResponseTooLarge {
            needed_bytes,
            limit_bytes,
        };
        assert_eq!(read(limit_bytes).err(), Some(refusal), "{request:?}");

        let small = &mut ResponseBudget::new(100);
        assert!(range::within(store, &request, small).is_err());
        assert!(small.needed_bytes() < 2 * VALUE_BYTES, "it stops early");
    }
}

#[test]
fn the_records_of_an_entry_share_its_memory_but_small_responses_always_fit() {
    let mut machine = fill(Machine::with_response_bytes(VALUE_BYTES * 5 / 2));
    let read = |end| txn(&if_then_else([], [op(range_of("k5", end))], []));
    let outcomes = machine.entry(&["k7", "k7", "k6"].map(read)).outcomes;
    assert_eq!(
        Vec::from_iter(outcomes.iter().map(Result::is_ok)),
        [true, false, true]
    );
}

#[test]
fn a_dry_run_is_needed_for_more_than_eight_rows() {
    let range = |limit, count_only| {
        op(RangeRequest {
            limit,
            count_only,
            ..all()
        })
    };
    let put = |prev_kv| {
        op(PutRequest {
            prev_kv,
            ..put_of("k1", "")
        })
    };
    for (ops, is_needed) in [
        ([range(8, false), put(false)], false),
        ([range(8, false), put(true)], true),
        ([range(7, false), put(true)], false),
        ([range(0, false), put(false)], true),
        ([range(0, true), put(false)], false),
    ] {
        let nested = if_then_else([], [op(if_then_else([], [], ops))], []);
        assert_eq!(dry_run::is_needed(&nested), is_needed, "{nested:?}");
    }

    let (machine, budget) = (fill(Machine::new()), &mut ResponseBudget::new(100));
    let request = if_then_else([], [put(true)], []);
    assert!(dry_run::measure_response(machine.reader.store(), &request, budget).is_err());
}
