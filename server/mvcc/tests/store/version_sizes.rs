//! The sizes of all versions of a range.

use std::collections::BTreeMap;

use crate::harness::{Harness, tiny};

/// For each key: its current versions, its other versions, and the bytes of all.
fn measure(harness: &Harness, key: &[u8], end: &[u8]) -> BTreeMap<String, (u64, u64, u64)> {
    let mut found = BTreeMap::<_, (u64, u64, u64)>::new();
    let note = |version: keystead_mvcc::VersionSize<'_>| {
        let key = String::from_utf8_lossy(version.key).into_owned();
        let sums = found.entry(key).or_default();
        sums.0 += u64::from(version.is_current);
        sums.1 += u64::from(!version.is_current);
        sums.2 += version.bytes;
    };
    let finished = harness.store.version_sizes(key, end, note, || true);
    assert!(finished.expect("the store is readable"));
    found
}

#[test]
fn each_version_counts_once_in_memory_and_on_disk_until_it_is_compacted() {
    let mut harness = Harness::new(tiny());
    let value = "v".repeat(200);
    harness.put("gone", &value);
    harness.delete("gone");
    for number in 0..700 {
        harness.put("hot", &value);
        if number == 600 {
            harness.flush(0);
        }
    }
    harness.put("z", "");

    let all = measure(&harness, b"", b"\0");
    let counts = Vec::from_iter(all.iter().map(|(key, it)| (key.as_str(), it.0, it.1)));
    assert_eq!(counts, [("gone", 0, 2), ("hot", 1, 699), ("z", 1, 0)]);
    assert!((700 * 200..700 * 240).contains(&all["hot"].2), "{all:?}");
    assert_eq!(
        Vec::from_iter(measure(&harness, b"h", b"i").keys()),
        ["hot"]
    );
    let ended = harness.store.version_sizes(b"", b"\0", |_| {}, || false);
    assert!(!ended.expect("the store is readable"));

    harness.flush(0);
    let mut harness = harness.crash();
    assert_eq!(
        measure(&harness, b"", b"\0"),
        all,
        "a restart changes no size"
    );

    // `hot` has the revisions 4 to 703.
    harness.compact_entry(694);
    let left = measure(&harness, b"", b"\0");
    let counts = Vec::from_iter(left.iter().map(|(key, it)| (key.as_str(), it.0, it.1)));
    assert_eq!(counts, [("hot", 1, 9), ("z", 1, 0)]);
}
