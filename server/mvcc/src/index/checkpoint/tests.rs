//! Tests checkpoints that are intact, damaged and made up.

use super::CheckpointError::Damaged;
use super::read::read_frame;
use super::write::close_frame;
use super::*;
use crate::index::Index;
use crate::options::Options;
use crate::revision::{Meta, Revision};
use proptest::collection::vec;
use proptest::prelude::*;

fn written(index: &Index, checkpoint_revision: i64) -> Vec<u8> {
    let mut checkpoint = Checkpoint::new(checkpoint_revision, &Options::default());
    let mut stream = Vec::new();
    while checkpoint.step(index, &mut stream) {}
    stream
}

fn read(stream: &[u8]) -> Result<(Index, i64), CheckpointError> {
    read_checkpoint(&mut &*stream, -1, i64::MAX)
}

/// Keys with every kind of history: one version, many versions, leases, tombstones, revisions above
/// 2^32.
fn sample(keys: i64) -> Index {
    let mut index = Index::new();
    let base = 5_000_000_000;
    for i in 0..keys * 3 {
        let key = format!("/registry/{:04}", i * 7 % keys);
        let revision = Revision::new(base + i, (i % 3) as u32);
        match i % 5 {
            0 => index.delete(key.as_bytes(), revision),
            lease => index.put(key.as_bytes(), revision, (lease - 2).max(0) << 40),
        };
    }
    index
}

/// The bodies of the frames of `stream`.
fn bodies(mut stream: &[u8]) -> Vec<Vec<u8>> {
    let mut bodies = Vec::new();
    while !stream.is_empty() {
        let mut frame = Vec::new();
        read_frame(&mut stream, &mut frame).expect("a whole frame");
        bodies.push(frame);
    }
    bodies
}

fn framed(bodies: &[Vec<u8>]) -> Vec<u8> {
    let mut stream = Vec::new();
    for body in bodies {
        let start = stream.len();
        stream.extend_from_slice(&[0; FRAME_HEAD_BYTES]);
        stream.extend_from_slice(body);
        close_frame(&mut stream, start);
    }
    stream
}

#[test]
fn a_checkpoint_read_back_and_written_again_is_the_same() {
    let index = sample(3000);
    let stream = written(&index, index.newest());
    assert!(bodies(&stream).len() > 4, "several runs");
    let (again, checkpoint_revision) = read(&stream).expect("just written");
    assert_eq!(
        (checkpoint_revision, again.live_keys()),
        (index.newest(), index.live_keys())
    );
    assert_eq!(written(&again, checkpoint_revision), stream);
}

#[test]
fn format_version_1_is_still_readable() {
    let frame = |crc: [u8; 4], body: &[u8]| {
        let len = (body.len() as u32).to_le_bytes();
        [&len[..], &crc, body].concat()
    };
    let stream: Vec<u8> = [
        // Format version 1, revision 7.
        frame([0x54, 0x16, 0xff, 0x7a], &[1, 1, 14]),
        // "aa": first put, at 2.0. "ab": version 3 of the key created at 4, at 6.1, lease 9, after
        // 2.1. "c": deleted at 7.0.
        frame(
            [0x36, 0x64, 0x6e, 0x22],
            &[
                &[2][..],
                &[0, 2, b'a', b'a', 8, 4, 0],
                &[1, 1, b'b', 6, 8, 1, 2, 3, 9, 0, 0, 0, 0, 0, 0, 0, 1, 4, 2],
                &[0, 1, b'c', 1, 2, 0],
            ]
            .concat(),
        ),
        // Three entries.
        frame([0xbf, 0x2c, 0xd6, 0xd6], &[3, 3]),
    ]
    .concat();
    let (index, checkpoint_revision) = read(&stream).expect("format version 1");
    assert_eq!(
        (checkpoint_revision, index.newest(), index.live_keys()),
        (7, 7, 2)
    );
    assert_eq!(index.at(b"aa", 2), Some(Revision::new(2, 0)));
    assert_eq!(index.at(b"ab", 5), Some(Revision::new(2, 1)));
    let meta = Meta {
        create_revision: 4,
        mod_revision: Revision::new(6, 1),
        version: 3,
        lease: 9,
    };
    assert_eq!(index.meta(b"ab"), Some(meta));
    assert!(
        index
            .version_at(b"c", 7)
            .is_some_and(|version| version.tombstone)
    );
    assert_eq!(written(&index, 7), stream);
}

#[test]
fn versions_compacted_since_the_checkpoint_are_not_read_back() {
    let mut index = Index::new();
    index.put(b"dead", Revision::new(2, 0), 0);
    index.put(b"old", Revision::new(3, 0), 0);
    index.put(b"old", Revision::new(4, 0), 0);
    index.delete(b"dead", Revision::new(5, 0));
    index.put(b"young", Revision::new(6, 0), 0);
    let stream = written(&index, 6);
    let (again, _) = read_checkpoint::<64>(&mut &*stream, 6, i64::MAX).expect("just written");
    for key in [&b"dead"[..], b"old", b"young"] {
        index.compact_key(key, 6);
    }
    assert!(again.version_at(b"dead", 6).is_none());
    assert_eq!((again.live_keys(), again.newest()), (2, 6));
    assert_eq!(written(&again, 6), written(&index, 6));
}

#[test]
fn a_truncated_checkpoint_is_refused() {
    let stream = written(&sample(200), i64::MAX);
    for len in (0..stream.len()).step_by(97).chain([stream.len() - 1]) {
        assert!(
            read(&stream[..len]).is_err(),
            "checkpoint_revision to {len} bytes"
        );
    }
    let mut lost = bodies(&written(&sample(3000), i64::MAX));
    lost.remove(2);
    assert!(matches!(
        read(&framed(&lost)),
        Err(Damaged("the number of entries"))
    ));
}

#[test]
fn an_unknown_format_version_is_reported() {
    let stream = framed(&[vec![HEAD, 2, 0], vec![END, 0]]);
    assert!(matches!(
        read(&stream),
        Err(CheckpointError::FormatVersion(2))
    ));
}

#[test]
fn impossible_revisions_and_versions_are_refused() {
    // After the flags come twice the main revision, and the sub revision.
    let entries: [(&[u8], bool); 10] = [
        (&[FIRST_PUT, 2, 0], true),
        (&[FIRST_PUT, 0, 0], false),
        (&[FIRST_PUT, 2, 0xff, 0xff, 0xff, 0xff, 7], true),
        (&[FIRST_PUT, 2, 0x80, 0x80, 0x80, 0x80, 8], false),
        // The distance to the creation, and the version.
        (&[0, 4, 0, 1, 1], true),
        (&[0, 4, 0, 2, 1], false),
        (&[0, 4, 0, 1, 0], false),
        // One older version, with its distance and its sub revision.
        (
            &[TOMBSTONE | OLDER, 4, 0, 1, 1, 0x80, 0x80, 0x80, 0x80, 8],
            true,
        ),
        (&[TOMBSTONE | OLDER, 4, 0, 1, 2, 0], false),
        (&[TOMBSTONE | OLDER, 4, 0, 1, 0, 0], false),
    ];
    for (entry, is_valid) in entries {
        let run = [&[RUN, 0, 1, b'k'], entry].concat();
        let stream = framed(&[vec![HEAD, 1, 4], run, vec![END, 1]]);
        assert_eq!(read(&stream).is_ok(), is_valid, "{entry:?}");
    }
}

#[test]
fn a_wrong_length_does_not_allocate_memory() {
    let frame = [0xff; FRAME_HEAD_BYTES + 3];
    assert!(matches!(read(&frame), Err(Damaged("a frame is cut short"))));
    let long_key = framed(&[
        vec![HEAD, 1, 0],
        vec![
            RUN, 0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f, 0,
        ],
    ]);
    assert!(matches!(read(&long_key), Err(Damaged("a length"))));
}

proptest! {
    #[test]
    fn a_changed_byte_is_refused(position in any::<prop::sample::Index>(), flip in 1u8..) {
        let mut stream = written(&sample(100), i64::MAX);
        let i = position.index(stream.len());
        stream[i] ^= flip;
        prop_assert!(read(&stream).is_err());
    }

    /// Damage under a valid CRC gives an error or a working index, never a panic.
    #[test]
    fn damage_under_a_valid_crc_never_panics(
        edits in vec((any::<prop::sample::Index>(), any::<prop::sample::Index>(), any::<u8>()), 1..6),
    ) {
        let mut bodies = bodies(&written(&sample(60), i64::MAX));
        for (frame, position, byte) in edits {
            let frame = frame.index(bodies.len());
            let body = &mut bodies[frame];
            let position = position.index(body.len());
            body[position] = byte;
        }
        if let Ok((index, checkpoint_revision)) = read(&framed(&bodies)) {
            index.tree.check();
            prop_assert!(read(&written(&index, checkpoint_revision)).is_ok());
        }
    }

    #[test]
    fn arbitrary_bytes_never_panic(run in vec(any::<u8>(), 0..200)) {
        let run = [vec![RUN], run].concat();
        let _ = read(&framed(&[vec![HEAD, 1, 0], run, vec![END, 1]]));
    }
}
