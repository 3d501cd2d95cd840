//! A FUSE file system with a volatile cache, for tests of power cuts.
//!
//! Data is durable after a sync of its file, names after a sync of their directory.
//! [`LossyFs::cut`] simulates a power cut: it keeps a random part of the unsynced sectors and
//! discards the rest. A test runs a server on the mounted file system, kills it, unmounts, cuts,
//! mounts again and checks what the server still has. The file system can also delay syncs, hold
//! reads and make operations fail.

mod census;
mod disk;
mod held_reads;
mod mount;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

pub use disk::{Disk, Fault, Reads};
pub use fuser::Errno;
pub use held_reads::HeldReads;
use parking_lot::Mutex;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use rustix::mount::{UnmountFlags, unmount};

/// A simulated disk. Clones share its content. It can be mounted again after a cut.
#[derive(Clone, Default)]
pub struct LossyFs {
    disk: Arc<Mutex<Disk>>,
    sync_millis: Arc<AtomicU64>,
    reads: Arc<Mutex<held_reads::Queue>>,
}

/// A mounted [`LossyFs`]. Dropping it unmounts the file system, which also discards the kernel's
/// cache of it.
pub struct Mounted {
    session: fuser::BackgroundSession,
    at: PathBuf,
}

impl Mounted {
    /// Unmounts and waits until no process has an open file. A process that was just forked may
    /// still have one for a moment.
    ///
    /// # Errors
    /// The unmount fails.
    pub fn unmount(self) -> io::Result<()> {
        unmount(&self.at, UnmountFlags::DETACH)?;
        match self.session.join() {
            // Normal: the thread was waiting for the next request during the unmount.
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => Ok(()),
            ended => ended,
        }
    }
}

impl LossyFs {
    /// Mounts the disk on an existing empty directory.
    ///
    /// # Errors
    /// FUSE is missing, or the process may not mount. Such a machine can't run these tests.
    pub fn mount(&self, at: &Path) -> io::Result<Mounted> {
        let (disk, sync_millis) = (Arc::clone(&self.disk), Arc::clone(&self.sync_millis));
        mount::mount(disk, sync_millis, Arc::clone(&self.reads), at).map(|session| Mounted {
            session,
            at: at.to_owned(),
        })
    }

    /// Simulates a power cut. `seed` determines which unsynced data is kept. The disk must not be
    /// mounted.
    pub fn cut(&self, seed: u64) {
        self.disk.lock().cut(&mut SmallRng::seed_from_u64(seed));
    }

    /// Plans a failure, counted from the next operation. `None` cancels it.
    pub fn fail(&self, fault: Option<Fault>) {
        self.disk.lock().fail(fault);
    }

    /// Lets these reads fail from now on. `None` ends that.
    pub fn fail_reads(&self, reads: Option<Reads>) {
        self.disk.lock().failing_reads = reads;
    }

    /// Lets a failed sync mark the file's pages as clean, as Linux does. They stay readable, but no
    /// later sync saves them.
    pub fn drop_pages_of_failed_syncs(&self) {
        self.disk.lock().failed_syncs_drop_pages = true;
    }

    /// Delays every sync, also those that wait already. Other operations are not delayed, even
    /// during a sync.
    pub fn slow_syncs(&self, delay: Duration) {
        self.sync_millis
            .store(delay.as_millis() as u64, Ordering::Relaxed);
    }

    /// Lets syncs hang until the next [`slow_syncs`](Self::slow_syncs). They end by themselves
    /// after a test's longest wait, because a process cannot be killed during a sync.
    pub fn hang_syncs(&self) {
        self.slow_syncs(Duration::from_secs(100));
    }

    /// Keeps all reads of the file with this inode waiting, from now until the result is dropped.
    pub fn hold_reads(&self, inode: u64) -> HeldReads {
        HeldReads::new(Arc::clone(&self.reads), inode)
    }

    /// The number of operations so far that a fault could hit.
    pub fn operations(&self) -> u64 {
        self.disk.lock().operations()
    }
}
