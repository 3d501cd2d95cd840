//! Draws what happens to a store: log entries, and the flusher's work between them.

use fastrand::Rng;
use keystead_mvcc::{Options, Table};

use crate::harness::Edit;

/// The state machine keeps leases, users and roles in such tables.
pub const TABLES: [Table; 3] = [Table(1), Table(5), Table(6)];

#[derive(Clone)]
pub enum Step {
    Apply(Entry),
    Flush,
    /// At most this many steps of physical compaction.
    Compact(usize),
    Checkpoint,
    Defragment,
}

#[derive(Clone)]
pub enum Entry {
    Txn(Vec<Edit>),
    Set(Vec<(Table, Vec<u8>, Option<Vec<u8>>)>),
    /// Compacts all but this many revisions.
    Compact(i64),
}

/// The sizes and frequencies of one seed, so that some stores have large rows, some long
/// transactions, and some large tables.
pub struct Program {
    random: Rng,
    keys: u32,
    value_bytes: usize,
    txn_writes: usize,
    table_writes: usize,
}

impl Program {
    pub fn new(mut random: Rng) -> Self {
        Self {
            keys: random.u32(5..80),
            value_bytes: [40, 300, 1500][random.usize(..3)],
            txn_writes: [1, 3, 12][random.usize(..3)],
            table_writes: [1, 12][random.usize(..2)],
            random,
        }
    }

    pub fn options(&mut self) -> Options {
        Options {
            recent_rows_bytes: [0, 2048][self.random.usize(..2)],
            compact_step_rows: self.random.usize(2..40),
            checkpoint_min_rows: [4, u64::MAX][self.random.usize(..2)],
            chunk_size_max: [5, 2000, usize::MAX][self.random.usize(..3)],
            ..Options::default()
        }
    }

    pub fn steps(&mut self, count: usize) -> Vec<Step> {
        (0..count).map(|_| self.step()).collect()
    }

    fn step(&mut self) -> Step {
        match self.random.u8(..100) {
            0..55 => Step::Apply(self.txn()),
            55..70 => Step::Apply(self.table_changes()),
            70..72 => Step::Apply(Entry::Compact(self.random.i64(0..30))),
            72..92 => Step::Flush,
            92..96 => Step::Compact(self.random.usize(1..10)),
            96..99 => Step::Checkpoint,
            _ => Step::Defragment,
        }
    }

    fn txn(&mut self) -> Entry {
        let writes = (0..self.random.usize(1..=self.txn_writes)).map(|_| {
            let key = format!("key{:02}", self.random.u32(..self.keys));
            match self.random.u8(..5) {
                0 => Edit::Delete(key.into_bytes(), Vec::new()),
                _ => Edit::Put(key.into_bytes(), self.value(), self.random.i64(0..3)),
            }
        });
        Entry::Txn(writes.collect())
    }

    fn table_changes(&mut self) -> Entry {
        let changes = (0..self.random.usize(1..=self.table_writes)).map(|_| {
            let table = TABLES[self.random.usize(..TABLES.len())];
            let key = format!("name{}", self.random.u32(..self.keys));
            let is_set = self.random.u8(..4) > 0;
            (table, key.into_bytes(), is_set.then(|| self.value()))
        });
        Entry::Set(changes.collect())
    }

    fn value(&mut self) -> Vec<u8> {
        let size_bytes = match self.random.u8(..60) {
            0 => self.random.usize(3000..10_000),
            _ => self.random.usize(..self.value_bytes),
        };
        let mut value = vec![0; size_bytes];
        self.random.fill(&mut value);
        value
    }
}
