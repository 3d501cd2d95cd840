//! Writes a bbolt file from sorted entries, in one pass and with full pages.
//!
//! ```text
//! page 0, 1  two metas that differ only in the transaction id
//! page 2     an empty freelist
//! page 3..   for each bucket: its leaves in key order, each branch some time after its children, and last its root
//! last       the leaf of the root bucket
//! ```
//! The first three pages depend on all others, so the writer returns them at its end, as a
//! [`Head`]. Its memory does not grow with the file.

use std::io::{self, Write};

use super::{
    BRANCH, BUCKET_ELEMENT, BUCKET_HEADER_BYTES, ELEMENT_BYTES, FREELIST, LEAF, MAGIC, META,
    PAGE_HEADER_BYTES, VERSION, fnv1a, u32_at,
};

const PAGE_BYTES: usize = 4096;
const FREELIST_PAGE: u64 = 2;
const FIRST_DATA_PAGE: u64 = 3;
/// A branch is written once this many children wait: more than one page takes, and two for the
/// next.
const WAITING_CHILDREN: usize = PAGE_BYTES / ELEMENT_BYTES + 2;

/// The first key of a page, and its number.
type Child = (Vec<u8>, u64);

/// A bbolt file that is being written.
pub struct Writer<W> {
    out: W,
    next_page: u64,
    buckets: Vec<(Vec<u8>, u64)>,
    /// The pages of the current bucket that have no parent yet, level by level from the leaves up.
    levels: Vec<Vec<Child>>,
}

/// The pages that precede those of a [`Writer`] in the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Head {
    root: u64,
    pages: u64,
}

impl Head {
    /// The length of the whole file in bytes, a multiple of the page size.
    pub fn file_bytes(self) -> u64 {
        self.pages * PAGE_BYTES as u64
    }

    /// The metas and the freelist.
    pub fn encode(self) -> Vec<u8> {
        let mut head = meta_page(0, self.root, self.pages);
        head.extend(meta_page(1, self.root, self.pages));
        head.extend(page_header(FREELIST_PAGE, FREELIST, 0, 0));
        head.resize(FIRST_DATA_PAGE as usize * PAGE_BYTES, 0);
        head
    }
}

impl<W: Write> Writer<W> {
    /// Starts to write the pages after the head to `out`.
    pub fn new(out: W) -> Self {
        Self {
            out,
            next_page: FIRST_DATA_PAGE,
            buckets: Vec::new(),
            levels: Vec::new(),
        }
    }

    /// Writes a whole bucket. Keys must ascend without duplicates, and so must the names of the
    /// buckets.
    ///
    /// # Errors
    /// An error of `entries` or of writing. The file is then unusable.
    pub fn bucket<K, V>(
        &mut self,
        name: &str,
        entries: impl Iterator<Item = io::Result<(K, V)>>,
    ) -> io::Result<()>
    where
        K: AsRef<[u8]>,
        V: AsRef<[u8]>,
    {
        debug_assert!(
            self.buckets
                .last()
                .is_none_or(|(last, _)| last.as_slice() < name.as_bytes())
        );
        let mut leaf = Leaf::default();
        for entry in entries {
            let (key, value) = entry?;
            let (key, value) = (key.as_ref(), value.as_ref());
            if !leaf.has_room(key, value) {
                self.leaf(&mut leaf)?;
            }
            leaf.push(0, key, value);
        }
        self.leaf(&mut leaf)?;
        let root = self.root()?;
        self.buckets.push((name.as_bytes().to_vec(), root));
        Ok(())
    }

    /// Writes the root bucket. Returns the head of the file.
    ///
    /// # Errors
    /// An I/O error. The file is then unusable.
    pub fn finish(mut self) -> io::Result<Head> {
        let mut leaf = Leaf::default();
        for (name, root) in std::mem::take(&mut self.buckets) {
            let header = bucket_header(root);
            if !leaf.has_room(&name, &header) {
                self.leaf(&mut leaf)?;
            }
            leaf.push(BUCKET_ELEMENT, &name, &header);
        }
        self.leaf(&mut leaf)?;
        let root = self.root()?;
        let pages = self.next_page;
        Ok(Head { root, pages })
    }

    /// Writes the collected leaf and clears it.
    fn leaf(&mut self, leaf: &mut Leaf) -> io::Result<()> {
        let elements_bytes = leaf.elements.len();
        let mut body = Vec::with_capacity(elements_bytes + leaf.data.len());
        for (at, element) in leaf.elements.chunks_exact(ELEMENT_BYTES).enumerate() {
            // bbolt counts the position of an element's data from the element itself.
            let data_at = u32_at(element, 4) as usize + elements_bytes - at * ELEMENT_BYTES;
            body.extend_from_slice(&element[..4]);
            body.extend_from_slice(&(data_at as u32).to_le_bytes());
            body.extend_from_slice(&element[8..]);
        }
        body.extend_from_slice(&leaf.data);
        let page = self.page(LEAF, leaf.count, &body)?;
        let first_key = std::mem::take(&mut leaf.first_key);
        *leaf = Leaf::default();
        self.add_child(0, (first_key, page))
    }

    fn add_child(&mut self, level: usize, child: Child) -> io::Result<()> {
        if self.levels.len() == level {
            self.levels.push(Vec::new());
        }
        self.levels[level].push(child);
        if self.levels[level].len() >= WAITING_CHILDREN {
            self.add_parent(level)?;
        }
        Ok(())
    }

    /// Writes a branch for the first pages that wait at `level`.
    fn add_parent(&mut self, level: usize) -> io::Result<()> {
        let waiting = &mut self.levels[level];
        let mut children: Vec<_> = waiting.drain(..fitting(waiting)).collect();
        let page = self.branch(&children)?;
        self.add_child(level + 1, (children.swap_remove(0).0, page))
    }

    /// Writes the remaining branches of a bucket, which has a leaf, and returns its root's page.
    fn root(&mut self) -> io::Result<u64> {
        let mut level = 0;
        while level + 1 < self.levels.len() || self.levels[level].len() > 1 {
            while !self.levels[level].is_empty() {
                self.add_parent(level)?;
            }
            level += 1;
        }
        Ok(std::mem::take(&mut self.levels)[level][0].1)
    }

    fn branch(&mut self, children: &[Child]) -> io::Result<u64> {
        let mut body = Vec::with_capacity(PAGE_BYTES);
        let mut data_at = children.len() * ELEMENT_BYTES;
        for (at, (key, page)) in children.iter().enumerate() {
            body.extend_from_slice(&((data_at - at * ELEMENT_BYTES) as u32).to_le_bytes());
            body.extend_from_slice(&(key.len() as u32).to_le_bytes());
            body.extend_from_slice(&page.to_le_bytes());
            data_at += key.len();
        }
        children
            .iter()
            .for_each(|(key, _)| body.extend_from_slice(key));
        self.page(BRANCH, children.len() as u16, &body)
    }

    /// Appends a page with as many overflow pages as `body` needs. Returns its number.
    fn page(&mut self, flags: u16, count: u16, body: &[u8]) -> io::Result<u64> {
        let id = self.next_page;
        let pages = (PAGE_HEADER_BYTES + body.len()).div_ceil(PAGE_BYTES);
        self.out
            .write_all(&page_header(id, flags, count, (pages - 1) as u32))?;
        self.out.write_all(body)?;
        let padding = pages * PAGE_BYTES - PAGE_HEADER_BYTES - body.len();
        self.out.write_all(&[0; PAGE_BYTES][..padding])?;
        self.next_page += pages as u64;
        Ok(id)
    }
}

/// The entries of a leaf page that is not written yet. Positions count from the start of `data`.
#[derive(Default)]
struct Leaf {
    count: u16,
    first_key: Vec<u8>,
    elements: Vec<u8>,
    data: Vec<u8>,
}

impl Leaf {
    fn has_room(&self, key: &[u8], value: &[u8]) -> bool {
        let used = PAGE_HEADER_BYTES + self.elements.len() + self.data.len();
        self.count == 0 || used + ELEMENT_BYTES + key.len() + value.len() <= PAGE_BYTES
    }

    fn push(&mut self, flags: u32, key: &[u8], value: &[u8]) {
        if self.count == 0 {
            self.first_key = key.to_vec();
        }
        for word in [
            flags,
            self.data.len() as u32,
            key.len() as u32,
            value.len() as u32,
        ] {
            self.elements.extend_from_slice(&word.to_le_bytes());
        }
        self.data.extend_from_slice(key);
        self.data.extend_from_slice(value);
        self.count += 1;
    }
}

/// Returns how many of `children` one branch page takes. It takes at least two and never leaves a
/// single one, because bbolt panics when it deletes below a branch with one child.
fn fitting(children: &[Child]) -> usize {
    let mut bytes = PAGE_HEADER_BYTES;
    let full = children.iter().position(|(key, _)| {
        bytes += ELEMENT_BYTES + key.len();
        bytes > PAGE_BYTES
    });
    match full.unwrap_or(children.len()).max(2) {
        taken if taken + 1 != children.len() => taken,
        2 => 3,
        taken => taken - 1,
    }
}

fn page_header(id: u64, flags: u16, count: u16, overflow: u32) -> [u8; PAGE_HEADER_BYTES] {
    let mut header = [0; PAGE_HEADER_BYTES];
    header[..8].copy_from_slice(&id.to_le_bytes());
    header[8..10].copy_from_slice(&flags.to_le_bytes());
    header[10..12].copy_from_slice(&count.to_le_bytes());
    header[12..].copy_from_slice(&overflow.to_le_bytes());
    header
}

fn bucket_header(root: u64) -> [u8; BUCKET_HEADER_BYTES] {
    let mut header = [0; BUCKET_HEADER_BYTES];
    header[..8].copy_from_slice(&root.to_le_bytes());
    header
}

fn meta_page(txid: u64, root: u64, pages: u64) -> Vec<u8> {
    let mut meta = Vec::with_capacity(PAGE_BYTES);
    for word in [MAGIC, VERSION, PAGE_BYTES as u32, 0] {
        meta.extend_from_slice(&word.to_le_bytes());
    }
    meta.extend_from_slice(&bucket_header(root));
    for word in [FREELIST_PAGE, pages, txid] {
        meta.extend_from_slice(&word.to_le_bytes());
    }
    let checksum = fnv1a(&meta);
    meta.extend_from_slice(&checksum.to_le_bytes());
    let mut page = page_header(txid, META, 0, 0).to_vec();
    page.extend_from_slice(&meta);
    page.resize(PAGE_BYTES, 0);
    page
}
