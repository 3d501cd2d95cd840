//! The state of the disk in memory: files with their unsynced sectors, and directories with their
//! unsynced changes. `mount` calls it under a lock. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};

use fuser::Errno;
use rand::{Rng, RngExt as _};

use crate::census::Census;

/// A disk writes a sector completely or not at all.
const SECTOR_BYTES: usize = 512;

/// The reads that a disk fails with EIO.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Reads {
    /// As during an outage of the storage.
    All,
    /// Those with `O_DIRECT`, as on bad sectors whose content the system's cache still has.
    Direct,
}

/// The inode of the root directory.
pub(crate) const ROOT: u64 = 1;

/// A planned failure of disk operations.
#[derive(Clone, Copy, Debug)]
pub struct Fault {
    /// The number of operations that succeed first.
    pub after: u64,
    /// The error of the failing operations.
    pub errno: Errno,
    /// Whether all later operations fail too, as on a full disk.
    pub lasting: bool,
}

/// The volatile and the durable content of the file system.
pub struct Disk {
    nodes: BTreeMap<u64, Node>,
    next: u64,
    operations: u64,
    fault: Option<Fault>,
    pub(crate) failing_reads: Option<Reads>,
    pub(crate) failed_syncs_drop_pages: bool,
    pub(crate) census: Census,
}

pub(crate) enum Node {
    File(File),
    Dir(Dir),
}

#[derive(Default)]
pub(crate) struct File {
    /// What processes read.
    pub(crate) content: Vec<u8>,
    /// What a power cut always keeps.
    durable: Vec<u8>,
    /// The sectors of `content` that were changed since the last sync.
    dirty: BTreeSet<usize>,
}

#[derive(Default)]
pub(crate) struct Dir {
    /// What processes see.
    pub(crate) entries: BTreeMap<OsString, u64>,
    /// What a power cut always keeps.
    durable: BTreeMap<OsString, u64>,
    /// The changes since the last sync, in order.
    journal: Vec<Change>,
}

/// An atomic change of a directory. A rename removes and adds a name.
struct Change {
    removed: Option<OsString>,
    added: Option<(OsString, u64)>,
}

impl Default for Disk {
    fn default() -> Self {
        Self {
            nodes: BTreeMap::from([(ROOT, Node::Dir(Dir::default()))]),
            next: ROOT + 1,
            operations: 0,
            fault: None,
            failing_reads: None,
            failed_syncs_drop_pages: false,
            census: Census::default(),
        }
    }
}

impl Disk {
    pub(crate) fn node(&self, ino: u64) -> Result<&Node, Errno> {
        self.nodes.get(&ino).ok_or(Errno::ENOENT)
    }

    pub(crate) fn file(&mut self, ino: u64) -> Result<&mut File, Errno> {
        match self.nodes.get_mut(&ino).ok_or(Errno::ENOENT)? {
            Node::File(file) => Ok(file),
            Node::Dir(_) => Err(Errno::EISDIR),
        }
    }

    pub(crate) fn dir(&mut self, ino: u64) -> Result<&mut Dir, Errno> {
        match self.nodes.get_mut(&ino).ok_or(Errno::ENOENT)? {
            Node::Dir(dir) => Ok(dir),
            Node::File(_) => Err(Errno::ENOTDIR),
        }
    }

    pub(crate) fn lookup(&self, parent: u64, name: &OsStr) -> Result<u64, Errno> {
        match self.node(parent)? {
            Node::Dir(dir) => dir.entries.get(name).copied().ok_or(Errno::ENOENT),
            Node::File(_) => Err(Errno::ENOTDIR),
        }
    }

    pub(crate) fn create(&mut self, parent: u64, name: &OsStr, node: Node) -> Result<u64, Errno> {
        self.count()?;
        let ino = self.next;
        let dir = self.dir(parent)?;
        if dir.entries.contains_key(name) {
            return Err(Errno::EEXIST);
        }
        dir.change(Change {
            removed: None,
            added: Some((name.to_owned(), ino)),
        });
        self.next += 1;
        self.nodes.insert(ino, node);
        Ok(ino)
    }

    pub(crate) fn remove(&mut self, parent: u64, name: &OsStr) -> Result<(), Errno> {
        self.count()?;
        let ino = self.lookup(parent, name)?;
        if matches!(self.node(ino)?, Node::Dir(dir) if !dir.entries.is_empty()) {
            return Err(Errno::ENOTEMPTY);
        }
        self.dir(parent)?.change(Change {
            removed: Some(name.to_owned()),
            added: None,
        });
        Ok(())
    }

    pub(crate) fn rename(
        &mut self,
        parent: u64,
        name: &OsStr,
        new_parent: u64,
        new_name: &OsStr,
    ) -> Result<(), Errno> {
        self.count()?;
        let ino = self.lookup(parent, name)?;
        self.census.renamed();
        let added = Some((new_name.to_owned(), ino));
        let removed = Some(name.to_owned());
        if parent == new_parent {
            self.dir(parent)?.change(Change { removed, added });
        } else {
            self.dir(new_parent)?.change(Change {
                removed: None,
                added,
            });
            self.dir(parent)?.change(Change {
                removed,
                added: None,
            });
            // A rename is atomic, and each directory has a journal of its own.
            self.dir(new_parent)?.sync();
            self.dir(parent)?.sync();
        }
        Ok(())
    }

    pub(crate) fn write(
        &mut self,
        ino: u64,
        offset: usize,
        data: &[u8],
        synced: bool,
    ) -> Result<(), Errno> {
        self.count()?;
        let file = self.file(ino)?;
        file.write(offset, data);
        if synced {
            file.sync();
        }
        Ok(())
    }

    pub(crate) fn sync(&mut self, ino: u64) -> Result<(), Errno> {
        if let Node::Dir(_) = self.node(ino)? {
            self.census.syncs_directory(self.operations);
        }
        if let Err(errno) = self.count() {
            if self.failed_syncs_drop_pages
                && let Ok(file) = self.file(ino)
            {
                file.dirty.clear();
            }
            return Err(errno);
        }
        match self.nodes.get_mut(&ino).ok_or(Errno::ENOENT)? {
            Node::File(file) => file.sync(),
            Node::Dir(dir) => dir.sync(),
        }
        Ok(())
    }

    pub(crate) fn fail(&mut self, fault: Option<Fault>) {
        self.fault = fault.map(|fault| Fault {
            after: self.operations + fault.after,
            ..fault
        });
    }

    pub(crate) fn operations(&self) -> u64 {
        self.operations
    }

    /// Counts an operation that fails only in a sweep.
    pub(crate) fn count_in_sweep(&mut self) -> Result<(), Errno> {
        match self.census.counts_all {
            true => self.count(),
            false => Ok(()),
        }
    }

    fn count(&mut self) -> Result<(), Errno> {
        let now = self.operations;
        self.operations += 1;
        match self.fault {
            Some(fault) if now == fault.after || (fault.lasting && now > fault.after) => {
                Err(fault.errno)
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn cut(&mut self, random: &mut impl Rng) {
        // Some cuts lose everything, some nothing and some a part, because each finds different
        // bugs.
        let kept = [0.0, 0.5, 0.9, 1.0][random.random_range(0..4)];
        for node in self.nodes.values_mut() {
            match node {
                Node::File(file) => file.cut(kept, random),
                Node::Dir(dir) => dir.cut(random),
            }
        }
        let mut reachable = BTreeSet::new();
        self.mark(ROOT, &mut reachable);
        self.nodes.retain(|ino, _| reachable.contains(ino));
        self.fault = None;
    }

    fn mark(&self, ino: u64, reachable: &mut BTreeSet<u64>) {
        reachable.insert(ino);
        if let Some(Node::Dir(dir)) = self.nodes.get(&ino) {
            dir.entries
                .values()
                .for_each(|child| self.mark(*child, reachable));
        }
    }
}

impl File {
    fn write(&mut self, offset: usize, data: &[u8]) {
        let end = offset + data.len();
        if self.content.len() < end {
            set_len(&mut self.content, end);
        }
        self.content[offset..end].copy_from_slice(data);
        self.touch(offset, end);
    }

    pub(crate) fn resize(&mut self, length: usize) {
        let before = self.content.len();
        set_len(&mut self.content, length);
        self.touch(before.min(length), before.max(length));
    }

    fn touch(&mut self, from: usize, to: usize) {
        if from < to {
            self.dirty
                .extend(from / SECTOR_BYTES..=(to - 1) / SECTOR_BYTES);
        }
    }

    fn sync(&mut self) {
        let dirty = std::mem::take(&mut self.dirty);
        set_len(&mut self.durable, self.content.len());
        dirty.into_iter().for_each(|sector| self.persist(sector));
    }

    /// Makes one sector durable, up to the length of the durable file.
    fn persist(&mut self, sector: usize) {
        let end = ((sector + 1) * SECTOR_BYTES)
            .min(self.content.len())
            .min(self.durable.len());
        let start = (sector * SECTOR_BYTES).min(end);
        self.durable[start..end].copy_from_slice(&self.content[start..end]);
    }

    fn cut(&mut self, kept: f64, random: &mut impl Rng) {
        let dirty = std::mem::take(&mut self.dirty);
        if random.random_bool(kept) {
            set_len(&mut self.durable, self.content.len());
        }
        for sector in dirty {
            if random.random_bool(kept) {
                self.persist(sector);
            }
        }
        self.content = self.durable.clone();
    }
}

impl Dir {
    fn change(&mut self, change: Change) {
        change.apply(&mut self.entries);
        self.journal.push(change);
    }

    fn sync(&mut self) {
        self.journal.clear();
        self.durable = self.entries.clone();
    }

    /// Keeps the first part of the changes, like a file system whose journal loses its end.
    fn cut(&mut self, random: &mut impl Rng) {
        let kept = random.random_range(0..=self.journal.len());
        self.journal
            .drain(..)
            .take(kept)
            .for_each(|change| change.apply(&mut self.durable));
        self.entries = self.durable.clone();
    }
}

impl Change {
    fn apply(&self, entries: &mut BTreeMap<OsString, u64>) {
        if let Some(name) = &self.removed {
            entries.remove(name);
        }
        if let Some((name, ino)) = &self.added {
            entries.insert(name.clone(), *ino);
        }
    }
}

/// Like [`Vec::resize`] with zeros, which writes one byte at a time in an unoptimised build.
fn set_len(bytes: &mut Vec<u8>, length: usize) {
    bytes.truncate(length);
    bytes.extend_from_slice(&vec![0; length - bytes.len()]);
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::SmallRng;

    use super::*;

    fn disk_with_synced_file() -> (Disk, u64) {
        let mut disk = Disk::default();
        let ino = disk
            .create(ROOT, OsStr::new("f"), Node::File(File::default()))
            .expect("created");
        disk.write(ino, 0, &[1; 2048], false).expect("written");
        disk.sync(ino).expect("synced");
        disk.sync(ROOT).expect("synced");
        (disk, ino)
    }

    #[test]
    fn synced_data_survives_every_cut() {
        for seed in 0..100 {
            let (mut disk, ino) = disk_with_synced_file();
            disk.cut(&mut SmallRng::seed_from_u64(seed));
            assert_eq!(disk.lookup(ROOT, OsStr::new("f")), Ok(ino));
            assert_eq!(disk.file(ino).expect("there").content, [1; 2048]);
        }
    }

    #[test]
    fn a_cut_leaves_each_unsynced_sector_old_or_new() {
        let (mut old, mut new) = (0, 0);
        for seed in 0..100 {
            let (mut disk, ino) = disk_with_synced_file();
            disk.write(ino, 0, &[2; 2048], false).expect("written");
            disk.cut(&mut SmallRng::seed_from_u64(seed));
            for sector in disk.file(ino).expect("there").content.chunks(SECTOR_BYTES) {
                assert!(
                    sector.iter().all(|byte| *byte == sector[0]),
                    "a sector is torn"
                );
                if sector[0] == 1 { old += 1 } else { new += 1 }
            }
        }
        assert!(old > 50 && new > 50, "{old} old, {new} new");
    }

    #[test]
    fn an_unsynced_rename_is_atomic() {
        for seed in 0..100 {
            let (mut disk, ino) = disk_with_synced_file();
            disk.rename(ROOT, OsStr::new("f"), ROOT, OsStr::new("g"))
                .expect("renamed");
            disk.cut(&mut SmallRng::seed_from_u64(seed));
            let found = [
                disk.lookup(ROOT, OsStr::new("f")),
                disk.lookup(ROOT, OsStr::new("g")),
            ];
            assert_eq!(found.iter().filter(|found| **found == Ok(ino)).count(), 1);
        }
    }

    #[test]
    fn a_second_sync_does_not_save_dropped_pages() {
        let (mut disk, ino) = disk_with_synced_file();
        disk.failed_syncs_drop_pages = true;
        disk.write(ino, 0, &[2; 2048], false).expect("written");
        disk.fail(Some(Fault {
            after: 0,
            errno: Errno::EIO,
            lasting: false,
        }));
        assert!(disk.sync(ino).is_err() && disk.sync(ino).is_ok());
        disk.cut(&mut SmallRng::seed_from_u64(0));
        assert_eq!(disk.file(ino).expect("there").content, [1; 2048]);
    }

    #[test]
    fn the_chosen_operation_fails() {
        let (mut disk, ino) = disk_with_synced_file();
        disk.fail(Some(Fault {
            after: 1,
            errno: Errno::EIO,
            lasting: false,
        }));
        assert!(disk.write(ino, 0, b"x", false).is_ok());
        assert!(disk.sync(ino).is_err());
        assert!(disk.sync(ino).is_ok());
    }
}
