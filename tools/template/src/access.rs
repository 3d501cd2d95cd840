//! Gives a new file the owner and the access control list of the file that it replaces.

use std::fs::{File, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;

use xattr::FileExt;

/// The extended attributes in which Linux stores who may access a file.
const ATTRIBUTES: [&str; 3] = [
    "system.posix_acl_access",
    "system.nfs4_acl",
    "security.selinux",
];

/// Fails if that is not permitted: only root may give a file to another user, or to a group that
/// its owner is not in.
pub(crate) fn copy(old_path: &Path, old: &Metadata, new: &File) -> io::Result<()> {
    let owned = fchown(new, Some(old.uid()), Some(old.gid()));
    owned.map_err(|error| explained("owner and group", &error))?;
    for name in ATTRIBUTES {
        copy_attribute(old_path, new, name).map_err(|error| explained(name, &error))?;
    }
    Ok(())
}

/// The new file may have inherited an attribute from its directory that the old one lacks.
fn copy_attribute(old_path: &Path, new: &File, name: &str) -> io::Result<()> {
    let old = match xattr::get(old_path, name) {
        Err(error) if error.kind() == ErrorKind::Unsupported => return Ok(()),
        old => old?,
    };
    match old {
        _ if old == new.get_xattr(name)? => Ok(()),
        Some(value) => new.set_xattr(name, &value),
        None => new.remove_xattr(name),
    }
}

fn explained(what: &str, error: &io::Error) -> io::Error {
    let message = format!("the new file cannot have the {what} of the old one: {error}");
    io::Error::new(error.kind(), message)
}
