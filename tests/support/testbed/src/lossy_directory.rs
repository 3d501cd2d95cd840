//! A data directory on a file system that loses unsynced data in a power cut.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use keystead_harness::skip;
use keystead_lossyfs::{HeldReads, LossyFs, Mounted};
use tempfile::TempDir;

/// A temporary directory with a mounted `lossyfs`. The field order matters: the mount is dropped
/// before its directory.
pub struct LossyDirectory {
    mounted: Option<Mounted>,
    /// The disk, which can also be slowed down or made to fail.
    pub disk: LossyFs,
    at: TempDir,
}

impl LossyDirectory {
    /// Mounts an empty disk. If FUSE is not available, reports a skip and returns `None`.
    pub fn mount() -> Option<LossyDirectory> {
        let at = tempfile::Builder::new()
            .prefix("keystead-disk-")
            .tempdir()
            .expect("a temporary directory");
        let disk = LossyFs::default();
        let mounted = match disk.mount(at.path()) {
            Ok(mounted) => mounted,
            Err(error) => {
                skip(&format!("FUSE file systems can't be mounted here: {error}"));
                return None;
            }
        };
        Some(LossyDirectory {
            mounted: Some(mounted),
            disk,
            at,
        })
    }

    /// The data directory. It is below the mount's root, so that a cut can also lose the directory
    /// itself.
    pub fn data(&self) -> PathBuf {
        self.at.path().join("member/data")
    }

    /// Keeps the reads of the store's file waiting.
    pub fn hold_store_reads(&self) -> HeldReads {
        let store = self.data().join("member/store");
        let env = fs::read_to_string(store.join("CURRENT")).expect("the store has it");
        let file = store.join(env.trim()).join("data.mdb").metadata();
        self.disk.hold_reads(file.expect("the store has it").ino())
    }

    /// Cuts the power of the disk: it keeps synced data and a part of the rest, which `seed`
    /// determines. The member must be dead.
    pub fn cut(&mut self, seed: u64) {
        let mounted = self.mounted.take().expect("the disk is mounted");
        mounted.unmount().expect("no process uses the disk");
        self.disk.cut(seed);
        let mounted = self.disk.mount(self.at.path());
        self.mounted = Some(mounted.expect("a disk can be mounted again"));
    }
}
