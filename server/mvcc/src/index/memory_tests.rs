//! The memory of the index. A wrong split, merge or packing changes no response, only these
//! figures. They are measured: update them when a change of the layout is intended.

use super::{Checkpoint, KeyIndex, read_checkpoint};
use crate::options::Options;
use crate::revision::Revision;

/// The bytes of the leaves, of the inner nodes and of the whole index: after all keys were put,
/// loaded from a checkpoint, and after most were removed. A `stride` of 1 writes them in order.
fn measure(keys: u64, stride: u64, suffix_bytes: usize) -> [[usize; 3]; 3] {
    let numbers = (0..keys).map(|it| it * stride % keys);
    let key = |number| format!("/registry/{number:05}{}", "x".repeat(suffix_bytes)).into_bytes();
    let next = |index: &KeyIndex<16>| Revision::new(index.newest() + 1, 0);

    let mut index = KeyIndex::new();
    for number in numbers.clone() {
        for _ in 0..if number % 64 == 0 { 20 } else { 1 } {
            index.put(&key(number), next(&index), i64::from(number % 3 == 0));
        }
    }
    let filled = sizes(&index);

    let mut checkpoint = Checkpoint::new(index.newest(), &Options::default());
    let mut stream = Vec::new();
    while checkpoint.step(&index, &mut stream) {}
    let (loaded, _) = read_checkpoint(&mut &stream[..], -1, i64::MAX).expect("just written");

    for number in numbers.filter(|it| it % 16 != 0) {
        index.delete(&key(number), next(&index));
        index.compact_key(&key(number), next(&index).main);
    }
    [filled, sizes(&loaded), sizes(&index)]
}

fn sizes(index: &KeyIndex<16>) -> [usize; 3] {
    index.tree.check();
    [
        index.tree.leaves.heap_bytes(|leaf| leaf.heap_bytes()),
        index.tree.inners.heap_bytes(|node| node.heap_bytes()),
        index.heap_bytes(),
    ]
}

/// The tolerance of 0.2% is for changes in the growth of the standard library's collections.
#[track_caller]
fn assert_near(found: [[usize; 3]; 3], expected: [[usize; 3]; 3]) {
    let mut pairs = found.as_flattened().iter().zip(expected.as_flattened());
    let is_near = pairs.all(|(found, expected)| found.abs_diff(*expected) <= expected / 500);
    assert!(is_near, "{found:?}");
}

#[test]
fn keys_written_in_order_fill_their_nodes() {
    assert_near(
        measure(4096, 1, 0),
        [
            [257_272, 12_021, 396_461],
            [254_968, 8_868, 263_836],
            [66_415, 5_419, 326_170],
        ],
    );
}

#[test]
fn scattered_keys_split_and_merge_their_nodes() {
    assert_near(
        measure(4096, 1237, 20),
        [
            [425_403, 17_657, 652_148],
            [336_888, 8_868, 345_756],
            [103_643, 10_587, 532_406],
        ],
    );
}

#[test]
fn long_keys_get_smaller_leaves() {
    assert_near(
        measure(256, 37, 2000),
        [
            [541_214, 2_439, 1_518_917],
            [532_800, 1_966, 534_766],
            [49_495, 1_373, 2_003_475],
        ],
    );
}
