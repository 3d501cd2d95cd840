//! A member whose data directory is on a file system that loses unsynced data in a power cut.

use std::path::PathBuf;

use keystead_tests::{LossyDirectory, Server};

/// A member and its disk. The field order matters: the process ends before its disk is unmounted.
pub struct OnLossyDisk {
    pub server: Server,
    pub directory: LossyDirectory,
}

impl OnLossyDisk {
    /// A member on an empty disk, not started yet. If FUSE is not available, prints this and
    /// returns `None`.
    pub fn prepare(arguments: &[&str]) -> Option<OnLossyDisk> {
        let directory = LossyDirectory::mount()?;
        let server = Server::keystead_at(&directory.data(), arguments);
        Some(OnLossyDisk { server, directory })
    }

    pub fn data(&self) -> PathBuf {
        self.directory.data()
    }

    /// Cuts the power: kills the member; its disk keeps synced data and a part of the rest, which
    /// `seed` determines.
    pub fn cut(&mut self, seed: u64) {
        self.server.kill();
        self.directory.cut(seed);
    }
}
