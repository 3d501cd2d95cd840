//! Every kind of missing or damaged object is named, and everything that does not depend on it can
//! still be restored.

use std::fs;
use std::path::{Path, PathBuf};

use keystead_tests::{Server, eventually};

use super::{Destination, assert_says, errors};

/// What happens to a file.
type Harm = fn(&Destination, &Path);

const REMOVE: Harm = |_, file| fs::remove_file(file).expect("removed");
const FLIP: Harm = |_, file| edit(file, |bytes| bytes[20] ^= 1);
const CUT: Harm = |_, file| edit(file, |bytes| bytes.truncate(bytes.len() - 1));
const EMPTY: Harm = |_, file| edit(file, Vec::clear);
const REPLACE: Harm = |destination, file| {
    fs::copy(chunk(destination, 2), file).expect("copied");
};
const NEWER: Harm = |destination, file| {
    edit(file, |bytes| {
        bytes.truncate(bytes.len() - 4);
        bytes[8] = 3;
        let checksum =
            crc32c::crc32c_append(crc32c::crc32c(name(destination, file).as_bytes()), bytes);
        bytes.extend(checksum.to_le_bytes());
    });
};

#[tokio::test]
async fn a_missing_or_damaged_object_is_reported() {
    let (destination, source) = (Destination::new(), Server::keystead().await);
    let recorder = destination.recording(&source, &[]).await;
    for key in ["a", "b", "c"] {
        recorder.stores(&source, key).await;
    }
    recorder.stop().await;
    destination.verify();
    let (middle, last) = (chunk(&destination, 3), chunk(&destination, 4));
    let snapshot = destination.files("_parts1.1").remove(0);
    // After the grace period, only the last head is left.
    let mut heads = destination.files("/head");
    let head = heads.pop().expect("a head");
    heads.iter().for_each(|it| REMOVE(&destination, it));
    // With the last revision that can be restored, if any.
    for (file, harm, verdict, restorable) in [
        (&middle, REMOVE, "missing", Some(2)),
        (&last, REMOVE, "missing", Some(3)),
        (&middle, FLIP, "is damaged", Some(2)),
        (&last, CUT, "is damaged", Some(3)),
        (&middle, EMPTY, "is damaged", Some(2)),
        (&middle, REPLACE, "is damaged", Some(2)),
        (&middle, NEWER, "needs a newer release", Some(2)),
        (&snapshot, REMOVE, "is missing", None),
        (&snapshot, FLIP, "is damaged", None),
        (&head, REMOVE, "is missing", Some(4)),
        (&head, FLIP, "is damaged", Some(4)),
        (&head, NEWER, "needs a newer release", None),
    ] {
        let intact = fs::read(file).expect("a file");
        harm(&destination, file);
        let verified = destination.run("verify", &[]);
        assert!(!verified.status.success(), "{verified:?}");
        let newest = destination.restore_file(&[]);
        assert_eq!(newest.is_ok(), restorable == Some(4), "{newest:?}");
        // The name of a missing head is not known.
        let is_lost_head = file == &head && !file.exists();
        let named = file
            .ancestors()
            .nth(is_lost_head.into())
            .expect("a directory");
        for text in [errors(&verified), newest.unwrap_or_else(|error| error)] {
            assert_says(&text, &name(&destination, named));
            assert_says(&text, verdict);
        }
        if let Some(revision) = restorable {
            let restored = destination.restore_file(&[&format!("--revision={revision}")]);
            let expected = format!("Saved {} keys at revision {revision}", revision - 1);
            assert_says(&restored.expect("it is before the damage"), &expected);
        }
        fs::write(file, intact).expect("repaired");
    }

    destination
        .files("/snapshots/")
        .iter()
        .for_each(|it| REMOVE(&destination, it));
    let refused = destination
        .restore_file(&[])
        .expect_err("there is no snapshot");
    assert_says(&refused, "/snapshots is missing");
}

#[tokio::test]
async fn an_agent_adds_a_snapshot_after_a_lost_chunk() {
    let (destination, source) = (Destination::new(), Server::keystead().await);
    let recorder = destination.recording(&source, &[]).await;
    for key in ["a", "b", "c"] {
        recorder.stores(&source, key).await;
    }
    recorder.stop().await;
    REMOVE(&destination, &chunk(&destination, 3));
    destination.recording(&source, &[]).await.stop().await;
    assert_eq!(destination.spans(), [(1, 2), (4, 4)]);
    let restored = destination
        .restore_file(&[])
        .expect("the new snapshot has it all");
    assert_says(
        &restored,
        "Warning: the changes between revisions 2 and 3 are missing",
    );
    assert_says(&restored, "Saved 3 keys at revision 4");
}

#[tokio::test]
async fn an_earlier_snapshot_stands_in_for_a_damaged_one() {
    let (destination, source) = (Destination::new(), Server::keystead().await);
    let recorder = destination
        .recording(&source, &["--snapshot-interval=200ms"])
        .await;
    recorder.stores(&source, "a").await;
    let has_later = async || {
        destination
            .files("_parts1.stored")
            .pop()
            .filter(|it| is_after_put(it))
    };
    eventually("a later snapshot", has_later).await;
    recorder.stop().await;
    let parts = destination.files("_parts1.1").into_iter();
    let later = parts.filter(|it| is_after_put(it) && it.extension().is_some_and(|it| it == "1"));
    later.for_each(|file| FLIP(&destination, &file));
    // The retention must not give up the intact snapshot for a damaged one.
    let recorder = destination.recording(&source, &["--retention=1ms"]).await;
    recorder
        .reports("errors_total{side=\"storage\"}", |it| it > 0.0)
        .await;
    recorder.stop().await;
    let restored = destination
        .restore_file(&[])
        .expect("the first snapshot is intact");
    assert_says(&restored, "_parts1.1 is damaged");
    assert_says(&restored, "Saved 1 keys at revision 2");
}

fn is_after_put(file: &Path) -> bool {
    file.to_string_lossy().contains("-rev2-")
}

/// The chunk that has a revision, after each was stored by itself.
fn chunk(destination: &Destination, revision: i64) -> PathBuf {
    let mut chunks = destination.files("/changes/").into_iter();
    let ends = format!("-rev{revision}-");
    let found = chunks.find(|it| it.to_string_lossy().contains(&ends));
    found.expect("a chunk with the revision")
}

/// The name of a file in the backup.
fn name(destination: &Destination, file: &Path) -> String {
    file.to_string_lossy()[destination.url.len() + 1..].to_owned()
}

fn edit(file: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(file).expect("a file");
    change(&mut bytes);
    fs::write(file, bytes).expect("written");
}
