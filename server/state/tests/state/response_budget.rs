//! Responses within a limit of memory.

use keystead_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use keystead_proto::etcdserverpb::{DeleteRangeRequest, RangeRequest};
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
