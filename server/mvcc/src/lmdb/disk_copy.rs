//! The data file as the disk has it. Other reads see the system's cache, which hides a lost write or
//! a decayed block until the next reboot.

use std::cell::{Cell, RefCell};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use crate::StorageError;

/// The size and the alignment of a read. Neighbouring pages share one, because many disks limit the
/// number of operations.
const BLOCK_BYTES: usize = 64 << 10;

/// Compares pages with the disk. They must not change while it lives.
pub(super) struct DiskCopy {
    file: File,
    block: RefCell<Block>,
    reads: Cell<usize>,
}

/// The block that was read last.
struct Block {
    offset: Option<u64>,
    /// It has room to align the block.
    buffer: Vec<u8>,
    size_bytes: usize,
}

impl DiskCopy {
    pub(super) fn open(path: &Path) -> Result<Self, StorageError> {
        let file = keystead_platform::open_uncached(path).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => StorageError::DamagedPage("its file is removed".to_owned()),
            _ => error.into(),
        })?;
        let block = Block {
            offset: None,
            buffer: vec![0; 2 * BLOCK_BYTES],
            size_bytes: 0,
        };
        Ok(Self {
            file,
            block: block.into(),
            reads: Cell::new(0),
        })
    }

    /// How many blocks were read.
    pub(super) fn reads(&self) -> usize {
        self.reads.get()
    }

    /// Fails unless the disk has the bytes `cached` at `offset`.
    pub(super) fn compare(&self, mut offset: u64, mut cached: &[u8]) -> Result<(), StorageError> {
        let block = &mut *self.block.borrow_mut();
        let start = block.buffer.as_ptr().align_offset(BLOCK_BYTES);
        let bytes = &mut block.buffer[start..start + BLOCK_BYTES];
        while !cached.is_empty() {
            let within = offset as usize % BLOCK_BYTES;
            let block_offset = offset - within as u64;
            if block.offset != Some(block_offset) {
                block.offset = None;
                block.size_bytes = self.read(bytes, block_offset)?;
                block.offset = Some(block_offset);
            }

            let (part, rest) = cached.split_at(cached.len().min(BLOCK_BYTES - within));
            if bytes[..block.size_bytes].get(within..within + part.len()) != Some(part) {
                let symptom =
                    format!("the disk differs from the system's cache after byte {offset}");
                return Err(StorageError::DamagedPage(symptom));
            }
            (offset, cached) = (offset + part.len() as u64, rest);
        }
        Ok(())
    }

    fn read(&self, bytes: &mut [u8], offset: u64) -> Result<usize, StorageError> {
        self.reads.set(self.reads.get() + 1);
        Ok(self.file.read_at(bytes, offset)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_byte_that_the_disk_lacks_or_has_otherwise_is_damage() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let content = Vec::from_iter((0..2 * BLOCK_BYTES + 4096).map(|it| (it % 251) as u8));
        std::fs::write(&file, &content).expect("written");
        let disk = DiskCopy::open(file.path()).expect("opens");

        disk.compare(9, &content[9..]).expect("equal");
        assert_eq!(disk.reads(), 3);
        for at in [0, BLOCK_BYTES - 1, BLOCK_BYTES, content.len() - 1] {
            let mut cached = content.clone();
            cached[at] ^= 1;
            assert!(disk.compare(0, &cached).is_err_and(|it| it.is_damage()));
        }
        assert!(disk.compare(content.len() as u64, &[0]).is_err());
    }
}
