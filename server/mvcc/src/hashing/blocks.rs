//! The hashes of short runs of stored rows, which one compaction leaves for the next.
//!
//! The CRC of two inputs in a row follows from their own CRCs. So a compaction reads only the
//! blocks that lose a row, and combines the hashes of the others. Blocks live only in memory.

use std::collections::VecDeque;

use keystead_checksum::{crc32c_append, crc32c_combine};

use super::hash_bytes::bucket_key;
use crate::Revision;
use crate::row::Header;

/// The most rows in a block. Removing a row costs about as much as reading so many.
const BLOCK_ROWS: u8 = 16;
/// The most bytes in a block of several rows.
const BLOCK_BYTES: usize = 32 << 10;

/// The hash of consecutive rows, and the number of bytes hashed.
#[derive(Clone, Copy, Default)]
pub(super) struct RowsHash {
    pub hash: u32,
    pub bytes: usize,
}

impl RowsHash {
    pub(super) fn add(&mut self, revision: Revision, header: Header, payload: &[u8]) {
        let key = bucket_key(revision, header.tombstone);
        self.hash = crc32c_append(self.hash, &key);
        self.hash = crc32c_append(self.hash, payload);
        self.bytes += key.len() + payload.len();
    }

    pub(super) fn then(self, next: Self) -> Self {
        Self {
            hash: crc32c_combine(self.hash, next.hash, next.bytes),
            bytes: self.bytes + next.bytes,
        }
    }
}

/// The rows after the previous block, up to `last`.
#[derive(Clone, Copy, Default)]
pub(super) struct Block {
    pub last: Revision,
    /// Whether the hash includes a row that the next compaction must leave out.
    pub is_stale: bool,
    rows: u8,
    hash: RowsHash,
}

/// Consecutive blocks, oldest first.
#[derive(Default)]
pub(super) struct Blocks(VecDeque<Block>);

impl Blocks {
    /// Marks the block that contains `row`, if there is one.
    pub(super) fn mark_stale(&mut self, row: Revision) {
        let position = self.0.partition_point(|block| block.last < row);
        if let Some(block) = self.0.get_mut(position) {
            block.is_stale = true;
        }
    }

    /// The oldest block. Stale neighbours count as one, so that one walk reads them.
    pub(super) fn first(&mut self) -> Option<Block> {
        let is_stale = |block: Option<&Block>| block.is_some_and(|block| block.is_stale);
        while is_stale(self.0.front()) && is_stale(self.0.get(1)) {
            self.0.pop_front();
        }
        self.0.front().copied()
    }

    pub(super) fn remove_first(&mut self) {
        self.0.pop_front();
    }
}

/// Hashes consecutive rows, as a whole and in blocks.
#[derive(Default)]
pub(super) struct BlockHasher {
    closed: Blocks,
    closed_hash: RowsHash,
    open: Block,
}

impl BlockHasher {
    pub(super) fn add_row(&mut self, revision: Revision, header: Header, payload: &[u8]) {
        self.make_room(1, payload.len());
        self.open.last = revision;
        self.open.is_stale |= header.tombstone;
        self.open.rows += 1;
        self.open.hash.add(revision, header, payload);
    }

    /// Adds the rows of a block that is not stale. Blocks that compactions have thinned out are
    /// joined.
    pub(super) fn add_block(&mut self, block: Block) {
        self.make_room(block.rows, block.hash.bytes);
        self.open.last = block.last;
        self.open.rows += block.rows;
        self.open.hash = self.open.hash.then(block.hash);
    }

    /// Marks the block of a row that was added.
    pub(super) fn mark_stale(&mut self, row: Revision) {
        match self.closed.0.back() {
            Some(block) if row <= block.last => self.closed.mark_stale(row),
            _ => self.open.is_stale = true,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.rows == 0 && self.closed.0.is_empty()
    }

    /// The hash of all rows.
    pub(super) fn hash(&self) -> RowsHash {
        self.closed_hash.then(self.open.hash)
    }

    /// The blocks of these rows, followed by those of `newer`.
    pub(super) fn into_blocks(mut self, mut newer: Self) -> Blocks {
        self.close();
        newer.close();
        self.closed.0.append(&mut newer.closed.0);
        self.closed.0.shrink_to_fit();
        self.closed
    }

    fn make_room(&mut self, rows: u8, bytes: usize) {
        if self.open.rows + rows > BLOCK_ROWS || self.open.hash.bytes + bytes > BLOCK_BYTES {
            self.close();
        }
    }

    fn close(&mut self) {
        if self.open.rows > 0 {
            self.closed_hash = self.hash();
            self.closed.0.push_back(std::mem::take(&mut self.open));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thin_blocks_are_joined_up_to_16_rows_and_32_kilobytes() {
        for (rows, bytes, expected) in [(8, 1, 2), (9, 1, 4), (1, 16_384, 2), (1, 16_385, 4)] {
            let block = Block {
                rows,
                hash: RowsHash { hash: 0, bytes },
                ..Block::default()
            };
            let mut hasher = BlockHasher::default();
            assert!(hasher.is_empty());
            for _ in 0..4 {
                hasher.add_block(block);
                assert!(!hasher.is_empty());
            }
            assert_eq!(hasher.into_blocks(BlockHasher::default()).0.len(), expected);
        }
    }
}
