//! Checks that no lease ended early. A lease ends when a client revokes it, or when its TTL has
//! passed since the last acknowledged keepalive, through whichever member and under whichever
//! leader. The history says at which revision a lease ended. The latest time of that end is when a
//! client first saw the revision. The real end may be earlier, so the check may miss an error, but
//! reports no false ones.

use std::collections::HashMap;

use super::history::{History, Operation, Outcome, Request};

/// The responses that a client received about one lease.
#[derive(Clone, Debug)]
pub struct LeaseRecord {
    pub id: i64,
    /// Whether the lease must exist until the run ends, without renewals.
    pub is_permanent: bool,
    /// The grant, if it got a response, and then the keepalives.
    pub renewals: Vec<Renewal>,
}

/// An acknowledged grant or keepalive. The TTL counts from some moment between `sent` and
/// `returned`, in nanoseconds on the clock of the operations. A TTL of 0 means that the lease does
/// not exist.
#[derive(Clone, Debug)]
pub struct Renewal {
    pub sent: u64,
    pub returned: u64,
    pub ttl_secs: i64,
}

impl Renewal {
    /// The lease must not expire before this time.
    fn lasts_until(&self) -> u64 {
        self.sent + self.ttl_secs as u64 * 1_000_000_000
    }
}

/// The number of leases and responses that passed the check.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct CheckedLeases {
    pub leases: u64,
    /// Acknowledged grants and keepalives.
    pub renewals: u64,
    pub expired: u64,
    pub revoked: u64,
}

/// Returns an error for the first lease that breaks a rule. `expired` has each expired lease with
/// its revision.
pub fn check(
    leases: &[LeaseRecord],
    expired: &[(i64, i64)],
    operations: &[Operation],
    history: &History,
) -> Result<CheckedLeases, String> {
    let timeline = Timeline::new(operations);
    let expired: HashMap<i64, i64> = expired.iter().copied().collect();
    let mut revoked = HashMap::new();
    for operation in operations {
        if let Request::Revoke(lease) = operation.request {
            revoked.insert(lease, operation.called);
        }
    }
    let mut checked = CheckedLeases {
        expired: expired.len() as u64,
        revoked: revoked.len() as u64,
        ..CheckedLeases::default()
    };
    for lease in leases {
        checked.leases += 1;
        checked.renewals += lease.renewals.len() as u64;
        let end = expired.get(&lease.id).map(|revision| End {
            revision: *revision,
            seen_at: timeline.seen_at(*revision),
        });
        let check = LeaseCheck {
            lease,
            end,
            has_revoke: revoked.contains_key(&lease.id),
        };
        check
            .run(&timeline, history)
            .map_err(|error| format!("{error}: {lease:?}"))?;
    }
    Ok(checked)
}

/// Relates revisions to time.
struct Timeline {
    /// Sorted by revision, with the earliest time at which a response had this revision or a later
    /// one.
    returned: Vec<(i64, u64)>,
    /// Sorted by time of call, with the lowest revision that a linearizable operation called then
    /// or later returned.
    called: Vec<(u64, i64)>,
}

impl Timeline {
    fn new(operations: &[Operation]) -> Timeline {
        let mut returned = Vec::new();
        let mut called = Vec::new();
        for operation in operations {
            if let Outcome::CallResult(response) = &operation.outcome {
                returned.push((response.revision, operation.returned));
                if !matches!(operation.request, Request::Serializable(_)) {
                    called.push((operation.called, response.revision));
                }
            }
        }
        returned.sort_unstable();
        called.sort_unstable();
        for place in (1..returned.len()).rev() {
            returned[place - 1].1 = returned[place - 1].1.min(returned[place].1);
        }
        for place in (1..called.len()).rev() {
            called[place - 1].1 = called[place - 1].1.min(called[place].1);
        }
        Timeline { returned, called }
    }

    /// The earliest time at which a client had seen the revision or a later one.
    fn seen_at(&self, revision: i64) -> u64 {
        let place = self.returned.partition_point(|(it, _)| *it < revision);
        self.returned.get(place).map_or(u64::MAX, |(_, at)| *at)
    }

    /// An upper bound for the store's revision at `moment`.
    fn highest_revision_at(&self, moment: u64) -> Option<i64> {
        let place = self.called.partition_point(|(it, _)| *it < moment);
        self.called.get(place).map(|(_, revision)| *revision)
    }
}

/// The expiry of a lease, and the time at which a client had surely seen it.
struct End {
    revision: i64,
    seen_at: u64,
}

struct LeaseCheck<'a> {
    lease: &'a LeaseRecord,
    end: Option<End>,
    /// Whether a client sent a revoke request, which may have ended the lease at any time.
    has_revoke: bool,
}

impl LeaseCheck<'_> {
    fn run(&self, timeline: &Timeline, history: &History) -> Result<(), String> {
        for renewal in &self.lease.renewals {
            if renewal.ttl_secs == 0 {
                self.check_not_found(renewal, timeline, history)?;
            } else if let Some(end) = &self.end {
                if renewal.sent > end.seen_at {
                    return Err(format!(
                        "it ended at revision {}, but was renewed later by {renewal:?}",
                        end.revision
                    ));
                }
                if renewal.lasts_until() > end.seen_at && !self.has_revoke {
                    return Err(format!(
                        "its end at revision {} was seen at {}, before its TTL had passed since {renewal:?}",
                        end.revision, end.seen_at
                    ));
                }
            }
        }
        Ok(())
    }

    /// `response` says that the lease does not exist. Checks that its TTL had passed and that its
    /// keys were deleted.
    fn check_not_found(
        &self,
        response: &Renewal,
        timeline: &Timeline,
        history: &History,
    ) -> Result<(), String> {
        let mut earlier = self.lease.renewals.iter().filter(|it| it.ttl_secs > 0);
        if let Some(renewal) = earlier.find(|it| it.lasts_until() > response.returned)
            && !self.has_revoke
        {
            return Err(format!(
                "not found by {response:?}, before its TTL had passed since {renewal:?}"
            ));
        }
        let Some(later) = timeline.highest_revision_at(response.returned) else {
            return Ok(());
        };
        let mut content = history
            .content(later.clamp(history.base(), history.last()))
            .values();
        match content.find(|kv| kv.lease == self.lease.id) {
            Some(kv) => Err(format!(
                "not found by {response:?}, but at the later revision {later} it still has {:?}",
                kv.key
            )),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::super::history::{Content, Op, Response, effect};
    use super::*;

    const BASE: i64 = 10;
    const SECOND: u64 = 1_000_000_000;

    /// Revision 11 puts a key with lease 7; the lease expires at 12.
    fn history() -> History {
        let put = Request::Single(Op::Put {
            key: "l".into(),
            value: "v".into(),
            lease: 7,
        });
        let events = effect(&put, &Content::new(), BASE + 1).events;
        let mut content = Content::new();
        let kv = events[0].kv.clone().expect("an event has a key");
        content.insert(kv.key.clone(), kv);
        let end = effect(&Request::Revoke(7), &content, BASE + 2).events;
        let all: Vec<_> = events.into_iter().chain(end).collect();
        History::new(BASE, Content::new(), &all).expect("the history is valid")
    }

    fn read(times: (u64, u64), revision: i64) -> Operation {
        Operation {
            client: 0,
            member: 0,
            called: times.0 * SECOND,
            returned: times.1 * SECOND,
            request: Request::Single(Op::Get {
                key: "other".into(),
                range_end: Bytes::new(),
            }),
            outcome: Outcome::CallResult(Response {
                revision,
                succeeded: true,
                found: vec![vec![]],
            }),
        }
    }

    /// Lease 7. Each renewal is given by the second at which it was sent and the TTL of its
    /// response, which arrived a second later.
    fn lease(renewals: &[(u64, i64)]) -> LeaseRecord {
        let renewal = |&(sent, ttl_secs): &(u64, i64)| Renewal {
            sent: sent * SECOND,
            returned: (sent + 1) * SECOND,
            ttl_secs,
        };
        LeaseRecord {
            id: 7,
            is_permanent: false,
            renewals: renewals.iter().map(renewal).collect(),
        }
    }

    /// A client first sees the end of the lease by a read from second 20 to 21.
    fn check_renewals(renewals: &[(u64, i64)]) -> Result<CheckedLeases, String> {
        let operations = [read((1, 2), 11), read((20, 21), 12), read((30, 31), 12)];
        check(&[lease(renewals)], &[(7, 12)], &operations, &history())
    }

    fn assert_refused(renewals: &[(u64, i64)], reason: &str) {
        let error = check_renewals(renewals).expect_err("a rule is broken");
        assert!(error.contains(reason), "{error}");
    }

    #[test]
    fn a_lease_that_ended_after_its_ttl_is_accepted() {
        let checked = check_renewals(&[(1, 10), (11, 10), (22, 0)]).expect("no rule is broken");
        assert_eq!(
            (checked.leases, checked.renewals, checked.expired),
            (1, 3, 1)
        );
    }

    #[test]
    fn a_lease_that_ended_before_its_ttl_is_refused() {
        assert_refused(&[(1, 5), (12, 10)], "before its TTL");
    }

    #[test]
    fn a_lease_kept_alive_after_its_end_is_refused() {
        assert_refused(&[(1, 5), (22, 5)], "but was renewed later");
    }

    #[test]
    fn a_lease_reported_missing_before_its_ttl_is_refused() {
        assert_refused(&[(1, 10), (5, 0)], "not found by");
    }

    #[test]
    fn a_lease_reported_missing_while_it_has_keys_is_refused() {
        let operations = [read((20, 21), 11), read((30, 31), 12)];
        let leases = [lease(&[(1, 5), (10, 0)])];
        let checked = check(&leases, &[(7, 12)], &operations, &history());
        let error = checked.expect_err("the lease has a key");
        assert!(error.contains("it still has"), "{error}");
    }
}
