//! Reads a bbolt file with one page in memory at a time, and checks everything that the format
//! allows to check. Damage is reported with its place in the file.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use super::{
    BRANCH, BUCKET_ELEMENT, BUCKET_HEADER_BYTES, ELEMENT_BYTES, LEAF, MAGIC, META, META_BYTES,
    PAGE_HEADER_BYTES, VERSION, fnv1a, u16_at, u32_at, u64_at,
};
use crate::snapshot::progress::Progress;

/// The page sizes that bbolt uses.
const PAGE_SIZES: std::ops::RangeInclusive<u32> = 10..=16;
/// More branch levels than any file needs. They end the search in a damaged file whose pages point
/// at each other.
const MAX_DEPTH: usize = 64;

/// Why a file cannot be read as bbolt's. The texts continue a sentence that begins with the file's
/// name.
#[derive(Debug, thiserror::Error)]
pub enum Damage {
    /// The file has no valid meta.
    #[error("is not a snapshot of etcd or Keystead: it has no valid header of a bbolt file")]
    NoMeta,
    /// The file is shorter than its meta says.
    #[error("is cut off: it has {found} bytes of {expected}")]
    Cut {
        /// The length of the file.
        found: u64,
        /// The length according to the meta.
        expected: u64,
    },
    /// A page is malformed.
    #[error("is damaged at byte {offset}, in page {page}: {what}")]
    Page {
        /// The number of the page.
        page: u64,
        /// The position of the page in the file.
        offset: u64,
        /// What is wrong.
        what: &'static str,
    },
    /// The file cannot be read.
    #[error("cannot be read: {0}")]
    Io(#[from] io::Error),
}

/// An open bbolt file.
pub struct Reader {
    file: File,
    page_bytes: u64,
    /// The number of pages that are in use, free ones included.
    pages: u64,
    root: u64,
    progress: Progress,
}

/// Where a bucket's entries are.
pub enum Bucket {
    /// The page of its root.
    Root(u64),
    /// One leaf page, stored in the root bucket's page with this number.
    Inline(u64, Vec<u8>),
}

/// The fields of a meta that a reader needs.
struct Meta {
    page_bytes: u64,
    root: u64,
    pages: u64,
    transaction: u64,
}

impl Reader {
    /// Opens a file, which may have more bytes after its last page. `progress` counts the pages
    /// that are read.
    ///
    /// # Errors
    /// [`Damage::NoMeta`], [`Damage::Cut`] and [`Damage::Io`].
    pub fn open(file: File, progress: Progress) -> Result<Self, Damage> {
        let found = file.metadata()?.len();
        let second = PAGE_SIZES.map(|bits| 1 << bits);
        let metas = std::iter::once(0).chain(second).filter_map(|offset| {
            let mut page = [0; PAGE_HEADER_BYTES + META_BYTES + 8];
            file.read_exact_at(&mut page, offset).ok()?;
            Meta::read(&page).filter(|meta| offset == 0 || offset == meta.page_bytes)
        });
        let meta = metas.max_by_key(|meta| meta.transaction);
        let meta = meta.ok_or(Damage::NoMeta)?;
        let expected = meta.pages.saturating_mul(meta.page_bytes);
        if found < expected {
            return Err(Damage::Cut { found, expected });
        }
        Ok(Self {
            file,
            page_bytes: meta.page_bytes,
            pages: meta.pages,
            root: meta.root,
            progress,
        })
    }

    /// The length of all pages in bytes.
    pub fn size_bytes(&self) -> u64 {
        self.pages * self.page_bytes
    }

    /// The names and places of all buckets, in the order of their names.
    ///
    /// # Errors
    /// [`Damage::Page`] and [`Damage::Io`].
    pub fn buckets(&self) -> Result<Vec<(String, Bucket)>, Damage> {
        let mut found = Vec::new();
        self.walk_page(self.root, 0, &mut Vec::new(), &mut |page, entry| {
            let bucket = entry
                .bucket(page.id)
                .ok_or_else(|| page.damage("an entry of the root bucket is not a bucket"))?;
            found.push((String::from_utf8_lossy(entry.key).into_owned(), bucket));
            Ok::<_, Damage>(())
        })?;
        Ok(found)
    }

    /// Calls `each` for the keys and values of a bucket, in key order.
    ///
    /// # Errors
    /// [`Damage::Page`] and [`Damage::Io`], and the errors of `each`.
    pub fn walk<E: From<Damage>>(
        &self,
        bucket: &Bucket,
        mut each: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let (last, each) = (&mut Vec::new(), &mut |_: &Page, entry: Entry| {
            each(entry.key, entry.value)
        });
        match bucket {
            Bucket::Root(root) => self.walk_page(*root, 0, last, each),
            Bucket::Inline(within, bytes) => {
                let page = self.page_of(*within, bytes.clone())?;
                page.entries(last, each)
            }
        }
    }

    /// Like [`Reader::walk`], for only the entries of the bucket's last leaf.
    ///
    /// # Errors
    /// Those of [`Reader::walk`].
    pub fn walk_last_leaf<E: From<Damage>>(
        &self,
        bucket: &Bucket,
        each: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let Bucket::Root(mut id) = *bucket else {
            return self.walk(bucket, each);
        };
        for _ in 0..MAX_DEPTH {
            let page = self.read(id)?;
            match (page.flags(), page.count().checked_sub(1)) {
                (BRANCH, Some(last)) => id = page.child(last),
                _ => break,
            }
        }
        self.walk(&Bucket::Root(id), each)
    }

    /// Walks a page and the pages below it. `last` is the key before, so that every key must be
    /// greater.
    fn walk_page<E: From<Damage>>(
        &self,
        id: u64,
        depth: usize,
        last: &mut Vec<u8>,
        each: &mut dyn FnMut(&Page, Entry) -> Result<(), E>,
    ) -> Result<(), E> {
        let page = self.read(id)?;
        match page.flags() {
            LEAF if page.count() == 0 && depth > 0 => Err(page.damage("a leaf is empty").into()),
            LEAF => page.entries(last, each),
            // Every path must end in a key, whose order then reveals a page that is reached twice.
            BRANCH if page.count() == 0 => Err(page.damage("a branch is empty").into()),
            BRANCH if depth == MAX_DEPTH => Err(page.damage("the tree is too deep").into()),
            BRANCH => (0..page.count())
                .try_for_each(|at| self.walk_page(page.child(at), depth + 1, last, each)),
            _ => Err(page.damage("it is neither a branch nor a leaf").into()),
        }
    }

    /// Reads a page with its overflow pages.
    fn read(&self, id: u64) -> Result<Page, Damage> {
        let damage = |what| self.damage(id, what);
        if !(2..self.pages).contains(&id) {
            return Err(damage("there is no such page"));
        }
        let mut bytes = vec![0; self.page_bytes as usize];
        let offset = id * self.page_bytes;
        self.file.read_exact_at(&mut bytes, offset)?;
        if u64_at(&bytes, 0) != id {
            return Err(damage("its header has another page number"));
        }
        let overflow = u64::from(u32_at(&bytes, 12));
        if overflow >= self.pages - id {
            return Err(damage("it is longer than the file"));
        }
        if overflow > 0 {
            bytes.resize(((overflow + 1) * self.page_bytes) as usize, 0);
            let (first, rest) = bytes.split_at_mut(self.page_bytes as usize);
            self.file.read_exact_at(rest, offset + first.len() as u64)?;
        }
        self.progress.read(bytes.len() as u64);
        self.page_of(id, bytes)
    }

    fn page_of(&self, id: u64, bytes: Vec<u8>) -> Result<Page, Damage> {
        let offset = id * self.page_bytes;
        let page = Page { id, offset, bytes };
        if page.bytes.len() < PAGE_HEADER_BYTES + page.count() * ELEMENT_BYTES {
            return Err(page.damage("it has more elements than room"));
        }
        Ok(page)
    }

    fn damage(&self, page: u64, what: &'static str) -> Damage {
        Damage::Page {
            page,
            offset: page.saturating_mul(self.page_bytes),
            what,
        }
    }
}

impl Meta {
    fn read(page: &[u8]) -> Option<Self> {
        let meta = &page[PAGE_HEADER_BYTES..];
        let is_valid = u16_at(page, 8) == META
            && u32_at(meta, 0) == MAGIC
            && u32_at(meta, 4) == VERSION
            && u64_at(meta, META_BYTES) == fnv1a(&meta[..META_BYTES]);
        let page_bytes = u32_at(meta, 8);
        let is_known = PAGE_SIZES.into_iter().any(|bits| page_bytes == 1 << bits);
        (is_valid && is_known).then(|| Self {
            page_bytes: page_bytes.into(),
            root: u64_at(meta, 16),
            pages: u64_at(meta, 40),
            transaction: u64_at(meta, 48),
        })
    }
}

/// A page with its overflow pages.
struct Page {
    id: u64,
    offset: u64,
    bytes: Vec<u8>,
}

/// An element of a leaf.
struct Entry<'a> {
    flags: u32,
    key: &'a [u8],
    value: &'a [u8],
}

impl Page {
    fn flags(&self) -> u16 {
        u16_at(&self.bytes, 8)
    }

    fn count(&self) -> usize {
        u16_at(&self.bytes, 10).into()
    }

    /// The page to which an element of a branch points.
    fn child(&self, at: usize) -> u64 {
        u64_at(&self.bytes, PAGE_HEADER_BYTES + at * ELEMENT_BYTES + 8)
    }

    /// An element of a leaf, if it lies within the page.
    fn entry(&self, at: usize) -> Option<Entry<'_>> {
        let start = PAGE_HEADER_BYTES + at * ELEMENT_BYTES;
        let length = |field: usize| u32_at(&self.bytes, start + field) as usize;
        let key_at = start + length(4);
        let value_at = key_at + length(8);
        Some(Entry {
            flags: u32_at(&self.bytes, start),
            key: self.bytes.get(key_at..value_at)?,
            value: self.bytes.get(value_at..value_at + length(12))?,
        })
    }

    /// Calls `each` for the entries of a leaf.
    fn entries<E: From<Damage>>(
        &self,
        last: &mut Vec<u8>,
        each: &mut dyn FnMut(&Page, Entry) -> Result<(), E>,
    ) -> Result<(), E> {
        for at in 0..self.count() {
            let entry = self.entry(at);
            let entry = entry.ok_or_else(|| self.damage("an entry lies outside of it"))?;
            if entry.key <= last.as_slice() {
                return Err(self.damage("its keys are not in order").into());
            }
            last.clear();
            last.extend_from_slice(entry.key);
            each(self, entry)?;
        }
        Ok(())
    }

    fn damage(&self, what: &'static str) -> Damage {
        Damage::Page {
            page: self.id,
            offset: self.offset,
            what,
        }
    }
}

impl Entry<'_> {
    /// The bucket that the entry holds, if it is one. `page` is the page of the entry.
    fn bucket(&self, page: u64) -> Option<Bucket> {
        if self.flags != BUCKET_ELEMENT || self.value.len() < BUCKET_HEADER_BYTES {
            return None;
        }
        let inline = &self.value[BUCKET_HEADER_BYTES..];
        match u64_at(self.value, 0) {
            0 => (inline.len() >= PAGE_HEADER_BYTES).then(|| Bucket::Inline(page, inline.to_vec())),
            root => Some(Bucket::Root(root)),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::Writer;
    use super::*;

    type Entries = Vec<(Vec<u8>, Vec<u8>)>;

    fn file_of(buckets: &[(&str, Entries)]) -> File {
        let file = tempfile::tempfile().expect("a file");
        let mut pages = Vec::new();
        let mut writer = Writer::new(&mut pages);
        for (name, entries) in buckets {
            let entries = entries.iter().cloned().map(Ok);
            writer.bucket(name, entries).expect("written");
        }
        let head = writer.finish().expect("written");
        file.write_all_at(&[head.encode(), pages].concat(), 0)
            .expect("written");
        file
    }

    fn read(file: &File) -> Result<Vec<(String, Entries)>, Damage> {
        let reader = Reader::open(file.try_clone()?, Progress::default())?;
        let mut all = Vec::new();
        for (name, bucket) in reader.buckets()? {
            let mut entries = Vec::new();
            reader.walk(&bucket, |key, value| {
                entries.push((key.to_vec(), value.to_vec()));
                Ok::<_, Damage>(())
            })?;
            all.push((name, entries));
        }
        Ok(all)
    }

    #[test]
    fn every_written_entry_is_read() {
        for count in [0u32, 1, 2, 100, 20_000] {
            let many = (0..count).map(|n| (n.to_be_bytes().to_vec(), vec![7; (n % 90) as usize]));
            let big = vec![(b"z".to_vec(), vec![9; 3 * 4096])];
            let buckets = [("a", many.collect()), ("b", big)];
            let found = read(&file_of(&buckets)).expect("a sound file");
            let expected = buckets.map(|(name, entries)| (name.to_owned(), entries));
            assert_eq!(found, expected, "{count} entries");
        }
    }

    #[test]
    fn a_file_is_readable_while_one_of_its_metas_is_damaged() {
        let buckets = [("a", vec![(b"k".to_vec(), b"v".to_vec())])];
        for damaged in [20, 4096 + 20] {
            let file = file_of(&buckets);
            file.write_all_at(&[0xff], damaged).expect("written");
            assert_eq!(read(&file).expect("one meta is left").len(), 1);
        }
    }

    #[test]
    fn a_cut_file_and_one_of_another_program_are_told_apart() {
        let file = file_of(&[("a", vec![(b"k".to_vec(), b"v".to_vec())])]);
        file.set_len(3 * 4096 + 9).expect("cut");
        let cut = read(&file).expect_err("cut").to_string();
        assert_eq!(cut, "is cut off: it has 12297 bytes of 20480");
        file.write_all_at(&[0; 8192], 0).expect("written");
        assert!(matches!(read(&file), Err(Damage::NoMeta)));
    }

    #[test]
    fn an_empty_branch_is_refused() {
        let file = file_of(&[("a", vec![(b"k".to_vec(), b"v".to_vec())])]);
        let reader = Reader::open(file.try_clone().expect("a file"), Progress::default());
        let root_at = reader.expect("a sound file").root * 4096;
        let flags_and_count = [BRANCH, 0].map(u16::to_le_bytes).concat();
        file.write_all_at(&flags_and_count, root_at + 8)
            .expect("written");
        let damage = read(&file).expect_err("damaged").to_string();
        assert!(damage.ends_with("a branch is empty"), "{damage}");
    }

    proptest! {
        /// Values have no checksum here, so some damage is not found. It must never cause a panic
        /// or an endless walk.
        #[test]
        fn damaged_pages_are_refused_or_read(flips: Vec<(prop::sample::Index, u8)>) {
            let entries = (0..500u16).map(|n| (n.to_be_bytes().to_vec(), vec![1; 50]));
            let file = file_of(&[("a", entries.collect()), ("b", Vec::new())]);
            let length = file.metadata().expect("a file").len() as usize;
            for (at, byte) in flips {
                // The metas stay valid, so that the pages are read.
                let at = 2 * 4096 + at.index(length - 2 * 4096);
                file.write_all_at(&[byte], at as u64).expect("written");
            }
            if let Err(damage) = read(&file) {
                prop_assert!(matches!(damage, Damage::Page { .. }), "{damage}");
            }
        }
    }
}
