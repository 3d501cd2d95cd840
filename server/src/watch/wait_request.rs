//! The requests about a wait that other threads send to a hub, and the hub's response.

use keystead_mvcc::{ReadError, Row};
use tokio::sync::oneshot;

use super::key_range::KeyRange;

pub(super) type ChangeSender = oneshot::Sender<Result<Change, ReadError>>;

/// A request to a hub about a wait.
pub(super) enum WaitRequest {
    Wait {
        ticket: u64,
        range: KeyRange,
        from: i64,
        reply: ChangeSender,
    },
    Cancel {
        ticket: u64,
    },
    /// What a reader thread has read for a wait that is behind.
    History {
        ticket: u64,
        upto: i64,
        rows: Result<Vec<Row>, ReadError>,
    },
}

/// A revision that changed keys of the range.
#[derive(Debug)]
pub struct Change {
    /// The revision number.
    pub revision: i64,
    /// The rows that it wrote within the range, in order.
    pub rows: Vec<Row>,
}
