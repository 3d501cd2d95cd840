//! The round trips and syncs that each operation needs at least, and those that it may take.

use super::cluster::{Delayed, Place};
use super::operations::Operation::{self, *};

/// A count may exceed the expected one by this share, or by this much if none is expected.
const TOLERANCE: f64 = 0.1;
/// A disk syncs one batch at a time, so a write among many first waits for half of the running sync.
const SYNCS_AMONG_MANY: f64 = 1.5;

pub struct Row {
    pub operation: Operation,
    /// The round trips that the protocol needs, on the leader and on a follower.
    minimum: [u8; 2],
    /// The round trips that are expected.
    round_trips: [u8; 2],
    /// The syncs that the protocol needs, and that are expected.
    syncs: u8,
}

/// A waiter of the Lock or Election service confirms with a quorum that its lease has outlived the
/// wait. A login confirms the users before it compares the password. It comes last, because it needs
/// authentication to be on.
#[rustfmt::skip]
pub const TABLE: [Row; 13] = [
    //                    minimum expected syncs
    row(Put,              [1, 2], [1, 2],  1),
    row(Transaction,      [1, 2], [1, 2],  1),
    row(Read,             [1, 1], [1, 1],  0),
    row(Grant,            [1, 2], [1, 2],  1),
    row(Keepalive,        [0, 1], [0, 1],  0),
    row(WatchEvent,       [1, 2], [1, 2],  1),
    row(Lock,             [1, 2], [1, 2],  1),
    row(LockHandover,     [1, 2], [2, 3],  1),
    row(Campaign,         [1, 2], [1, 2],  1),
    row(ElectionHandover, [1, 2], [2, 3],  1),
    row(ClientLock,       [1, 2], [1, 2],  1),
    row(ClientHandover,   [1, 2], [1, 2],  1),
    row(Login,            [1, 2], [2, 3],  1),
];

const fn row(operation: Operation, minimum: [u8; 2], round_trips: [u8; 2], syncs: u8) -> Row {
    Row {
        operation,
        minimum,
        round_trips,
        syncs,
    }
}

pub struct Bound {
    pub minimum: f64,
    pub limit: f64,
}

impl Row {
    pub fn bound(&self, delayed: Delayed, place: Place, callers: u32) -> Bound {
        let (at, syncs) = (place as usize, f64::from(self.syncs));
        let (minimum, expected) = match delayed {
            Delayed::Links => (self.minimum[at].into(), self.round_trips[at].into()),
            Delayed::Syncs if callers == 1 => (syncs, syncs),
            Delayed::Syncs => (syncs, syncs * SYNCS_AMONG_MANY),
        };
        let limit = expected + TOLERANCE * expected.max(1.0);
        Bound { minimum, limit }
    }
}
