//! The member's data directory: its layout, its lock, and the ids of the member that owns it.
//!
//! ```text
//! <dir>/            0700
//!   LOCK            locked by the running member (flock)
//!   FORMAT          which layout, which cluster and which member; written once
//!   BALLAST         reserved disk space; see `ballast`
//!   INSTALLING      marker for the installation of a snapshot; see `install_marker`
//!   RESTORING/      the store while a snapshot file is restored; see `restored`
//!   wal/            the write-ahead log
//!   store/          the multi-version store
//! ```
//!
//! Opened before anything in it. A directory that is refused is never changed.

mod ballast;
mod install_marker;
mod restored;

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, IFlags, flock, ioctl_getflags, ioctl_setflags};

pub use ballast::Ballast;
pub use install_marker::InstallMarker;
pub use restored::RestoredDir;

const LOCK: &str = "LOCK";
const FORMAT: &str = "FORMAT";
/// The store while a snapshot file is restored. The member starts once it has its final name.
const RESTORING: &str = "RESTORING";
const WAL: &str = "wal";
const STORE: &str = "store";

/// The first line of `FORMAT`. It distinguishes the file from other programs' files of that name.
const MAGIC: &str = "keystead data directory";
/// The version of the layout.
const VERSION: u32 = 1;

/// The ids of the member that owns a directory. They never change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    /// The id of the cluster.
    pub cluster_id: u64,
    /// The id of the member. It is never used for another directory.
    pub member_id: u64,
}

/// Why a data directory cannot be used. Nothing in it was changed.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// Another process has locked the directory.
    #[error(
        "data directory {0} is in use by another process: stop that process, or choose another directory with --data-dir"
    )]
    InUse(PathBuf),
    /// The directory is not empty and does not belong to Keystead.
    #[error(
        "data directory {dir} holds {found}, which keystead did not write: choose an empty directory with --data-dir"
    )]
    Foreign {
        /// The directory.
        dir: PathBuf,
        /// One foreign file in it.
        found: String,
    },
    /// The directory has the data of an etcd member.
    #[error(
        "data directory {dir} holds the data of an etcd member: stop etcd, copy the data with `keystead snapshot restore \
         {dir} --data-dir NEW`, and start with --data-dir NEW"
    )]
    Etcd {
        /// The directory.
        dir: PathBuf,
    },
    /// A restore was interrupted.
    #[error(
        "data directory {0} holds an unfinished restore: run `keystead snapshot restore` again with the same --data-dir"
    )]
    Unfinished(PathBuf),
    /// A snapshot can only be restored into an empty directory.
    #[error(
        "data directory {dir} is not empty (it holds {found:?}): choose another with --data-dir"
    )]
    NotEmpty {
        /// The directory.
        dir: PathBuf,
        /// One file in it.
        found: String,
    },
    /// A later release wrote the directory.
    #[error(
        "data directory {dir} has format {found} and this release reads format {VERSION}: run a newer release"
    )]
    Newer {
        /// The directory.
        dir: PathBuf,
        /// Its version.
        found: u32,
    },
    /// The `FORMAT` file is damaged.
    #[error(
        "the FORMAT file of data directory {0} is damaged: restore it from a backup of the directory"
    )]
    Damaged(PathBuf),
    /// The directory belongs to another member or cluster.
    #[error(
        "data directory {dir} belongs to member {:016x} of cluster {:016x}, not to member {:016x} of cluster {:016x}: \
         start that member, or choose another directory with --data-dir",
        found.member_id, found.cluster_id, expected.member_id, expected.cluster_id
    )]
    OtherMember {
        /// The directory.
        dir: PathBuf,
        /// The owner.
        found: Identity,
        /// The member that tried to open it.
        expected: Identity,
    },
    /// The file system returned an error.
    #[error("data directory {dir}: {verb}: {source}")]
    Io {
        /// The directory.
        dir: PathBuf,
        /// The operation that failed.
        verb: &'static str,
        /// The error.
        source: io::Error,
    },
}

/// An open data directory. It is locked until this value is dropped.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    /// Closing this descriptor releases the lock.
    _lock: File,
}

impl DataDir {
    /// Opens `path` for the member `identity`. Creates the directory (mode 0700) if it is missing or empty.
    ///
    /// # Errors
    /// See [`DataDirError`]. The directory is unchanged, except that it may have been created and may contain a `LOCK` file.
    pub fn open(path: &Path, identity: Identity) -> Result<Self, DataDirError> {
        let fail = |verb| {
            move |source| DataDirError::Io {
                dir: path.to_owned(),
                verb,
                source,
            }
        };
        make(path).map_err(fail("make the directory"))?;
        let recorded = recorded(path)?;
        if recorded.is_none() {
            refuse_foreign(path)?;
        }
        let lock = lock(path)?;
        match recorded {
            Some(found) if found != identity => {
                return Err(DataDirError::OtherMember {
                    dir: path.to_owned(),
                    found,
                    expected: identity,
                });
            }
            Some(_) => {}
            None => record(path, identity).map_err(fail("write FORMAT"))?,
        }
        let data_dir = Self {
            path: path.to_owned(),
            _lock: lock,
        };
        for part in [data_dir.wal(), data_dir.store()] {
            make(&part).map_err(fail("make a sub-directory"))?;
        }
        Ok(data_dir)
    }

    /// The ids of the member that owns `path`; `None` if the directory is missing or was never used.
    ///
    /// As in etcd, a member that restarts takes its ids from here and not from its flags.
    ///
    /// # Errors
    /// [`DataDirError::Newer`], [`DataDirError::Damaged`] or [`DataDirError::Io`].
    pub fn identity(path: &Path) -> Result<Option<Identity>, DataDirError> {
        recorded(path)
    }

    /// Wraps an error of the file system in this directory.
    pub fn failed(&self, verb: &'static str, source: io::Error) -> DataDirError {
        DataDirError::Io {
            dir: self.path.clone(),
            verb,
            source,
        }
    }

    /// The directory of the write-ahead log.
    pub fn wal(&self) -> PathBuf {
        self.path.join(WAL)
    }

    /// The directory of the multi-version store.
    pub fn store(&self) -> PathBuf {
        self.path.join(STORE)
    }
}

/// Creates a directory and its missing parents, and syncs their parents, so that the directory survives a power cut.
pub fn make(path: &Path) -> io::Result<()> {
    let missing = path.ancestors().take_while(|above| !above.is_dir());
    let made = missing.count();
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    if made > 0 {
        overwrite_in_place(path);
    }
    // Syncs at least one parent: an interrupted start may have created the directory without syncing it.
    let parents = path.ancestors().skip(1).take(made.max(1));
    for parent in parents {
        let parent = match parent.as_os_str().is_empty() {
            true => Path::new("."),
            false => parent,
        };
        File::open(parent)?.sync_all()?;
    }
    Ok(())
}

/// Turns copy-on-write off for new files in this directory (btrfs), so that space reserved for the log stays reserved when it is
/// overwritten. Other file systems refuse the flag and do not need it.
fn overwrite_in_place(dir: &Path) {
    let set = |dir: &File| ioctl_setflags(dir, ioctl_getflags(dir)? | IFlags::NOCOW);
    if let Ok(dir) = File::open(dir) {
        let _ = set(&dir);
    }
}

fn recorded(path: &Path) -> Result<Option<Identity>, DataDirError> {
    if path.join(RESTORING).exists() {
        return Err(DataDirError::Unfinished(path.to_owned()));
    }
    match fs::read_to_string(path.join(FORMAT)) {
        Ok(text) => parse(path, &text).map(Some),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            Err(DataDirError::Damaged(path.to_owned()))
        }
        Err(source) => Err(DataDirError::Io {
            dir: path.to_owned(),
            verb: "read FORMAT",
            source,
        }),
    }
}

fn parse(path: &Path, text: &str) -> Result<Identity, DataDirError> {
    let damaged = || DataDirError::Damaged(path.to_owned());
    let mut lines = text.lines();
    if lines.next() != Some(MAGIC) {
        return Err(DataDirError::Foreign {
            dir: path.to_owned(),
            found: "a FORMAT file".to_owned(),
        });
    }
    let mut field = |name: &str| {
        lines
            .next()
            .and_then(|line| line.strip_prefix(name))
            .ok_or_else(damaged)
    };
    let version = field("version ")?.parse().map_err(|_| damaged())?;
    // The version comes before all fields whose format a later release may change.
    if version > VERSION {
        return Err(DataDirError::Newer {
            dir: path.to_owned(),
            found: version,
        });
    }
    let cluster_id = u64::from_str_radix(field("cluster ")?, 16).map_err(|_| damaged())?;
    let member_id = u64::from_str_radix(field("member ")?, 16).map_err(|_| damaged())?;
    Ok(Identity {
        cluster_id,
        member_id,
    })
}

/// Refuses a directory without `FORMAT` that contains a member's data. An interrupted start leaves a lock and a draft of
/// `FORMAT`. Other files do no harm: the directory may be a home directory, or contain the member's own client socket.
fn refuse_foreign(path: &Path) -> Result<(), DataDirError> {
    let fail = |source| DataDirError::Io {
        dir: path.to_owned(),
        verb: "list the directory",
        source,
    };
    for entry in fs::read_dir(path).map_err(fail)? {
        let name = entry.map_err(fail)?.file_name();
        let found = match name.to_string_lossy().as_ref() {
            // Generated certificates are in `fixtures`.
            LOCK | DRAFT | "lost+found" | "fixtures" => continue,
            "member" => {
                return Err(DataDirError::Etcd {
                    dir: path.to_owned(),
                });
            }
            name @ (WAL | STORE) => format!("`{name}` without a FORMAT file"),
            name => {
                tracing::warn!(name, dir = %path.display(), "another program's file in the data directory is left alone");
                continue;
            }
        };
        return Err(DataDirError::Foreign {
            dir: path.to_owned(),
            found,
        });
    }
    Ok(())
}

fn lock(path: &Path) -> Result<File, DataDirError> {
    let fail = |source| DataDirError::Io {
        dir: path.to_owned(),
        verb: "lock the directory",
        source,
    };
    let file = OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .mode(0o600)
        .open(path.join(LOCK))
        .map_err(fail)?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(file),
        Err(rustix::io::Errno::WOULDBLOCK) => Err(DataDirError::InUse(path.to_owned())),
        Err(error) => Err(fail(error.into())),
    }
}

const DRAFT: &str = "FORMAT.draft";

/// Writes `FORMAT` atomically: a synced draft is renamed.
fn record(path: &Path, identity: Identity) -> io::Result<()> {
    let draft = path.join(DRAFT);
    let mut file = OpenOptions::new()
        .create(true)
        .truncate(true)
        .write(true)
        .mode(0o600)
        .open(&draft)?;
    let Identity {
        cluster_id,
        member_id,
    } = identity;
    write!(
        file,
        "{MAGIC}\nversion {VERSION}\ncluster {cluster_id:016x}\nmember {member_id:016x}\n"
    )?;
    file.sync_all()?;
    fs::rename(draft, path.join(FORMAT))?;
    File::open(path)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    const ME: Identity = Identity {
        cluster_id: 0xc1,
        member_id: 0x8e9e05c52164694d,
    };

    fn refusal(path: &Path) -> String {
        DataDir::open(path, ME)
            .expect_err("must be refused")
            .to_string()
    }

    #[test]
    fn a_fresh_directory_is_made_private_and_remembers_its_member() {
        let tmp = tempfile::tempdir().unwrap();
        let path = tmp.path().join("a/b.keystead");
        assert_eq!(DataDir::identity(&path).unwrap(), None);
        let dir = DataDir::open(&path, ME).unwrap();
        assert_eq!(
            fs::metadata(&path).unwrap().permissions().mode() & 0o777,
            0o700
        );
        assert!(dir.wal().is_dir() && dir.store().is_dir());
        assert_eq!(DataDir::identity(&path).unwrap(), Some(ME));
        drop(dir);
        DataDir::open(&path, ME).unwrap();
    }

    #[test]
    fn a_directory_in_use_is_refused_until_it_is_released() {
        let tmp = tempfile::tempdir().unwrap();
        let held = DataDir::open(tmp.path(), ME).unwrap();
        assert!(refusal(tmp.path()).contains("in use by another process: stop that process"));
        drop(held);
        DataDir::open(tmp.path(), ME).unwrap();
    }

    #[test]
    fn a_start_continues_if_an_earlier_one_was_interrupted_before_format_was_written() {
        let tmp = tempfile::tempdir().unwrap();
        fs::write(tmp.path().join(LOCK), "").unwrap();
        fs::write(tmp.path().join(DRAFT), "keystead da").unwrap();
        DataDir::open(tmp.path(), ME).unwrap();
    }

    #[test]
    fn harmless_files_are_left_alone() {
        let tmp = tempfile::tempdir().unwrap();
        fs::write(tmp.path().join(".profile"), "export EDITOR=vi").unwrap();
        DataDir::open(tmp.path(), ME).unwrap();
        let kept = fs::read_to_string(tmp.path().join(".profile")).unwrap();
        assert_eq!(kept, "export EDITOR=vi");
    }

    #[test]
    fn foreign_newer_damaged_and_other_members_directories_are_refused_with_the_reason() {
        let file = |version: &str, member: &str| {
            format!("{MAGIC}\nversion {version}\ncluster c1\nmember {member}\n")
        };
        let cases = [
            (
                "store",
                String::new(),
                "holds `store` without a FORMAT file",
            ),
            (
                "member",
                String::new(),
                "copy the data with `keystead snapshot restore",
            ),
            ("RESTORING", String::new(), "holds an unfinished restore"),
            (
                "FORMAT",
                "something else".to_owned(),
                "holds a FORMAT file, which keystead did not write",
            ),
            (
                "FORMAT",
                file("2", "8e9e05c52164694d"),
                "has format 2 and this release reads format 1: run a newer release",
            ),
            ("FORMAT", file("one", "8e9e05c52164694d"), "is damaged"),
            ("FORMAT", MAGIC.to_owned(), "is damaged"),
            (
                "FORMAT",
                file("1", "7"),
                "belongs to member 0000000000000007 of cluster 00000000000000c1",
            ),
        ];
        for (name, content, sentence) in cases {
            let tmp = tempfile::tempdir().unwrap();
            fs::write(tmp.path().join(name), &content).unwrap();
            let said = refusal(tmp.path());
            assert!(said.contains(sentence), "{name} {content:?}: {said}");
            assert_eq!(fs::read_to_string(tmp.path().join(name)).unwrap(), content);
            assert!(!tmp.path().join(WAL).exists());
        }
    }
}
