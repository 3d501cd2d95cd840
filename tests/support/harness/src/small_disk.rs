//! File systems that a test can fill.

use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use crate::skip::skip;

/// A small file system. It is unmounted when this is dropped. A constructor that returns `None` has
/// reported a skip.
pub struct SmallDisk(TempDir);

impl SmallDisk {
    /// A file system in memory.
    pub fn tmpfs(size_mib: u64) -> Option<SmallDisk> {
        SmallDisk::mount(&["-t", "tmpfs", "-o", &format!("size={size_mib}m"), "tmpfs"])
    }

    /// A copy-on-write file system, of about the smallest size that btrfs allows.
    pub fn btrfs() -> Option<SmallDisk> {
        let image = tempfile::NamedTempFile::new().expect("a temporary file");
        let sized = image.as_file().set_len(120 << 20);
        sized.expect("a sparse file needs no space");
        let image = image.path().to_str().expect("a path in UTF-8");
        if !succeeds(Command::new("mkfs.btrfs").args(["-q", image])) {
            return skipped("mkfs.btrfs is missing");
        }
        // The mount keeps the image open after its name is removed.
        SmallDisk::mount(&["-o", "loop", image])
    }

    fn mount(what: &[&str]) -> Option<SmallDisk> {
        let at = tempfile::tempdir().expect("a temporary directory");
        if succeeds(Command::new("mount").args(what).arg(at.path())) {
            return Some(SmallDisk(at));
        }
        skipped("no permission to mount a file system")
    }

    /// Changes options of the mounted file system, such as `size=72m`.
    pub fn remount(&self, options: &str) {
        let mut mount = Command::new("mount");
        mount.args(["-o", &format!("remount,{options}")]);
        assert!(succeeds(mount.arg(self.path())), "{mount:?}");
    }

    /// The mount point.
    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let mut umount = Command::new("umount");
        umount.arg("-l").arg(self.path()).status().ok();
    }
}

fn succeeds(command: &mut Command) -> bool {
    command.output().is_ok_and(|output| output.status.success())
}

fn skipped(why: &str) -> Option<SmallDisk> {
    skip(why);
    None
}
