//! Reads and deletes that release the lock between their chunks.

use keystead_mvcc::{Options, Query, Read, Revision, Row};

use crate::harness::{Edit, Harness, named, tiny};
use crate::model::{in_range, key_of, meta_of};

/// Compares every way to scan the range of `query` with the model.
pub fn check_scan(harness: &Harness, query: &Query<'_>) {
    let query = Query {
        count_only: false,
        ..*query
    };
    let Ok(expected) = harness.model.read(&query) else {
        return;
    };
    let scan = harness.store.scan(query.key, query.end, expected.revision);

    let (mut revisions, mut rows) = (Vec::new(), Vec::new());
    let listed = scan.revisions(query.limit, |some| {
        revisions.extend(some);
        Ok(true)
    });
    let read = scan.rows(&revisions, |row| {
        rows.push(row);
        Ok(true)
    });
    assert_eq!((named(listed), named(read)), (Ok(()), Ok(true)));
    assert_eq!(rows, expected.rows);

    let payload_bytes: usize = rows.iter().map(|row| row.payload.len()).sum();
    let size_bytes = scan.size_bytes(&revisions).expect("readable");
    assert!((payload_bytes..=payload_bytes + 17 * rows.len()).contains(&size_bytes));

    let view = harness.store.view_at(expected.revision);
    let mut metas = Vec::new();
    let listed = view.metas_in(query.key, query.end, &mut |key, meta| {
        metas.push((key.to_vec(), *meta));
        metas.len() != query.limit
    });
    listed.expect("readable");
    let expected = rows.iter().map(|row| (key_of(row), meta_of(row)));
    assert_eq!(metas, Vec::from_iter(expected));

    let content = harness.model.content_at(view.revision());
    for key in harness.model.rows.iter().map(key_of) {
        assert_eq!(named(view.meta(&key)), Ok(content.get(&key).map(meta_of)));
    }
}

/// Compares the lists of the versions in the range of `query` with the model.
pub fn check_versions(harness: &Harness, query: &Query<'_>) {
    let (store, model) = (&harness.store, &harness.model);
    let mut kept = model.kept(model.compacted);
    kept.retain(|row| in_range(&key_of(row), query.key, query.end));

    let [first, middle, last] = [0, query.revision, i64::MAX].map(|it| Revision::new(it, 0));
    for within in [first..middle, middle..last] {
        for limit in [query.limit, usize::MAX] {
            let newest = kept.iter().rev().map(|row| row.revision);
            let expected = newest.filter(|it| within.contains(it)).take(limit);
            let found = store.versions(query.key, query.end, within.clone(), limit);
            assert_eq!(found, Vec::from_iter(expected), "{within:?}");
        }
    }

    let mut found = Vec::new();
    let finished = store.version_sizes(
        query.key,
        query.end,
        |it| found.push((it.key.to_vec(), it.is_current)),
        || true,
    );
    assert_eq!(named(finished), Ok(true));

    let content = model.content_at(model.revision());
    let describe = |row: &Row| (key_of(row), content.get(&key_of(row)) == Some(row));
    kept.sort_by_key(key_of);
    assert_eq!(found, Vec::from_iter(kept.iter().map(describe)));
}

/// Five keys at the revisions 2 to 6, in chunks of two.
fn with_three_chunks() -> Harness {
    let mut harness = Harness::new(Options {
        chunk_size_max: 2,
        ..tiny()
    });
    for key in ["a", "b", "c", "d", "e"] {
        harness.put(key, "value");
    }
    harness
}

#[test]
fn a_delete_removes_the_keys_of_all_chunks() {
    let mut harness = with_three_chunks();
    harness.entry(&[Edit::Delete(b"a".to_vec(), vec![0])]);
    assert_eq!(harness.store.sizes().keys, 0);
}

#[test]
fn a_scan_fails_if_a_compaction_passes_it_between_two_chunks() {
    for method in ["metas", "revisions", "rows"] {
        let mut harness = with_three_chunks();
        let store = harness.store.clone();
        let scan = store.scan(b"", b"\0", store.current());
        let revisions = Vec::from_iter(harness.model.rows.iter().map(|row| row.revision));
        let mut compact = || {
            harness.put("e", "newer");
            harness.compact_entry(harness.model.revision());
            harness.flush(0);
            harness.compact_physically();
            Ok(true)
        };

        let scanned = match method {
            "metas" => scan.metas(0, |_, _| compact()),
            "revisions" => scan.revisions(0, |_| compact()),
            _ => scan.rows(&revisions, |_| compact()).map(drop),
        };
        assert_eq!(named(scanned), Err("compacted"), "{method}");
    }
}
