//! Tests the writer against the rules that bbolt asserts when it changes a file or checks it.

use proptest::prelude::*;

use super::*;

const PAGE_BYTES: usize = 4096;

/// Checks the tree below page `id` and notes its pages. Returns its depth and its keys.
fn check_tree<'a>(
    file: &'a [u8],
    id: u64,
    is_root: bool,
    used: &mut Vec<u64>,
) -> (usize, Vec<&'a [u8]>) {
    let page = &file[id as usize * PAGE_BYTES..];
    let (flags, count, overflow) = (u16_at(page, 8), u16_at(page, 10), u32_at(page, 12));
    let page = &page[..(overflow as usize + 1) * PAGE_BYTES];
    assert_eq!(u64_at(page, 0), id);
    used.extend(id..=id + u64::from(overflow));
    match flags {
        BRANCH => assert!(count >= 2, "branch {id} has one child"),
        _ => assert!(flags == LEAF && (is_root || count > 0)),
    }
    let (mut depths, mut keys) = (Vec::new(), Vec::new());
    for at in 0..usize::from(count) {
        let element = &page[PAGE_HEADER_BYTES + at * ELEMENT_BYTES..];
        let word = |at: usize| u32_at(element, 4 * at) as usize;
        if flags == BRANCH {
            let (depth, below) = check_tree(file, u64_at(element, 8), false, used);
            assert_eq!(below[0], &element[word(0)..][..word(1)]);
            depths.push(depth + 1);
            keys.extend(below);
        } else {
            let (key, value) = element[word(1)..][..word(2) + word(3)].split_at(word(2));
            if u32_at(element, 0) == BUCKET_ELEMENT {
                check_tree(file, u64_at(value, 0), true, used);
            }
            keys.push(key);
        }
    }
    depths.dedup();
    assert!(depths.len() <= 1, "the leaves below {id} differ in depth");
    assert!(keys.is_sorted_by(|a, b| a < b));
    (depths.pop().unwrap_or(0), keys)
}

/// Writes a bucket with keys and values of these lengths, and checks the file.
fn check(lengths: &[(usize, usize)]) {
    let entries = (0u32..).zip(lengths).map(|(number, &(key, value))| {
        let mut bytes = number.to_be_bytes().to_vec();
        bytes.resize(key, 0);
        Ok((bytes, vec![0; value]))
    });
    let mut file = Vec::new();
    let mut writer = Writer::new(&mut file);
    writer.bucket("key", entries).expect("written");
    let head = writer.finish().expect("written");
    let file = [head.encode(), file].concat();
    assert_eq!(file.len() as u64, head.file_bytes());
    let mut used = vec![0, 1, 2];
    check_tree(
        &file,
        u64_at(&file, PAGE_HEADER_BYTES + 16),
        true,
        &mut used,
    );
    used.sort_unstable();
    assert!(
        used.into_iter().eq(0..(file.len() / PAGE_BYTES) as u64),
        "every page is used once"
    );
}

#[test]
fn every_number_of_leaves_with_revisions_as_keys_keeps_the_rules_of_bbolt() {
    (0..=390).for_each(|leaves| check(&vec![(17, 3000); leaves]));
}

/// With two or three children in a branch, several levels have waiting pages at once.
#[test]
fn branches_that_are_written_between_the_leaves_keep_the_rules_of_bbolt() {
    for key in [1200, 2100] {
        (1100..1108).for_each(|leaves| check(&vec![(key, 2000); leaves]));
    }
}

proptest! {
    /// Long keys make deep trees of few entries.
    #[test]
    fn keys_and_values_of_any_length_keep_the_rules_of_bbolt(
        lengths in prop::collection::vec((prop_oneof![4..40usize, 4..5000usize], 0..6000usize), 0..100),
    ) {
        check(&lengths);
    }
}
