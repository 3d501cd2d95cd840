//! The linearizability check. It needs no search for an order, because every response contains a
//! revision: a write takes effect at its revision, a read directly after it.
//!
//! 1. Each response must equal what the model gives at that revision.
//! 2. Writes of unknown outcome are found in the history by their values, which are unique. A
//!    revision that no operation explains must be the expiry of a lease; `lease_rules` checks
//!    whether the lease could expire then.
//! 3. No operation may take effect before another one that had returned when it was called.
//!    Serializable reads are exempt: they may be stale, but must not see the future.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use keystead_proto::mvccpb::event::EventType;

use super::history::{
    Effect, History, Op, Operation, Outcome, Request, Response, effect, lease_deletions,
};

/// The number of operations that passed the check, and what is left for other checks.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct CheckedOperations {
    pub writes: u64,
    pub reads: u64,
    pub serializable_reads: u64,
    /// Operations of unknown outcome that took effect.
    pub unknown_applied: u64,
    /// Each expired lease with the revision that deleted its keys.
    pub expired: Vec<(i64, i64)>,
    /// The indexes of operations of unknown outcome that have not taken effect yet. They still may.
    pub pending: Vec<usize>,
}

/// Returns an error for the first operation or revision that contradicts linearizability.
pub fn check(operations: &[Operation], history: &History) -> Result<CheckedOperations, String> {
    let mut checked = CheckedOperations::default();
    let mut order = Order::new(operations.len());
    for (index, operation) in operations.iter().enumerate() {
        if let Outcome::CallResult(response) = &operation.outcome {
            let writes = check_response(operation, response, history)
                .map_err(|error| format!("{error}: {operation:?}"))?;
            let serializable = matches!(operation.request, Request::Serializable(_));
            let counted = match (writes, serializable) {
                (true, _) => &mut checked.writes,
                (_, true) => &mut checked.serializable_reads,
                _ => &mut checked.reads,
            };
            *counted += 1;
            order.place(index, response.revision, writes, operations)?;
        }
    }
    explain_other_revisions(operations, history, &mut order, &mut checked)?;
    check_real_time_order(operations, &order)?;
    Ok(checked)
}

/// Returns whether the operation wrote. Fails if the response differs from the model's at its
/// revision.
fn check_response(
    operation: &Operation,
    response: &Response,
    history: &History,
) -> Result<bool, String> {
    let revision = response.revision;
    if revision < history.base() {
        return Err(format!(
            "its revision {revision} is before the history's first, {}",
            history.base()
        ));
    }
    if revision > history.last() {
        return Err(format!(
            "the history ends at {}, without it",
            history.last()
        ));
    }
    let matches_response = |effect: &Effect| {
        (effect.succeeded, &effect.found) == (response.succeeded, &response.found)
    };
    if matches!(operation.request, Request::Revoke(_)) && revision > history.base() {
        // The response does not say whether the lease had keys.
        let deletions = effect(&operation.request, history.content(revision - 1), revision);
        if !deletions.events.is_empty() && deletions.events == history.changes(revision) {
            return Ok(true);
        }
    }
    let reads = effect(&operation.request, history.content(revision), revision);
    if reads.events.is_empty() && matches_response(&reads) {
        return Ok(false);
    }
    if revision == history.base() {
        return Err("it wrote at a revision that belongs to an earlier write".to_owned());
    }
    let writes = effect(&operation.request, history.content(revision - 1), revision);
    if writes.events.is_empty() || !matches_response(&writes) {
        let expected = if writes.events.is_empty() {
            reads
        } else {
            writes
        };
        return Err(format!("the answer at {revision} must be {expected:?}"));
    }
    if writes.events != history.changes(revision) {
        let actual = history.changes(revision);
        return Err(format!("revision {revision} is another write: {actual:?}"));
    }
    Ok(true)
}

/// The revision at which each operation took effect.
struct Order {
    /// For each operation: its revision and whether it wrote.
    revisions: Vec<Option<(i64, bool)>>,
    /// The operation that wrote each revision.
    writers: BTreeMap<i64, usize>,
}

impl Order {
    fn new(operations: usize) -> Order {
        Order {
            revisions: vec![None; operations],
            writers: BTreeMap::new(),
        }
    }

    fn place(
        &mut self,
        index: usize,
        revision: i64,
        writes: bool,
        operations: &[Operation],
    ) -> Result<(), String> {
        self.revisions[index] = Some((revision, writes));
        if writes && let Some(other) = self.writers.insert(revision, index) {
            return Err(format!(
                "two writes have revision {revision}: {:?} and {:?}",
                operations[other], operations[index]
            ));
        }
        Ok(())
    }
}

/// Finds the cause of each revision that no acknowledged operation wrote: an operation of unknown
/// outcome or an expired lease. A put is identified by its value. For deletions, operations that
/// name a single key come first; a range deletion that stays pending may still explain any later
/// revision.
fn explain_other_revisions(
    operations: &[Operation],
    history: &History,
    order: &mut Order,
    checked: &mut CheckedOperations,
) -> Result<(), String> {
    let unknown = |operation: &Operation| operation.outcome == Outcome::Unknown;
    let mut by_value: HashMap<&Bytes, usize> = HashMap::new();
    let mut deletions: Vec<usize> = Vec::new();
    for (index, operation) in operations.iter().enumerate() {
        for value in values(&operation.request) {
            by_value.insert(value, index);
        }
        if unknown(operation) && is_deletion(&operation.request) {
            deletions.push(index);
        }
    }
    let floors = revision_floors(operations, order);
    for revision in history.base() + 1..=history.last() {
        if order.writers.contains_key(&revision) {
            continue;
        }
        let changes = history.changes(revision);
        let is_written_by = |index: usize| {
            let written = effect(
                &operations[index].request,
                history.content(revision - 1),
                revision,
            );
            written.events == changes
        };
        let put = changes
            .iter()
            .find(|event| event.r#type() == EventType::Put);
        let writer = match put.and_then(|event| event.kv.as_ref()) {
            Some(kv) => by_value.get(&kv.value).copied(),
            None => {
                let fits = |index: &&usize| floors[**index] < revision && is_written_by(**index);
                let fitting = deletions.iter().filter(fits);
                fitting
                    .min_by_key(|index| is_range_deletion(&operations[**index].request))
                    .copied()
            }
        };
        let Some(writer) = writer else {
            if let Some(lease) = expired_lease(history, revision) {
                checked.expired.push((lease, revision));
                continue;
            }
            return Err(format!(
                "no operation explains revision {revision}: {changes:?}"
            ));
        };
        let operation = &operations[writer];
        if !unknown(operation) || !is_written_by(writer) || order.revisions[writer].is_some() {
            let placed = order.revisions[writer];
            return Err(format!(
                "revision {revision}, {changes:?}, can't be written by {operation:?}, which is placed at {placed:?}"
            ));
        }
        deletions.retain(|it| *it != writer);
        order.place(writer, revision, true, operations)?;
        checked.unknown_applied += 1;
    }
    let is_pending =
        |index: &usize| unknown(&operations[*index]) && order.revisions[*index].is_none();
    checked.pending = (0..operations.len()).filter(is_pending).collect();
    Ok(())
}

/// The lease whose expiry explains all changes of a revision.
fn expired_lease(history: &History, revision: i64) -> Option<i64> {
    let (before, changes) = (history.content(revision - 1), history.changes(revision));
    let lease = before.get(&changes.first()?.kv.as_ref()?.key)?.lease;
    (lease != 0 && lease_deletions(lease, before, revision) == changes).then_some(lease)
}

fn values(request: &Request) -> Vec<&Bytes> {
    let (then, otherwise) = match request {
        Request::Single(op) => (std::slice::from_ref(op), &[][..]),
        Request::Serializable(_) | Request::Streamed(_) | Request::Revoke(_) => (&[][..], &[][..]),
        Request::Txn {
            then, otherwise, ..
        } => (&then[..], &otherwise[..]),
    };
    let mut values = Vec::new();
    for op in then.iter().chain(otherwise) {
        if let Op::Put { value, .. } = op {
            values.push(value);
        }
    }
    values
}

fn is_deletion(request: &Request) -> bool {
    matches!(
        request,
        Request::Single(Op::Delete { .. }) | Request::Revoke(_)
    )
}

fn is_range_deletion(request: &Request) -> bool {
    matches!(request, Request::Single(Op::Delete { range_end, .. }) if !range_end.is_empty())
}

/// For each operation: the highest revision that any operation had returned before this one was
/// called.
fn revision_floors(operations: &[Operation], order: &Order) -> Vec<i64> {
    let mut by_call: Vec<usize> = (0..operations.len()).collect();
    by_call.sort_by_key(|index| operations[*index].called);
    // Serializable reads count too: they may be stale, but the revision that they saw existed.
    let has_response = |index: &usize| {
        let operation = &operations[*index];
        matches!(operation.outcome, Outcome::CallResult(_)) && order.revisions[*index].is_some()
    };
    let mut responded: Vec<usize> = (0..operations.len()).filter(has_response).collect();
    responded.sort_by_key(|index| operations[*index].returned);
    let mut responded = responded.into_iter().peekable();
    let mut highest = 0;
    let mut floors = vec![0; operations.len()];
    for index in by_call {
        let before = |other: &usize| operations[*other].returned < operations[index].called;
        while let Some(other) = responded.next_if(before) {
            highest = highest.max(order.revisions[other].map_or(0, |(revision, _)| revision));
        }
        floors[index] = highest;
    }
    floors
}

/// No operation may take effect before one that had returned when it was called. Reads may share a
/// revision, writes may not.
fn check_real_time_order(operations: &[Operation], order: &Order) -> Result<(), String> {
    let floors = revision_floors(operations, order);
    for (index, operation) in operations.iter().enumerate() {
        let Some((revision, writes)) = order.revisions[index] else {
            continue;
        };
        let serializable = matches!(operation.request, Request::Serializable(_));
        let floor = floors[index];
        if !serializable && (revision < floor || (writes && revision == floor)) {
            return Err(format!(
                "it began after {floor} was seen, but has revision {revision}: {operation:?}"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use keystead_proto::mvccpb::{Event, KeyValue};

    use super::super::history::Content;
    use super::*;

    const BASE: i64 = 10;

    /// Builds a history and its recorded operations step by step.
    struct Script {
        content: Content,
        events: Vec<Event>,
        operations: Vec<Operation>,
        revision: i64,
    }

    fn script() -> Script {
        Script {
            content: Content::new(),
            events: Vec::new(),
            operations: Vec::new(),
            revision: BASE,
        }
    }

    fn put(key: &str, value: &str) -> Request {
        Request::Single(Op::Put {
            key: key.to_owned().into(),
            value: value.to_owned().into(),
            lease: 0,
        })
    }

    fn delete(key: &str, range_end: &str) -> Request {
        Request::Single(Op::Delete {
            key: key.to_owned().into(),
            range_end: range_end.to_owned().into(),
        })
    }

    fn get(key: &str) -> Op {
        Op::Get {
            key: key.to_owned().into(),
            range_end: Bytes::new(),
        }
    }

    fn compare_and_swap(key: &str, expected: i64, value: &str) -> Request {
        let Request::Single(then) = put(key, value) else {
            unreachable!("put() returns a single operation");
        };
        Request::Txn {
            key: key.to_owned().into(),
            expected,
            then: vec![then, get(key)],
            otherwise: vec![get(key)],
        }
    }

    impl Script {
        /// Applies a request without recording it. Returns the correct response.
        fn apply(&mut self, request: &Request) -> Response {
            let effect = effect(request, &self.content, self.revision + 1);
            for event in &effect.events {
                let kv = event.kv.clone().expect("an event has a key");
                match event.r#type() {
                    EventType::Put => self.content.insert(kv.key.clone(), kv),
                    EventType::Delete => self.content.remove(&kv.key),
                };
            }
            self.revision += i64::from(!effect.events.is_empty());
            self.events.extend(effect.events);
            Response {
                revision: self.revision,
                succeeded: effect.succeeded,
                found: effect.found,
            }
        }

        fn record(&mut self, request: Request, times: (u64, u64), outcome: Outcome) {
            self.operations.push(Operation {
                client: self.operations.len(),
                member: 0,
                called: times.0,
                returned: times.1,
                request,
                outcome,
            });
        }

        /// Applies a request and records it with the correct response.
        fn run(&mut self, request: Request, times: (u64, u64)) -> Response {
            let response = self.apply(&request);
            self.record(request, times, Outcome::CallResult(response.clone()));
            response
        }

        fn check(&self) -> Result<CheckedOperations, String> {
            let history =
                History::new(BASE, Content::new(), &self.events).expect("the history is valid");
            check(&self.operations, &history)
        }

        fn assert_refused(&self, reason: &str) {
            let error = self
                .check()
                .expect_err("the operations contradict the history");
            assert!(error.contains(reason), "{error}");
        }
    }

    #[test]
    fn overlapping_operations_of_every_kind_are_accepted() {
        let mut s = script();
        let first = s.run(put("a", "1"), (1, 9)).revision;
        s.run(Request::Single(get("a")), (2, 8));
        s.run(compare_and_swap("a", first, "2"), (3, 9));
        s.run(compare_and_swap("a", first, "3"), (4, 9));
        s.run(delete("b", ""), (10, 12));
        s.run(delete("a", "\0"), (11, 12));
        s.run(Request::Serializable(get("a")), (13, 14));
        let checked = s.check().expect("it is linearizable");
        assert_eq!((checked.writes, checked.reads), (3, 3));
        assert_eq!(checked.serializable_reads, 1);
    }

    #[test]
    fn a_write_of_unknown_outcome_may_take_effect_late_or_never() {
        let mut s = script();
        s.record(put("a", "lost"), (1, 2), Outcome::Unknown);
        s.record(delete("a", ""), (1, 2), Outcome::Unknown);
        s.record(delete("a", "\0"), (1, 2), Outcome::Unknown);
        s.record(put("b", "late"), (1, 2), Outcome::Unknown);
        s.run(put("a", "1"), (3, 4));
        s.apply(&put("b", "late"));
        s.apply(&delete("a", ""));
        s.run(Request::Single(get("a")), (5, 6));
        s.apply(&delete("b", "\0"));
        let checked = s.check().expect("it is linearizable");
        assert_eq!((checked.unknown_applied, checked.pending), (3, vec![0]));
    }

    #[test]
    fn a_stale_read_is_refused() {
        let mut s = script();
        s.run(put("a", "1"), (1, 2));
        let stale = s.apply(&Request::Single(get("a")));
        s.run(put("a", "2"), (3, 4));
        s.record(
            Request::Single(get("a")),
            (5, 6),
            Outcome::CallResult(stale.clone()),
        );
        s.assert_refused("it began after 12 was seen, but has revision 11");
        // The same response is correct for a serializable read.
        s.operations.pop();
        s.record(
            Request::Serializable(get("a")),
            (5, 6),
            Outcome::CallResult(stale),
        );
        s.check().expect("a serializable read may be stale");
    }

    #[test]
    fn a_write_that_was_read_before_it_was_called_is_refused() {
        let mut s = script();
        s.apply(&put("a", "1"));
        s.run(Request::Serializable(get("a")), (1, 2));
        let early = Response {
            revision: BASE + 1,
            succeeded: true,
            found: vec![vec![]],
        };
        s.record(put("a", "1"), (3, 4), Outcome::CallResult(early));
        s.assert_refused("it began after 11 was seen, but has revision 11");
    }

    #[test]
    fn a_lost_write_is_refused() {
        let mut s = script();
        let response = Response {
            revision: BASE + 1,
            succeeded: true,
            found: vec![vec![]],
        };
        s.record(put("a", "1"), (1, 2), Outcome::CallResult(response));
        s.assert_refused("the history ends at 10, without it");
        s.apply(&put("a", "2"));
        s.assert_refused("revision 11 is another write");
    }

    #[test]
    fn two_writes_with_the_same_revision_are_refused() {
        let mut s = script();
        let response = s.run(put("a", "1"), (1, 2));
        s.record(put("a", "1"), (1, 2), Outcome::CallResult(response));
        s.assert_refused("two writes have revision 11");
    }

    #[test]
    fn writes_in_the_wrong_time_order_are_refused() {
        let mut s = script();
        s.run(put("a", "2"), (3, 4));
        s.run(put("a", "1"), (1, 2));
        s.assert_refused("it began after 12 was seen, but has revision 11");
    }

    #[test]
    fn a_write_that_was_applied_twice_is_refused() {
        let mut s = script();
        s.record(put("a", "1"), (1, 2), Outcome::Unknown);
        s.apply(&put("a", "1"));
        s.apply(&put("a", "1"));
        s.assert_refused("revision 12");
    }

    #[test]
    fn a_write_that_took_effect_despite_its_error_is_refused() {
        let mut s = script();
        s.record(put("a", "1"), (1, 2), Outcome::Refused);
        s.apply(&put("a", "1"));
        s.assert_refused("can't be written by");
    }

    #[test]
    fn a_change_that_no_client_requested_is_refused() {
        let mut s = script();
        s.run(put("a", "1"), (1, 2));
        s.apply(&delete("a", ""));
        s.assert_refused("no operation explains revision 12");
        // A deletion that began after the change was seen can't be its cause.
        s.run(Request::Single(get("a")), (3, 4));
        s.record(delete("a", ""), (5, 6), Outcome::Unknown);
        s.assert_refused("no operation explains revision 12");
    }

    fn put_leased(key: &str, lease: i64) -> Request {
        Request::Single(Op::Put {
            key: key.to_owned().into(),
            value: format!("{key} of {lease}").into(),
            lease,
        })
    }

    #[test]
    fn a_lease_that_ends_with_exactly_its_keys_is_accepted() {
        let mut s = script();
        s.run(put_leased("a", 7), (1, 2));
        s.run(put_leased("b", 7), (3, 4));
        s.run(put_leased("c", 8), (5, 6));
        s.run(put_leased("d", 9), (5, 6));
        s.run(Request::Revoke(8), (7, 8));
        s.record(Request::Revoke(9), (7, 8), Outcome::Unknown);
        s.apply(&Request::Revoke(7));
        s.apply(&Request::Revoke(9));
        // Revoking an expired lease changes nothing.
        s.run(Request::Revoke(7), (9, 10));
        let checked = s.check().expect("it is linearizable");
        assert_eq!(
            (checked.expired, checked.unknown_applied),
            (vec![(7, 16)], 1)
        );
    }

    #[test]
    fn a_lease_that_ends_without_one_of_its_keys_is_refused() {
        let mut s = script();
        s.run(put_leased("a", 7), (1, 2));
        s.run(put_leased("b", 7), (3, 4));
        s.apply(&Request::Revoke(7));
        s.events.pop();
        s.assert_refused("no operation explains revision 13");
    }

    #[test]
    fn a_compare_and_swap_that_should_have_failed_is_refused() {
        let mut s = script();
        let first = s.run(put("a", "1"), (1, 2)).revision;
        s.run(put("a", "2"), (3, 4));
        let before = s.content.values().cloned().collect::<Vec<KeyValue>>();
        let after = s.apply(&put("a", "3")).revision;
        let now = s.content.values().cloned().collect();
        let response = Response {
            revision: after,
            succeeded: true,
            found: vec![before, now],
        };
        s.record(
            compare_and_swap("a", first, "3"),
            (5, 6),
            Outcome::CallResult(response),
        );
        s.assert_refused("the answer at 13 must be");
    }

    #[test]
    fn a_response_with_wrong_data_is_refused() {
        let mut s = script();
        s.run(put("a", "1"), (1, 2));
        let mut wrong = s.apply(&Request::Single(get("a")));
        wrong.found[0][0].version = 2;
        s.record(
            Request::Single(get("a")),
            (3, 4),
            Outcome::CallResult(wrong),
        );
        s.assert_refused("the answer at 11 must be");
    }

    #[test]
    fn a_half_applied_transaction_is_refused() {
        let mut s = script();
        let both = Request::Txn {
            key: "a".into(),
            expected: 0,
            then: ["a", "b"]
                .map(|key| Op::Put {
                    key: key.into(),
                    value: format!("{key}1").into(),
                    lease: 0,
                })
                .into(),
            otherwise: vec![],
        };
        let response = s.run(both.clone(), (1, 2));
        s.check().expect("it is linearizable");
        s.events.pop();
        s.assert_refused("revision 11 is another write");
        s.operations.clear();
        s.record(both, (1, 2), Outcome::Unknown);
        s.assert_refused("can't be written by");
        assert_eq!(response.revision, BASE + 1);
    }

    #[test]
    fn an_impossible_history_is_refused() {
        let content = Content::new();
        let mut s = script();
        s.apply(&put("a", "1"));
        s.apply(&put("a", "2"));
        let [one, two] = [0, 1].map(|index| s.events[index].clone());
        let changed = |change: fn(&mut KeyValue)| {
            let mut event = two.clone();
            change(event.kv.as_mut().expect("an event has a key"));
            event
        };
        for (events, reason) in [
            (vec![two.clone()], "revision 12 follows 10"),
            (vec![one.clone(), one.clone()], "changes b\"a\" twice"),
            (
                vec![one.clone(), changed(|kv| kv.mod_revision = 13)],
                "revision 13 follows 11",
            ),
            (vec![one.clone(), changed(|kv| kv.version = 1)], "expected"),
            (
                vec![one.clone(), changed(|kv| kv.create_revision = 12)],
                "expected",
            ),
        ] {
            let error = History::new(BASE, content.clone(), &events).err();
            assert!(
                error.as_ref().is_some_and(|it| it.contains(reason)),
                "{error:?}"
            );
        }
    }
}
