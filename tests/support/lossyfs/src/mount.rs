//! Serves the disk as a FUSE file system. Each request locks the disk and calls it; all logic is in
//! `disk`.

use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use fuser::{
    BackgroundSession, BsdFileFlags, Config, Errno, FileAttr, FileHandle, FileType, Filesystem,
    FopenFlags, Generation, INodeNo, LockOwner, MountOption, OpenFlags, RenameFlags, ReplyAttr,
    ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs,
    ReplyWrite, Request, TimeOrNow, WriteFlags,
};
use parking_lot::Mutex;
use rustix::fs::OFlags;

use crate::disk::{Dir, Disk, File, Node, Reads};
use crate::held_reads::Queue;

/// How long the kernel may cache names and attributes. Long, because all changes go through the
/// kernel.
const TTL: Duration = Duration::from_secs(3600);

/// How soon a sync that waits notices a new delay.
const DELAY_STEP: Duration = Duration::from_millis(20);

const BLOCK_BYTES: u32 = 4096;

pub(crate) fn mount(
    disk: Arc<Mutex<Disk>>,
    sync_millis: Arc<AtomicU64>,
    reads: Arc<Mutex<Queue>>,
    at: &Path,
) -> io::Result<BackgroundSession> {
    let mut config = Config::default();
    config.mount_options = vec![MountOption::FSName("lossyfs".to_owned())];
    fuser::spawn_mount(
        Lossy {
            disk,
            sync_millis,
            reads,
        },
        at,
        &config,
    )
}

struct Lossy {
    disk: Arc<Mutex<Disk>>,
    /// The delay of every sync.
    sync_millis: Arc<AtomicU64>,
    reads: Arc<Mutex<Queue>>,
}

impl Lossy {
    fn sync(&self, ino: INodeNo, reply: ReplyEmpty) {
        let (sync_millis, began) = (Arc::clone(&self.sync_millis), Instant::now());
        let delay = move || Duration::from_millis(sync_millis.load(Ordering::Relaxed));
        if delay().is_zero() {
            return reply_empty(reply, self.disk.lock().sync(ino.0));
        }
        let disk = Arc::clone(&self.disk);
        thread::spawn(move || {
            while let Some(left) = delay().checked_sub(began.elapsed()) {
                thread::sleep(left.min(DELAY_STEP));
            }
            reply_empty(reply, disk.lock().sync(ino.0));
        });
    }

    fn attributes(&self, ino: u64) -> Result<FileAttr, Errno> {
        let disk = self.disk.lock();
        let (kind, size) = match disk.node(ino)? {
            Node::File(file) => (FileType::RegularFile, file.content.len() as u64),
            Node::Dir(_) => (FileType::Directory, u64::from(BLOCK_BYTES)),
        };
        Ok(FileAttr {
            ino: INodeNo(ino),
            size,
            blocks: size.div_ceil(512),
            atime: UNIX_EPOCH,
            mtime: UNIX_EPOCH,
            ctime: UNIX_EPOCH,
            crtime: UNIX_EPOCH,
            kind,
            perm: 0o700,
            nlink: 1,
            uid: 0,
            gid: 0,
            rdev: 0,
            blksize: BLOCK_BYTES,
            flags: 0,
        })
    }

    fn create_node(&self, parent: INodeNo, name: &OsStr, node: Node) -> Result<FileAttr, Errno> {
        let ino = self.disk.lock().create(parent.0, name, node)?;
        self.attributes(ino)
    }
}

fn reply_entry(reply: ReplyEntry, result: Result<FileAttr, Errno>) {
    match result {
        Ok(attributes) => reply.entry(&TTL, &attributes, Generation(0)),
        Err(errno) => reply.error(errno),
    }
}

fn reply_empty(reply: ReplyEmpty, result: Result<(), Errno>) {
    match result {
        Ok(()) => reply.ok(),
        Err(errno) => reply.error(errno),
    }
}

impl Filesystem for Lossy {
    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let ino = self.disk.lock().lookup(parent.0, name);
        reply_entry(reply, ino.and_then(|ino| self.attributes(ino)));
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        match self.attributes(ino.0) {
            Ok(attributes) => reply.attr(&TTL, &attributes),
            Err(errno) => reply.error(errno),
        }
    }

    fn setattr(
        &self,
        _: &Request,
        ino: INodeNo,
        _: Option<u32>,
        _: Option<u32>,
        _: Option<u32>,
        size: Option<u64>,
        _: Option<TimeOrNow>,
        _: Option<TimeOrNow>,
        _: Option<SystemTime>,
        _: Option<FileHandle>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<BsdFileFlags>,
        reply: ReplyAttr,
    ) {
        let resized = size.map_or(Ok(()), |size| {
            let mut disk = self.disk.lock();
            disk.count_in_sweep()?;
            disk.file(ino.0).map(|file| file.resize(size as usize))
        });
        match resized.and_then(|()| self.attributes(ino.0)) {
            Ok(attributes) => reply.attr(&TTL, &attributes),
            Err(errno) => reply.error(errno),
        }
    }

    fn mkdir(&self, _: &Request, parent: INodeNo, name: &OsStr, _: u32, _: u32, reply: ReplyEntry) {
        reply_entry(
            reply,
            self.create_node(parent, name, Node::Dir(Dir::default())),
        );
    }

    fn create(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        _: u32,
        _: u32,
        _: i32,
        reply: ReplyCreate,
    ) {
        match self.create_node(parent, name, Node::File(File::default())) {
            Ok(attributes) => reply.created(
                &TTL,
                &attributes,
                Generation(0),
                FileHandle(0),
                FopenFlags::empty(),
            ),
            Err(errno) => reply.error(errno),
        }
    }

    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        match self.disk.lock().count_in_sweep() {
            Ok(()) => reply.opened(FileHandle(0), FopenFlags::empty()),
            Err(errno) => reply.error(errno),
        }
    }

    fn opendir(&self, request: &Request, ino: INodeNo, flags: OpenFlags, reply: ReplyOpen) {
        self.open(request, ino, flags, reply);
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        reply_empty(reply, self.disk.lock().remove(parent.0, name));
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        reply_empty(reply, self.disk.lock().remove(parent.0, name));
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        _: RenameFlags,
        reply: ReplyEmpty,
    ) {
        reply_empty(
            reply,
            self.disk
                .lock()
                .rename(parent.0, name, new_parent.0, new_name),
        );
    }

    fn read(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let is_direct = OFlags::from_bits_retain(flags.0.cast_unsigned()).contains(OFlags::DIRECT);
        let failing = self.disk.lock().failing_reads;
        if failing.is_some_and(|reads| reads == Reads::All || is_direct) {
            return reply.error(Errno::EIO);
        }

        let disk = Arc::clone(&self.disk);
        let respond = move || match disk.lock().file(ino.0) {
            Ok(file) => {
                let from = (offset as usize).min(file.content.len());
                let to = (from + size as usize).min(file.content.len());
                reply.data(&file.content[from..to]);
            }
            Err(errno) => reply.error(errno),
        };
        self.reads.lock().respond(ino.0, size.into(), respond);
    }

    fn write(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        _: WriteFlags,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        // O_SYNC contains the bit of O_DSYNC.
        const O_DSYNC: i32 = 0o10000;
        let synced = flags.0 & O_DSYNC != 0;
        match self.disk.lock().write(ino.0, offset as usize, data, synced) {
            Ok(()) => reply.written(data.len() as u32),
            Err(errno) => reply.error(errno),
        }
    }

    fn flush(&self, _: &Request, _: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        reply.ok();
    }

    fn fsync(&self, _: &Request, ino: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        self.sync(ino, reply);
    }

    fn fsyncdir(&self, _: &Request, ino: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        self.sync(ino, reply);
    }

    fn fallocate(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        length: u64,
        mode: i32,
        reply: ReplyEmpty,
    ) {
        if mode != 0 {
            return reply.error(Errno::EOPNOTSUPP);
        }
        if let Err(errno) = self.disk.lock().count_in_sweep() {
            return reply.error(errno);
        }
        let end = (offset + length) as usize;
        let grown = self.disk.lock().file(ino.0).map(|file| {
            if file.content.len() < end {
                file.resize(end);
            }
        });
        reply_empty(reply, grown);
    }

    fn readdir(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let mut disk = self.disk.lock();
        let entries = match disk.dir(ino.0) {
            Ok(dir) => dir.entries.clone(),
            Err(errno) => return reply.error(errno),
        };
        for (at, (name, child)) in entries.iter().enumerate().skip(offset as usize) {
            let kind = match disk.node(*child) {
                Ok(Node::Dir(_)) => FileType::Directory,
                _ => FileType::RegularFile,
            };
            if reply.add(INodeNo(*child), at as u64 + 1, kind, name) {
                break;
            }
        }
        reply.ok();
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let blocks = 1 << 24;
        reply.statfs(
            blocks,
            blocks,
            blocks,
            1 << 20,
            1 << 20,
            BLOCK_BYTES,
            255,
            BLOCK_BYTES,
        );
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, OpenOptions};
    use std::io::Write;

    use crate::LossyFs;

    #[test]
    #[ignore = "needs FUSE"]
    fn a_mounted_disk_loses_unsynced_data() {
        let at = std::env::temp_dir().join(format!("lossyfs-{}", std::process::id()));
        fs::create_dir_all(&at).expect("a temporary directory");
        let disk = LossyFs::default();
        {
            let mounted = disk.mount(&at);
            if let Err(error) = &mounted {
                fs::remove_dir(&at).expect("it is empty");
                let reason = format!("FUSE file systems can't be mounted here: {error}");
                return keystead_harness::skip(&reason);
            }
            let mut file = fs::File::create(at.join("kept")).expect("created");
            file.write_all(b"synced").expect("written");
            file.sync_all().expect("synced");
            fs::File::open(&at)
                .and_then(|dir| dir.sync_all())
                .expect("directory synced");
            fs::write(at.join("lost"), b"never synced").expect("written");
            let mut direct = OpenOptions::new()
                .append(true)
                .open(at.join("kept"))
                .expect("opened");
            direct.write_all(b" and not").expect("written");
        }
        let lost = (0..20).filter(|seed| {
            let copy = disk.clone();
            copy.cut(*seed);
            let _mounted = copy.mount(&at).expect("mounted");
            let kept = fs::read(at.join("kept")).expect("there after every cut");
            assert!(kept.starts_with(b"synced") || kept.len() >= 6);
            fs::read(at.join("lost")).map_or(true, |content| content.is_empty())
        });
        assert!(lost.count() > 0);
        fs::remove_dir(&at).expect("unmounted");
    }
}
