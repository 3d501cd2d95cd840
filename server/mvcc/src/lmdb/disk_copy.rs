//! The data file as the disk has it. Other reads see the system's cache, which hides a lost write or
//! a decayed block until the next reboot.

use std::cell::{Cell, RefCell};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use crate::StorageError;

/// The largest read. Many disks limit the number of operations, so a smaller one costs as much.
const MAX_READ_BYTES: usize = 64 << 10;
/// The least alignment of a read. Disks refuse one that splits a sector.
const SECTOR_BYTES: usize = 4 << 10;

/// Compares pages with the disk. They must not change while it lives.
pub(super) struct DiskCopy<'p> {
    file: File,
    /// The alignment of each read.
    unit_bytes: usize,
    block: RefCell<Block>,
    read_bytes: Cell<usize>,
    pace: &'p dyn Fn(usize),
}

/// What was read last.
struct Block {
    offset: u64,
    size_bytes: usize,
    /// It has room to align the block.
    buffer: Vec<u8>,
}

impl<'p> DiskCopy<'p> {
    /// `pace` gets the cost of each read in bytes.
    pub(super) fn open(
        path: &Path,
        page_bytes: usize,
        pace: &'p dyn Fn(usize),
    ) -> Result<Self, StorageError> {
        let file = keystead_platform::open_uncached(path).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => StorageError::DamagedPage("its file is removed".to_owned()),
            _ => error.into(),
        })?;
        let block = Block {
            offset: 0,
            size_bytes: 0,
            buffer: vec![0; 2 * MAX_READ_BYTES],
        };
        Ok(Self {
            file,
            unit_bytes: page_bytes.max(SECTOR_BYTES),
            block: block.into(),
            read_bytes: Cell::new(0),
            pace,
        })
    }

    /// How much was read from the disk.
    pub(super) fn read_bytes(&self) -> usize {
        self.read_bytes.get()
    }

    /// Fails unless the disk has the bytes `cached` at `offset`.
    pub(super) fn compare(&self, mut offset: u64, mut cached: &[u8]) -> Result<(), StorageError> {
        let block = &mut *self.block.borrow_mut();
        while !cached.is_empty() {
            if block.bytes_from(offset).is_empty() {
                self.read(block, offset, cached.len())?;
            }

            let on_disk = block.bytes_from(offset);
            let (part, rest) = cached.split_at(cached.len().min(on_disk.len()));
            if on_disk.is_empty() || !on_disk.starts_with(part) {
                let symptom =
                    format!("the disk differs from the system's cache after byte {offset}");
                return Err(StorageError::DamagedPage(symptom));
            }
            (offset, cached) = (offset + part.len() as u64, rest);
        }
        Ok(())
    }

    /// Reads the pages of the wanted bytes. After updates, the neighbours in a tree are scattered
    /// over the file, so it reads ahead only while each read continues the previous one.
    fn read(&self, block: &mut Block, offset: u64, wanted_bytes: usize) -> io::Result<()> {
        let within = offset as usize % self.unit_bytes;
        let start = offset - within as u64;
        let is_sequential = start == block.offset + block.size_bytes as u64;
        let ahead_bytes = if is_sequential {
            2 * block.size_bytes
        } else {
            0
        };
        let size_bytes = (within + wanted_bytes)
            .max(ahead_bytes)
            .next_multiple_of(self.unit_bytes)
            .min(MAX_READ_BYTES);

        (block.offset, block.size_bytes) = (start, 0);
        let padding = block.padding();
        block.size_bytes = self
            .file
            .read_at(&mut block.buffer[padding..][..size_bytes], start)?;
        self.read_bytes.set(self.read_bytes.get() + size_bytes);
        (self.pace)(MAX_READ_BYTES);
        Ok(())
    }
}

impl Block {
    /// The bytes of the file from `offset` on, as far as the block has them.
    fn bytes_from(&self, offset: u64) -> &[u8] {
        let bytes = &self.buffer[self.padding()..][..self.size_bytes];
        let within = offset.checked_sub(self.offset);
        within
            .and_then(|it| bytes.get(it as usize..))
            .unwrap_or_default()
    }

    fn padding(&self) -> usize {
        self.buffer.as_ptr().align_offset(MAX_READ_BYTES)
    }
}

#[cfg(test)]
mod tests {
    use tempfile::NamedTempFile;

    use super::*;

    const PAGE_BYTES: usize = 4096;

    fn file_of(pages: usize) -> (NamedTempFile, Vec<u8>) {
        let file = NamedTempFile::new().expect("a file");
        let content = Vec::from_iter((0..pages * PAGE_BYTES).map(|it| (it % 251) as u8));
        std::fs::write(&file, &content).expect("written");
        (file, content)
    }

    #[test]
    fn any_byte_that_the_disk_lacks_or_has_otherwise_is_damage() {
        let (file, content) = file_of(33);
        let disk = DiskCopy::open(file.path(), PAGE_BYTES, &|_| {}).expect("opens");

        disk.compare(9, &content[9..]).expect("equal");
        for at in [0, MAX_READ_BYTES - 1, MAX_READ_BYTES, content.len() - 1] {
            let mut cached = content.clone();
            cached[at] ^= 1;
            assert!(disk.compare(0, &cached).is_err_and(|it| it.is_damage()));
        }
        assert!(disk.compare(content.len() as u64, &[0]).is_err());
    }

    #[test]
    fn each_page_is_read_once_and_neighbours_share_a_paced_read() {
        const PAGES: usize = 255;
        let (file, content) = file_of(PAGES);
        // The stride between two pages, and the number of reads.
        for (stride, expected_reads) in [(1, 19), (7, PAGES)] {
            let reads = Cell::new(0);
            let pace = |_| reads.set(reads.get() + 1);
            let disk = DiskCopy::open(file.path(), PAGE_BYTES, &pace).expect("opens");
            for offset in (0..PAGES).map(|it| it * stride % PAGES * PAGE_BYTES) {
                let page = &content[offset..][..PAGE_BYTES];
                disk.compare(offset as u64, page).expect("equal");
            }
            assert_eq!(
                (disk.read_bytes(), reads.get()),
                (content.len(), expected_reads)
            );
        }
    }
}
