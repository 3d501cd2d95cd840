//! Writes and reads files in bbolt's format, in which etcd stores its data and snapshots. It knows
//! pages and buckets, but not their contents.
//!
//! ```text
//! page 0, 1  two metas; the one with the higher transaction id counts
//! page       id 8 | flags 2 | count 2 | overflow 4 | elements | their keys and values
//!            overflow: the number of further pages that belong to this one
//! branch     element: position 4 | key length 4 | child page 8
//! leaf       element: flags 4 | position 4 | key length 4 | value length 4
//! bucket     a value in the root bucket: root page 8 | sequence 8
//!            root page 0: the bucket is one leaf page, which follows in the same value
//! ```
//! Integers are little-endian. A position counts from the start of its element. bbolt defines the
//! format in `internal/common` (`page.go`, `meta.go`, `bucket.go`). Only the metas have checksums.

mod reader;
#[cfg(test)]
mod rules;
mod writer;

pub use reader::{Bucket, Damage, Reader};
pub use writer::{Head, Writer};

const PAGE_HEADER_BYTES: usize = 16;
const ELEMENT_BYTES: usize = 16;
const BUCKET_HEADER_BYTES: usize = 16;

const BRANCH: u16 = 0x01;
const LEAF: u16 = 0x02;
const META: u16 = 0x04;
const FREELIST: u16 = 0x10;
/// The flag of a leaf element whose value is a bucket.
const BUCKET_ELEMENT: u32 = 0x01;

const MAGIC: u32 = 0xED0C_DAED;
const VERSION: u32 = 2;
/// The fields of a meta before its checksum.
const META_BYTES: usize = 56;

/// The 64-bit FNV-1a hash, the checksum of a meta.
fn fnv1a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

fn u16_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_le_bytes(array_at(bytes, at))
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(array_at(bytes, at))
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(array_at(bytes, at))
}

fn array_at<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    bytes[at..at + N].try_into().expect("N bytes were sliced")
}
