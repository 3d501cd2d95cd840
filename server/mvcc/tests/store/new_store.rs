//! A store that a restore creates from existing rows.

use keystead_mvcc::{NewStore, Options, Store};

use crate::harness::{Harness, TABLES, check, exported, tiny};

#[test]
fn a_new_store_equals_its_source_and_an_unfinished_one_leaves_no_files() {
    let mut source = Harness::new(tiny());
    source.set(TABLES[0], b"key", Some(b"value"));
    (0..9).for_each(|number| source.put(&format!("k{}", number % 4), "value"));
    source.compact_entry(7);
    source.flush(0);
    let mut export = source.store.export().expect("exports");
    let rows = exported(&mut export);

    for flush_txn_bytes in [2, 600, 1 << 20] {
        let dir = tempfile::tempdir().expect("a directory");
        let fill = || {
            let options = Options {
                flush_txn_bytes,
                ..tiny()
            };
            let mut new = NewStore::begin(dir.path(), options).expect("begins");
            new.rows(rows.clone()).expect("written");
            new
        };
        drop(fill());
        assert_eq!(dir.path().read_dir().expect("readable").count(), 0);

        fill()
            .finish(export.cut(), export.tables())
            .expect("finished");
        let opened = Store::open(dir.path(), &tiny()).expect("opens");
        check(&opened.store, &source.model, &[]);
    }
}
