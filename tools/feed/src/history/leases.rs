//! The leases that the consumer has, and the changes that keep them in sync with the source. It
//! does no I/O.
//!
//! A lease is sent before the first row that references it, and its revocation after the deletions
//! of its keys. A lease that expired or was revoked before its TTL was read is not sent; the
//! consumer keeps such a lease only as long as it has keys.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::Bound::{Excluded, Unbounded};

use keystead_proto::internal::{CopiedLease, Copy};

use super::revisions::Revision;

/// The leases that were sent and have not ended.
#[derive(Default)]
pub(super) struct Leases {
    known: BTreeMap<i64, Lease>,
    /// Whether the consumer has no others. Without a snapshot, that holds only after the first
    /// listing.
    is_complete: bool,
    /// The last lease whose TTL was read again.
    rechecked: i64,
}

#[derive(Default)]
struct Lease {
    /// `None` if the lease was not found when a row named it.
    ttl_secs: Option<i64>,
    /// The revision of the last row that names the lease.
    last_row: i64,
}

/// The leases of the source at one moment.
pub(super) struct Listing {
    /// The member had applied this revision before it listed the leases.
    pub(super) after: i64,
    pub(super) ids: HashSet<i64>,
    /// The TTLs that were read.
    pub(super) read: Vec<CopiedLease>,
}

impl Leases {
    pub(super) fn of_snapshot(leases: &[CopiedLease]) -> Self {
        let mut all = Self::default();
        all.learn(leases, &mut Copy::default());
        all.is_complete = true;
        all
    }

    pub(super) fn count(&self) -> usize {
        self.known.len()
    }

    /// The leases whose TTL the next listing need not read. It leaves out `rechecks` of them in
    /// turn, because a client may revoke a lease and grant its id again between two listings.
    pub(super) fn trusted(&mut self, rechecks: usize) -> HashSet<i64> {
        let later = self.known.range((Excluded(self.rechecked), Unbounded));
        let mut in_turn = later.chain(self.known.range(..=self.rechecked));
        if let Some((id, _)) = in_turn.by_ref().take(rechecks).last() {
            self.rechecked = *id;
        }
        let read = in_turn.filter(|(_, lease)| lease.ttl_secs.is_some());
        read.map(|(id, _)| *id).collect()
    }

    /// The leases of these rows that the consumer may not have.
    pub(super) fn missing(&self, revisions: &[Revision]) -> BTreeSet<i64> {
        let named = revisions.iter().flat_map(|it| &it.leases).copied();
        named.filter(|id| !self.known.contains_key(id)).collect()
    }

    /// Adds to `copy` the leases that are new or have another TTL.
    pub(super) fn learn(&mut self, read: &[CopiedLease], copy: &mut Copy) {
        for lease in read {
            let known = self.known.entry(lease.id).or_default();
            if known.ttl_secs.replace(lease.ttl_secs) != Some(lease.ttl_secs) {
                copy.leases.push(*lease);
            }
        }
    }

    /// Notes a row of this revision that names the lease.
    pub(super) fn attach(&mut self, id: i64, revision: i64) {
        self.known.entry(id).or_default().last_row = revision;
    }

    /// Adds to `copy` what a listing has found. The consumer must get all revisions from before the
    /// listing first.
    pub(super) fn reconcile(&mut self, listing: &Listing, copy: &mut Copy) {
        self.learn(&listing.read, copy);
        self.known.retain(|id, lease| {
            // A lease of a later row may have been granted after the listing.
            let stays = listing.ids.contains(id) || lease.last_row > listing.after;
            if !stays {
                copy.ended_leases.push(*id);
            }
            stays
        });
        if std::mem::replace(&mut self.is_complete, true) {
            return;
        }
        // The rows of this copy still need the leases that end in it.
        copy.leases.retain(|it| !self.known.contains_key(&it.id));
        let all = self.known.iter().filter_map(|(&id, lease)| {
            let ttl_secs = lease.ttl_secs?;
            Some(CopiedLease { id, ttl_secs })
        });
        copy.leases.extend(all);
        copy.no_other_leases = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lease(id: i64, ttl_secs: i64) -> CopiedLease {
        CopiedLease { id, ttl_secs }
    }

    fn listed(leases: &mut Leases, after: i64, found: &[CopiedLease]) -> Copy {
        let listing = Listing {
            after,
            ids: found.iter().map(|lease| lease.id).collect(),
            read: found.to_vec(),
        };
        let mut copy = Copy::default();
        leases.reconcile(&listing, &mut copy);
        copy
    }

    #[test]
    fn a_lease_is_revoked_only_by_a_listing_that_is_newer_than_its_rows() {
        let mut leases = Leases::of_snapshot(&[lease(1, 10)]);
        leases.attach(2, 8);
        assert_eq!(listed(&mut leases, 7, &[]).ended_leases, [1]);
        assert_eq!(listed(&mut leases, 8, &[]).ended_leases, [2]);
    }

    #[test]
    fn the_first_listing_without_a_snapshot_sends_every_lease() {
        let mut leases = Leases::default();
        leases.learn(&[lease(2, 20)], &mut Copy::default());
        leases.attach(2, 8);
        let copy = listed(&mut leases, 7, &[lease(1, 10)]);
        assert!(copy.no_other_leases);
        assert_eq!(copy.leases, [lease(1, 10), lease(2, 20)]);
        assert_eq!(listed(&mut leases, 7, &[lease(1, 10)]), Copy::default());
    }

    #[test]
    fn missing_ttls_are_always_read_again_and_the_others_in_turn() {
        let mut leases = Leases::of_snapshot(&[lease(-1, 10), lease(1, 10), lease(2, 10)]);
        leases.attach(3, 8);
        assert_eq!(leases.trusted(1), HashSet::from([-1, 2]));
        assert_eq!(leases.trusted(3), HashSet::from([1]));
        let copy = listed(&mut leases, 8, &[lease(1, 10), lease(2, 5), lease(3, 30)]);
        assert_eq!(copy.leases, [lease(2, 5), lease(3, 30)]);
    }
}
