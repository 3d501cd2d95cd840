//! The rendered file. Readers see its old or its new content, never a part. A marker file in the
//! same directory records that a reload is pending, so the reload is not lost if the process exits
//! between writing and reloading.

use std::ffi::OsString;
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use keystead_atomic_file::{Draft, PRIVATE, Staged};

use crate::access;

const PERMISSION_BITS: u32 = 0o7777;
/// Linux follows as many.
const MAX_LINKS: usize = 40;

/// A file that may not exist yet.
#[derive(Clone)]
pub(crate) struct Destination {
    path: PathBuf,
    /// The marker file. It is hidden, so that patterns such as `conf.d/*` skip it.
    mark: PathBuf,
}

impl Destination {
    /// Follows symbolic links, because a replacement would otherwise remove the link.
    pub(crate) fn at(path: &Path) -> io::Result<Destination> {
        let mut path = std::path::absolute(path)?;
        for _ in 0..MAX_LINKS {
            match fs::read_link(&path) {
                Ok(target) => path.set_file_name(target),
                Err(_) => break,
            }
        }
        let name = path.file_name().ok_or(ErrorKind::IsADirectory)?;
        let mark = OsString::from_iter([".".as_ref(), name, ".reload".as_ref()]);
        Ok(Destination {
            mark: path.with_file_name(mark),
            path,
        })
    }

    /// Writes a temporary file that can take the file's place. `None` if the file has that content
    /// and mode already.
    pub(crate) fn stage(&self, text: &str, mode: Option<u32>) -> io::Result<Option<Staged>> {
        let old = self.metadata()?;
        let old_mode = old.as_ref().map(|it| it.mode() & PERMISSION_BITS);
        let mode = mode.or(old_mode);
        if old.is_some() && mode == old_mode && fs::read(&self.path)? == text.as_bytes() {
            return Ok(None);
        }
        // The text may have secrets. So a new file stays private, and a replacement is private until
        // it has its owner.
        let new = Draft::new(&self.path, PRIVATE)?;
        new.file().write_all(text.as_bytes())?;
        if let Some(old) = &old {
            access::copy(&self.path, old, new.file())?;
        }
        if let Some(mode) = mode {
            new.file().set_permissions(Permissions::from_mode(mode))?;
        }
        new.sync().map(Some)
    }

    /// Puts a staged file in place, and marks a reload as due if `reloads`.
    pub(crate) fn replace(&self, new: Staged, reloads: bool) -> io::Result<()> {
        if reloads && !self.is_reload_due() {
            File::create_new(&self.mark)?;
        }
        new.commit()
    }

    pub(crate) fn is_reload_due(&self) -> bool {
        self.mark.symlink_metadata().is_ok()
    }

    pub(crate) fn reloaded(&self) -> io::Result<()> {
        fs::remove_file(&self.mark)
    }

    fn metadata(&self) -> io::Result<Option<Metadata>> {
        match fs::metadata(&self.path) {
            Ok(metadata) if metadata.is_file() => Ok(Some(metadata)),
            Ok(_) => Err(io::Error::other("it is not a regular file")),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::unix::fs::symlink;
    use std::os::unix::net::UnixListener;

    use super::*;

    /// Returns whether the file has changed.
    fn write(
        destination: &Destination,
        text: &str,
        mode: Option<u32>,
        reloads: bool,
    ) -> io::Result<bool> {
        let staged = destination.stage(text, mode)?;
        staged.map_or(Ok(false), |it| {
            destination.replace(it, reloads).map(|()| true)
        })
    }

    #[test]
    fn a_file_is_replaced_whole_behind_its_link_and_keeps_its_mode() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let [link, file] = ["link", "file"].map(|it| dir.path().join(it));
        let mode = || fs::metadata(&file).map(|it| it.mode() & PERMISSION_BITS);
        symlink("file", &link)?;
        let destination = Destination::at(&link)?;
        assert!(write(&destination, "old", Some(0o640), false)?);
        let mut reader = File::open(&link)?;
        assert!(!write(&destination, "old", None, true)? && !destination.is_reload_due());
        assert!(write(&destination, "new", None, true)? && destination.is_reload_due());
        let mut seen = String::new();
        reader.read_to_string(&mut seen)?;
        assert_eq!([seen, fs::read_to_string(&file)?], ["old", "new"]);
        assert!(link.is_symlink() && mode()? == 0o640);
        assert!(write(&destination, "new", Some(0o600), true)? && mode()? == 0o600);
        destination.reloaded()?;
        assert_eq!(fs::read_dir(&dir)?.count(), 2);
        Ok(())
    }

    #[test]
    fn a_new_file_is_private() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let file = dir.path().join("file");
        write(&Destination::at(&file)?, "secret", None, false)?;
        assert_eq!(fs::metadata(file)?.mode() & PERMISSION_BITS, 0o600);
        Ok(())
    }

    #[test]
    fn only_a_regular_file_is_replaced() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let socket = dir.path().join("socket");
        let _listener = UnixListener::bind(&socket)?;
        for path in [dir.path(), &socket] {
            let refusal = Destination::at(path)?.stage("", None);
            assert!(refusal.is_err_and(|it| it.to_string() == "it is not a regular file"));
        }
        Ok(())
    }
}
