//! Opens a snapshot file or the database of an etcd member.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use sha2::{Digest, Sha256};

use super::bolt::Reader;
use super::buckets::Buckets;
use super::etcd_log;
use super::file_error::FileProblem;
use super::progress::Progress;

/// Where an etcd member has its database and its log, in its data directory.
const DATABASE: &str = "member/snap/db";
pub(super) const LOG: &str = "member/wal";

const DIGEST_BYTES: usize = 32;
/// All pages have a multiple of this length, so the rest shows whether a digest follows them.
const SECTOR_BYTES: u64 = 512;
/// How many bytes to read at a time for the digest.
const READ_BYTES: usize = 1 << 20;

/// An open file with etcd's buckets.
pub struct SourceFile {
    /// The buckets.
    pub buckets: Buckets,
    file: File,
    progress: Progress,
    /// The data directory of the etcd member whose database this is.
    member: Option<PathBuf>,
}

impl SourceFile {
    /// Opens a file, or the database in the data directory of an etcd member.
    ///
    /// # Errors
    /// [`FileProblem`], but nothing that needs the whole file to be read.
    pub fn open(path: &Path, progress: &Progress) -> Result<Self, FileProblem> {
        let member = match path.is_dir() {
            true => Some(path),
            false => path.ancestors().nth(3).filter(|_| path.ends_with(DATABASE)),
        };
        let file = match path.is_dir() {
            true => File::open(path.join(DATABASE))?,
            false => File::open(path)?,
        };
        // bbolt holds an exclusive lock while a member runs.
        let locked = flock(&file, FlockOperation::NonBlockingLockShared);
        if locked == Err(Errno::WOULDBLOCK) {
            return Err(FileProblem::InUse);
        }
        if file.metadata()?.len() == 0 {
            return Err(FileProblem::Empty);
        }
        let reader = Reader::open(file.try_clone()?, progress.clone())?;
        Ok(Self {
            buckets: Buckets::find(reader)?,
            file,
            progress: progress.clone(),
            member: member.map(Path::to_owned),
        })
    }

    /// Checks that the database of a member has everything that its log has.
    ///
    /// # Errors
    /// [`FileProblem::Behind`], [`FileProblem::NoLog`] and [`FileProblem::Damage`].
    pub fn check_log(&self) -> Result<(), FileProblem> {
        let Some(member) = &self.member else {
            return Ok(());
        };
        let log = member.join(LOG);
        if !log.is_dir() {
            return Err(FileProblem::NoLog);
        }
        let (applied, _) = self.buckets.facts()?.applied;
        match etcd_log::entries_after(&log, applied)? {
            0 => Ok(()),
            missing => Err(FileProblem::Behind(missing)),
        }
    }

    /// The digest at the end of the file. The database of a member has none.
    ///
    /// # Errors
    /// [`FileProblem::NoDigest`] and [`FileProblem::Damage`].
    pub fn digest(&self) -> Result<Option<[u8; DIGEST_BYTES]>, FileProblem> {
        let length = self.file.metadata()?.len();
        let mut digest = [0; DIGEST_BYTES];
        if length % SECTOR_BYTES == DIGEST_BYTES as u64 {
            self.file
                .read_exact_at(&mut digest, length - DIGEST_BYTES as u64)?;
            return Ok(Some(digest));
        }
        match self.member {
            Some(_) => Ok(None),
            None => Err(FileProblem::NoDigest),
        }
    }

    /// Reads the whole file and compares its digest.
    ///
    /// # Errors
    /// [`FileProblem::WrongDigest`] and [`FileProblem::Damage`].
    pub fn verify(&self, expected: [u8; DIGEST_BYTES]) -> Result<(), FileProblem> {
        let mut digest = Sha256::new();
        let mut chunk = vec![0; READ_BYTES];
        let (mut at, end) = (0, self.file.metadata()?.len() - DIGEST_BYTES as u64);
        while at < end {
            let chunk = &mut chunk[..(end - at).min(READ_BYTES as u64) as usize];
            self.file.read_exact_at(chunk, at)?;
            digest.update(&*chunk);
            at += chunk.len() as u64;
            self.progress.read(chunk.len() as u64);
        }
        let found = digest.finalize();
        match found[..] == expected {
            true => Ok(()),
            false => Err(FileProblem::WrongDigest {
                found: hex(&found),
                expected: hex(&expected),
            }),
        }
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
