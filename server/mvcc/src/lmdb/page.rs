//! The layout of LMDB's pages. They are read from the file, not from the map, and a page that
//! contradicts itself is an error.
//!
//! ```text
//! page      number 8 | unused 2 | flags 2 | end of the slots 2 | start of the nodes 2 | slots | free | nodes
//! slot      offset of a node 2
//! branch    child page 6 | key length 2 | key                   the first node's key does not count
//! leaf      value length 4 | flags 2 | key length 2 | key | value, or its first overflow page 8
//! overflow  number 8 | unused 2 | flags 2 | pages 4 | value
//! tree      unused 4 | flags 2 | depth 2 | branch pages 8 | leaf pages 8 | overflow pages 8 | entries 8 | root page 8
//! free      count 8 | page numbers, 8 each                       a value in the tree of free pages
//! ```
//! Numbers are little-endian, as are all supported machines.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

use super::disk_copy::DiskCopy;
use crate::StorageError;

pub(super) const PAGE_HEADER_BYTES: usize = 16;
pub(super) const NODE_HEADER_BYTES: usize = 8;
const TREE_BYTES: usize = 48;
const MAX_KEY_BYTES: usize = 511;

const BRANCH_PAGE: u64 = 1;
const LEAF_PAGE: u64 = 2;
const OVERFLOW_PAGE: u64 = 4;
const OVERFLOW_NODE: u64 = 1;
/// The value of such a node describes a tree.
pub(super) const TREE_NODE: u64 = 2;

/// The description of a tree.
#[derive(Clone, Copy)]
pub(super) struct Tree {
    pub flags: u64,
    /// 0 for an empty tree.
    pub depth: u64,
    pub branch_pages: u64,
    pub leaf_pages: u64,
    pub overflow_pages: u64,
    pub root: u64,
}

impl Tree {
    pub(super) fn decode(record: &[u8; TREE_BYTES]) -> Self {
        Self {
            flags: number(&record[4..6]),
            depth: number(&record[6..8]),
            branch_pages: number(&record[8..16]),
            leaf_pages: number(&record[16..24]),
            overflow_pages: number(&record[24..32]),
            root: number(&record[40..]),
        }
    }
}

/// A data file.
#[derive(Clone, Copy)]
pub(super) struct Pages<'f> {
    pub file: &'f File,
    pub page_bytes: u64,
    disk: Option<&'f DiskCopy<'f>>,
}

impl<'f> Pages<'f> {
    pub(super) fn new(file: &'f File, page_bytes: u64) -> Self {
        Self {
            file,
            page_bytes,
            disk: None,
        }
    }

    /// Makes each read fail unless the disk has the same bytes.
    pub(super) fn compared_with(self, disk: &'f DiskCopy<'f>) -> Self {
        let disk = Some(disk);
        Self { disk, ..self }
    }

    /// Reads a page of a tree. Leaves have the height 1.
    pub(super) fn read(self, page: u64, height: u64) -> Result<Page, StorageError> {
        let mut bytes = vec![0; self.page_bytes as usize];
        self.read_start(page, &mut bytes)?;
        let is_leaf = height == 1;
        let kind = if is_leaf { LEAF_PAGE } else { BRANCH_PAGE };
        let read = Page { bytes, is_leaf };
        match has_header(&read.bytes, page, kind) && read.nodes_fit() {
            true => Ok(read),
            false => Err(malformed(page)),
        }
    }

    /// The last of the overflow pages from `first` on, which must have room for `value_bytes`.
    pub(super) fn overflow_end(self, first: u64, value_bytes: u64) -> Result<u64, StorageError> {
        let mut header = [0; PAGE_HEADER_BYTES];
        self.read_start(first, &mut header)?;
        let pages = number(&header[12..]);
        let has_room = pages * self.page_bytes >= PAGE_HEADER_BYTES as u64 + value_bytes;
        match has_header(&header, first, OVERFLOW_PAGE) && has_room {
            true => Ok(first + pages - 1),
            false => Err(malformed(first)),
        }
    }

    /// The value of a leaf's node.
    pub(super) fn value(self, node: &Node<'_>) -> Result<Vec<u8>, StorageError> {
        let Some(first) = node.overflow_page() else {
            return Ok(node.data.to_vec());
        };
        // A damaged length must not allocate more than the file has.
        if node.value_bytes() > self.file.metadata()?.len() {
            return Err(malformed(first));
        }
        let mut value = vec![0; PAGE_HEADER_BYTES + node.value_bytes() as usize];
        self.read_start(first, &mut value)?;
        Ok(value.split_off(PAGE_HEADER_BYTES))
    }

    /// Fills `bytes` from the start of a page on.
    pub(super) fn read_start(self, page: u64, bytes: &mut [u8]) -> Result<(), StorageError> {
        let missing = || StorageError::DamagedPage(format!("the file ends before page {page}"));
        // The system refuses offsets that do not fit an `i64`.
        let offset = page.checked_mul(self.page_bytes).filter(|it| *it < 1 << 62);
        let offset = offset.ok_or_else(missing)?;
        match self.file.read_exact_at(bytes, offset) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Err(missing()),
            read => read?,
        }
        self.disk.map_or(Ok(()), |disk| disk.compare(offset, bytes))
    }
}

fn has_header(bytes: &[u8], page: u64, kind: u64) -> bool {
    number(&bytes[..8]) == page && number(&bytes[10..12]) == kind
}

pub(super) fn malformed(page: u64) -> StorageError {
    StorageError::DamagedPage(format!("page {page} is malformed"))
}

/// A branch or a leaf. It has at least one node.
pub(super) struct Page {
    bytes: Vec<u8>,
    is_leaf: bool,
}

impl Page {
    pub(super) fn len(&self) -> usize {
        self.slots_end().saturating_sub(PAGE_HEADER_BYTES) / 2
    }

    /// The space that the nodes take.
    pub(super) fn used_bytes(&self) -> usize {
        self.bytes.len() - self.nodes_start()
    }

    pub(super) fn node(&self, index: usize) -> Node<'_> {
        self.parse(index).expect("`read` has parsed each node")
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = Node<'_>> {
        (0..self.len()).map(|index| self.node(index))
    }

    /// LMDB packs the nodes at the end of the page, without gaps.
    fn nodes_fit(&self) -> bool {
        let (slots_end, nodes_start) = (self.slots_end(), self.nodes_start());
        if self.len() == 0 || !slots_end.is_multiple_of(2) || slots_end > nodes_start {
            return false;
        }
        let sizes = (0..self.len()).map(|index| Some(self.parse(index)?.size_bytes()));
        let used_bytes: Option<usize> = sizes.sum();
        used_bytes.is_some_and(|it| nodes_start + it == self.bytes.len())
    }

    fn parse(&self, index: usize) -> Option<Node<'_>> {
        let slot = PAGE_HEADER_BYTES + 2 * index;
        let offset = number(self.bytes.get(slot..slot + 2)?) as usize;
        let (header, rest) = self.bytes.get(offset..)?.split_first_chunk()?;
        let (key, rest) = rest.split_at_checked(usize::from(key_bytes(header)))?;
        let mut node = Node {
            header,
            key,
            key_offset: offset + NODE_HEADER_BYTES,
            data: &[],
        };
        if self.is_leaf {
            node.data = match node.flags() {
                0 | TREE_NODE => rest.get(..node.value_bytes() as usize)?,
                OVERFLOW_NODE => rest.get(..8)?,
                _ => return None,
            };
        }
        let fits =
            offset >= self.nodes_start() && offset.is_multiple_of(2) && key.len() <= MAX_KEY_BYTES;
        fits.then_some(node)
    }

    fn slots_end(&self) -> usize {
        usize::from(u16::from_le_bytes([self.bytes[12], self.bytes[13]]))
    }

    fn nodes_start(&self) -> usize {
        usize::from(u16::from_le_bytes([self.bytes[14], self.bytes[15]]))
    }
}

fn key_bytes(header: &[u8; NODE_HEADER_BYTES]) -> u16 {
    u16::from_le_bytes([header[6], header[7]])
}

/// An entry of a page.
pub(super) struct Node<'a> {
    header: &'a [u8; NODE_HEADER_BYTES],
    pub key: &'a [u8],
    /// Where the key is in its page.
    pub key_offset: usize,
    /// What follows the key in a leaf.
    pub data: &'a [u8],
}

impl Node<'_> {
    /// The page to which the node of a branch leads.
    pub(super) fn child(&self) -> u64 {
        number(&self.header[..6])
    }

    pub(super) fn flags(&self) -> u64 {
        number(&self.header[4..6])
    }

    pub(super) fn value_bytes(&self) -> u64 {
        number(&self.header[..4])
    }

    /// The first page of a value that is too large for its leaf.
    pub(super) fn overflow_page(&self) -> Option<u64> {
        (self.flags() == OVERFLOW_NODE).then(|| number(self.data))
    }

    pub(super) fn size_bytes(&self) -> usize {
        (NODE_HEADER_BYTES + self.key.len() + self.data.len()).next_multiple_of(2)
    }
}

/// Decodes a number of up to 8 bytes.
pub(super) fn number(bytes: &[u8]) -> u64 {
    let mut number = [0; 8];
    number[..bytes.len()].copy_from_slice(bytes);
    u64::from_le_bytes(number)
}

/// The pages in an entry of the free list. `None` if it is shorter than its count says.
pub(super) fn free_pages(list: &[u8]) -> Option<impl Iterator<Item = u64>> {
    let (count, pages) = list.split_first_chunk::<8>()?;
    let pages = pages.get(..usize::try_from(number(count)).ok()?.checked_mul(8)?)?;
    Some(pages.chunks(8).map(number))
}
