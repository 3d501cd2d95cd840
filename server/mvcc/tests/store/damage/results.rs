//! Uses every way in which data leave a store, on the damaged one and on its twin.

use std::collections::HashSet;
use std::fmt::{Debug, Display};

use fastrand::Rng;
use keystead_mvcc::{Query, Read, ReadError, Revision, Row, StorageError, Store, TableEntry};

use super::program::TABLES;

/// How many revisions are drawn for each kind of read from the past.
const PAST_READS: usize = 4;

/// Compares the results of two stores that have applied the same entries.
pub struct Comparison<'a> {
    pub damaged: &'a Store,
    pub twin: &'a Store,
    pub random: &'a mut Rng,
    /// Whether any read has reported damage.
    pub has_failed: bool,
}

impl Comparison<'_> {
    /// Compares what does not depend on flushes.
    pub fn reads(&mut self) {
        let (compacted, current) = (self.twin.compacted().max(1), self.twin.current());
        self.compare("the revisions", |it| Ok((it.compacted(), it.current())));
        self.compare("the metadata of all keys", metas);
        for table in TABLES {
            // A member reads its tables only at the start, and then asks for a mismatch.
            self.compare("a table", |store| match store.table(table)? {
                _ if store.has_mismatch() => Err(StorageError::Mismatch("tables".into()).into()),
                entries => Ok(entries),
            });
        }

        self.keys_at(current);
        for _ in 0..PAST_READS {
            let revision = self.random.i64(compacted..=current);
            self.keys_at(revision);
        }

        // What is left of the compaction revision depends on the progress of the compaction.
        if compacted == current {
            return;
        }
        self.changes(compacted + 1, current);
        self.compare("the hash", |store| store.hash_kv(0));
        for _ in 0..PAST_READS {
            let from = self.random.i64(compacted + 1..=current);
            let upto = self.random.i64(from..=current);
            self.changes(from, upto);
            self.compare("a hash from the past", |store| store.hash_kv(from));
        }
    }

    /// Compares the hashes that a compaction has left in both stores.
    pub fn compaction_hashes(&mut self) {
        for hash in self.damaged.compaction_hashes() {
            let mut twins = self.twin.compaction_hashes().into_iter();
            let twin = twins.find(|it| it.hash_revision == hash.hash_revision);
            assert_eq!(twin.unwrap_or(hash), hash, "a compaction's hash is wrong");
        }
    }

    /// Both stores must have flushed all entries.
    pub fn exports(&mut self) {
        let step_bytes = self.random.usize(1..20_000);
        self.compare("the export", |store| {
            export(store, Revision::default(), step_bytes)
        });
        // The transfer of a snapshot continues in this way.
        let from = Revision::new(self.random.i64(1..=self.twin.current()), 0);
        self.compare("a resumed export", |store| export(store, from, step_bytes));
    }

    fn keys_at(&mut self, revision: i64) {
        let all = Query {
            end: b"\0",
            revision,
            ..Query::default()
        };
        let count_only = true;
        self.compare("a range", |store| store.read(&all));
        self.compare("a count", |store| store.read(&Query { count_only, ..all }));
    }

    fn changes(&mut self, from: i64, upto: i64) {
        let step_bytes = self.random.usize(1..20_000);
        self.compare("a watch", |store| events(store, from, upto, step_bytes));
        self.compare("the history of keys", |store| {
            let within = Revision::new(from, 0)..Revision::new(upto + 1, 0);
            let versions = store.versions(b"", b"\0", within, usize::MAX).into_iter();
            versions
                .map(|it| store.row(it))
                .collect::<Result<Vec<_>, _>>()
        });
    }

    fn compare<T: PartialEq + Debug>(
        &mut self,
        what: &str,
        read: impl Fn(&Store) -> Result<T, ReadError>,
    ) {
        let expected = read(self.twin).expect("the twin is intact");
        match read(self.damaged) {
            Ok(found) => assert!(found == expected, "{what} is wrong"),
            Err(error) => {
                assert_reports_damage(what, &error);
                self.has_failed = true;
            }
        }
    }
}

pub fn assert_reports_damage(what: &str, error: &dyn Display) {
    let text = error.to_string();
    let reports = text.contains("damaged") || text.contains("truncated");
    assert!(reports, "{what} fails without reporting damage: {text}");
}

fn metas(store: &Store) -> Result<Vec<String>, ReadError> {
    let mut metas = Vec::new();
    store.metas_in(b"", b"\0", &mut |key, meta| {
        metas.push(format!("{key:?} {meta:?}"));
        true
    })?;
    Ok(metas)
}

/// Reads the changes in rounds, as a watcher does.
fn events(
    store: &Store,
    mut from: i64,
    upto: i64,
    step_bytes: usize,
) -> Result<Vec<Row>, ReadError> {
    let mut rows = Vec::new();
    loop {
        let round = store.events(from, upto, step_bytes)?;
        let Some(last) = round.last() else {
            return Ok(rows);
        };
        from = last.revision.main + 1;
        rows.extend(round);
    }
}

/// The position, the tables and the rows of an export. It leaves out the rows that the compaction
/// removes, because one store may have come further with that than the other.
fn export(
    store: &Store,
    from: Revision,
    step_bytes: usize,
) -> Result<(u64, Vec<TableEntry>, Vec<Row>), ReadError> {
    let mut export = store.export()?;
    export.resume_at(from);
    let mut rows = Vec::new();
    loop {
        let step = export.rows(step_bytes)?;
        if step.is_empty() {
            break;
        }
        rows.extend(step);
    }

    let compacted = export.cut().compacted;
    let old = rows.iter().filter(|row| row.revision.main <= compacted);
    let replaced: HashSet<_> = old.filter_map(|row| row.previous).collect();
    rows.retain(|row| !(row.tombstone && row.revision.main < compacted));
    rows.retain(|row| !replaced.contains(&row.revision));
    Ok((export.cut().position, export.tables().to_vec(), rows))
}
