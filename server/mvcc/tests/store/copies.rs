//! Rows that are copied from another store, with gaps between their revisions.

use bytes::Bytes;
use keystead_mvcc::{KeyValueRef, Opened, Options, Query, Read, Revision, Store, Writer};

use crate::harness::tiny;

const FAR: i64 = 1 << 40;

fn copy(
    writer: &mut Writer,
    (main, sub): (i64, u32),
    key: &str,
    created_and_version: Option<(i64, i64)>,
) {
    let key = key.as_bytes();
    let kv = match created_and_version {
        Some((create_revision, version)) => KeyValueRef {
            key,
            create_revision,
            mod_revision: main,
            version,
            ..KeyValueRef::default()
        },
        None => KeyValueRef {
            key,
            ..KeyValueRef::default()
        },
    };
    writer.copy(Revision::new(main, sub), created_and_version.is_none(), &kv);
}

/// The keys at a revision, each with its creation, last change and version.
fn keys_at(store: &Store, revision: i64) -> String {
    let all = Query {
        key: b"\0",
        end: b"\0",
        revision,
        ..Query::default()
    };
    let page = store.read(&all).expect("a read");
    assert_eq!(page.count, page.rows.len() as u64);
    let keys = page.rows.iter().map(|row| {
        let kv = KeyValueRef::decode(&row.payload).expect("a row");
        format!(
            "{}[{}.{}.{}]",
            kv.key.escape_ascii(),
            kv.create_revision,
            kv.mod_revision,
            kv.version
        )
    });
    keys.collect()
}

fn assert_readable(store: &Store) {
    assert_eq!((store.current(), store.sizes().keys), (FAR + 1, 2));
    assert_eq!(keys_at(store, 11), "a[3.5.2]b[2.9.7]");
    assert_eq!(keys_at(store, 12), "b[2.9.7]");
    assert_eq!(keys_at(store, FAR - 1), "b[2.9.7]c[13.13.1]");
    assert_eq!(keys_at(store, 0), format!("b[2.{}.8]c[13.13.1]", FAR + 1));
    let events = store.events(10, i64::MAX, usize::MAX).expect("the history");
    let events = events
        .iter()
        .map(|row| (row.revision.main, row.previous.map(|row| row.main)));
    assert_eq!(
        Vec::from_iter(events),
        [(12, Some(5)), (13, None), (FAR, None), (FAR + 1, Some(9))]
    );
}

#[test]
fn rows_with_gaps_are_read_from_memory_and_disk_and_after_a_restart() {
    for (recent_rows_bytes, with_checkpoint) in [(0, false), (300, true), (1 << 20, true)] {
        let dir = tempfile::tempdir().expect("a directory");
        let options = Options {
            recent_rows_bytes,
            ..tiny()
        };
        let open = || Store::open(dir.path(), &options).expect("the store opens");
        let Opened {
            store,
            mut writer,
            mut flusher,
            ..
        } = open();
        copy(&mut writer, (5, 3), "a", Some((3, 2)));
        copy(&mut writer, (5, 6), "never seen", None);
        writer.seal(1, Bytes::new());
        copy(&mut writer, (9, 1), "b", Some((2, 7)));
        copy(&mut writer, (12, 0), "a", None);
        writer.begin().put(b"c", b"", 0);
        copy(&mut writer, (FAR, 0), "", Some((0, 0)));
        writer.compact(10).expect("a compaction");
        writer.begin().put(b"b", b"", 0);
        writer.seal(2, Bytes::new());
        let hash = store.hash().expect("a hash");
        for position in 0..=2 {
            flusher.flush(position).expect("a flush");
            assert_readable(&store);
        }
        if with_checkpoint {
            while !flusher.compact_step().expect("a step").done {}
            assert!(flusher.checkpoint().expect("a checkpoint").in_use);
        }
        drop((store, writer, flusher));
        let store = open().store;
        assert_readable(&store);
        assert_eq!(store.hash().expect("a hash"), hash);
    }
}
