//! Sorts the keys of a range, and holds no more of them than the request's limit.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bytes::Bytes;
use keystead_mvcc::{Revision, Row};

use crate::response_budget::ROW_BYTES;

/// The best candidates so far.
pub(super) struct Ranking {
    /// Equal candidates stay in key order, by their number; etcd promises no order for them.
    best: BTreeMap<(Rank, usize), Candidate>,
    descending: bool,
    /// 0 for all.
    limit: usize,
    offered: usize,
    held_bytes: usize,
}

/// What a key is sorted by.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SortKey {
    Number(i64),
    Value(Bytes),
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Ascending(SortKey),
    Descending(Reverse<SortKey>),
}

/// A key that may be part of the response.
pub(super) enum Candidate {
    Read(Row),
    /// Its row is read only if it stays among the best.
    Unread(Revision),
}

impl Ranking {
    pub(super) fn new(descending: bool, limit: usize) -> Self {
        Self {
            best: BTreeMap::new(),
            descending,
            limit,
            offered: 0,
            held_bytes: 0,
        }
    }

    /// Offers the next key in key order. Its candidate is made only if it ranks among the best so
    /// far.
    pub(super) fn offer(&mut self, by: SortKey, candidate: impl FnOnce() -> Candidate) {
        let rank = match self.descending {
            true => Rank::Descending(Reverse(by)),
            false => Rank::Ascending(by),
        };
        let place = (rank, self.offered);
        self.offered += 1;
        if self.best.len() == self.limit
            && self
                .best
                .last_key_value()
                .is_some_and(|(worst, _)| *worst < place)
        {
            return;
        }
        let candidate = candidate();
        self.held_bytes += candidate.size_bytes();
        self.best.insert(place, candidate);
        if self.limit > 0
            && self.best.len() > self.limit
            && let Some((_, worst)) = self.best.pop_last()
        {
            self.held_bytes -= worst.size_bytes();
        }
    }

    pub(super) fn offered(&self) -> usize {
        self.offered
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.held_bytes
    }

    /// The candidates, the best first.
    pub(super) fn into_sorted(self) -> impl Iterator<Item = Candidate> {
        self.best.into_values()
    }
}

impl Candidate {
    fn size_bytes(&self) -> usize {
        match self {
            Self::Read(row) => row.payload.len() + ROW_BYTES,
            Self::Unread(_) => ROW_BYTES,
        }
    }
}
