//! Collects the rows of a response in their order, within an [`ResponseBudget`].

use keystead_mvcc::{KeyValueRef, Meta, ReadError, Revision, Row, Scan};

use crate::response_budget::{ROW_BYTES, ResponseBudget};

/// Rows that are added one by one are read this many at a time, so that a disk can serve them
/// together.
const BATCH_ROWS: usize = 256;

/// The rows so far. The methods that add rows return false when no more are wanted.
pub(super) struct Collector<'a> {
    scan: &'a Scan<'a>,
    response_budget: &'a mut ResponseBudget,
    rows: Vec<Row>,
    unread: Vec<Revision>,
}

impl<'a> Collector<'a> {
    pub(super) fn new(scan: &'a Scan<'a>, response_budget: &'a mut ResponseBudget) -> Self {
        Self {
            scan,
            response_budget,
            rows: Vec::new(),
            unread: Vec::new(),
        }
    }

    /// Adds a key without its value.
    pub(super) fn add_key(&mut self, key: &[u8], meta: &Meta) -> bool {
        self.add_row(key_row(key, meta))
    }

    pub(super) fn add_row(&mut self, row: Row) -> bool {
        if self.response_budget.spend(row.payload.len() + ROW_BYTES) {
            self.rows.push(row);
        }
        self.response_budget.wants_more()
    }

    /// Adds the row of `revision`. It is read later, with others.
    pub(super) fn add_revision(&mut self, revision: Revision) -> Result<bool, ReadError> {
        self.unread.push(revision);
        if self.unread.len() < self.scan.options().chunk_size(BATCH_ROWS) {
            return Ok(true);
        }
        self.read_unread()
    }

    /// Reads the rows of `revisions` while they fit, and measures the others.
    pub(super) fn add_revisions(&mut self, revisions: &[Revision]) -> Result<bool, ReadError> {
        let (scan, mut rest) = (self.scan, revisions);
        if !self.response_budget.is_exceeded() {
            scan.rows(revisions, |row| {
                rest = &rest[1..];
                Ok(self.add_row(row) && !self.response_budget.is_exceeded())
            })?;
        }
        if !rest.is_empty() && self.response_budget.wants_more() {
            let bytes = scan.size_bytes(rest)? + rest.len() * ROW_BYTES;
            self.response_budget.spend(bytes);
        }
        Ok(self.response_budget.wants_more())
    }

    /// Returns the rows, or none if they exceed the budget.
    pub(super) fn finish(mut self) -> Result<Vec<Row>, ReadError> {
        self.read_unread()?;
        Ok(match self.response_budget.is_exceeded() {
            true => Vec::new(),
            false => self.rows,
        })
    }

    fn read_unread(&mut self) -> Result<bool, ReadError> {
        let unread = std::mem::take(&mut self.unread);
        self.add_revisions(&unread)
    }
}

/// The row of a key for `keys_only`.
pub(super) fn key_row(key: &[u8], meta: &Meta) -> Row {
    let kv = KeyValueRef {
        key,
        create_revision: meta.create_revision,
        mod_revision: meta.mod_revision.main,
        version: meta.version,
        value: b"",
        lease: meta.lease,
    };
    Row {
        revision: meta.mod_revision,
        previous: None,
        tombstone: false,
        payload: kv.encode(),
        stamp: Default::default(),
    }
}
