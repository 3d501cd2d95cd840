//! The file format of index checkpoints. With a checkpoint, a start need not read the whole
//! history.
//!
//! [`Checkpoint`] writes it in limited steps, between which the caller can release the lock.
//! [`read_checkpoint`] reads it back and checks every byte: a truncated, reordered or damaged file
//! is an error, and the start reads the history instead.
//!
//! ```text
//! frame:   length u32 | CRC-32C u32 | body        both little-endian, of the body
//! stream:  head frame, run frames, end frame
//! head:    1 | format version | revision
//! run:     2 | entries, keys ascending within and across runs
//! end:     3 | number of entries | [newest revision]      of the index, if above the head's; not up to 0.6.0
//! entry:   shared | length | the key's rest       shared: bytes in common with the run's key before
//!          flags u8                               1 tombstone, 2 leased, 4 older versions, 8 first put
//!          main, as a difference | sub            the difference is to the run's entry before
//!          main - create | version                unless tombstone or first put (create = main, version 1)
//!          lease u64                              when leased
//!          count | count x (main's step back, sub << 1 | tombstone)     when older versions, newest first
//! ```
//! Numbers without a stated size are LEB128 varints. Signed ones (the difference, the head's
//! and the end's revisions) are zigzag-encoded.

mod read;
#[cfg(test)]
mod tests;
mod write;

use std::io;

pub use self::read::read_checkpoint;
pub use self::write::Checkpoint;

const FORMAT_VERSION: u64 = 1;
const HEAD: u8 = 1;
const RUN: u8 = 2;
const END: u8 = 3;

const TOMBSTONE: u8 = 1;
const LEASED: u8 = 2;
const OLDER: u8 = 4;
const FIRST_PUT: u8 = 8;

const FRAME_HEAD_BYTES: usize = 8;

/// Why a checkpoint could not be read.
#[derive(Debug, thiserror::Error)]
pub enum CheckpointError {
    /// Reading the file failed.
    #[error("the index checkpoint cannot be read: {0}")]
    Io(#[from] io::Error),
    /// The file is damaged.
    #[error("the index checkpoint is damaged: {0}")]
    Damaged(&'static str),
    /// The store lacks rows without which the checkpoint's metadata are wrong.
    #[error("the index checkpoint is newer than the store")]
    Ahead,
    /// Another version of Keystead wrote the file.
    #[error("the index checkpoint has format version {0}")]
    FormatVersion(u64),
}
