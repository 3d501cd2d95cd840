//! etcd's snapshot files. An input is a list of pages. A file that can be restored must produce a
//! store whose own snapshot can be read.

#![no_main]

use std::fs;

use keystead_fuzz::{join, member, padded, split, without_padding, write_seeds};
use keystead_server::snapshot::{Origin, Progress, Replay, read_end_state, status};

const PAGE_BYTES: usize = 4096;

libfuzzer_sys::fuzz_target!(init: write_seeds(seeds), |input: &[u8]| {
    restore(input);
});

/// Returns the snapshot of the restored store.
fn restore(input: &[u8]) -> Option<Vec<u8>> {
    let mut pages = Vec::from_iter(split(input).iter().map(|page| padded(page, PAGE_BYTES)));
    pages.iter_mut().take(2).for_each(|page| repair_meta(page));

    // The database of an etcd member is a snapshot without the SHA-256 at its end.
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("member/snap/db");
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(&file, pages.concat()).unwrap();

    let _ = status(&file, &Progress::default());
    let before = read_end_state(&file).ok()?;
    let replay = Replay::open(&file, dir.path()).ok()?;
    replay.keys(b"\0", b"\0", 100).ok()?;
    let mut saved = Vec::new();
    replay.save(Origin::default(), &mut saved).ok()?;

    fs::write(&file, &saved).unwrap();
    assert_eq!(read_end_state(&file).unwrap().revision, before.revision);
    Some(saved)
}

/// A meta ends with its FNV-1a hash.
fn repair_meta(page: &mut [u8]) {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = page[16..72].iter().fold(0xcbf2_9ce4_8422_2325, step);
    page[72..80].copy_from_slice(&hash.to_le_bytes());
}

fn seeds() -> Vec<Vec<u8>> {
    let input_of = |file: Vec<u8>| join(file.chunks_exact(PAGE_BYTES).map(without_padding));
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("snapshot");
    let [small, with_branch] = member::with_client(async |client| {
        let save = async || {
            client.save_snapshot(&file, |_| {}).await.unwrap();
            input_of(fs::read(&file).unwrap())
        };
        member::write_samples(&client).await;
        let small = save().await;
        for key in ["c", "d", "e"] {
            client.put(key, vec![0; PAGE_BYTES]).await.unwrap();
        }
        [small, save().await]
    });
    let with_origin = input_of(restore(&small).expect("a seed is valid"));
    vec![small, with_branch, with_origin]
}
