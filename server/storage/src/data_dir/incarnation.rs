//! The file `INCARNATION`: the identity of the replicated log that the member's data come from.
//!
//! The ids in `FORMAT` are derived from flags, so two clusters that were bootstrapped from the same
//! flags share them.

use std::path::Path;
use std::{fs, io};

use keystead_mvcc::REMEDY;

use super::error::DataDirError;
use super::files;
use super::names::{INCARNATION, INCARNATION_DRAFT, MEMBER};

/// Identifies one life of a cluster, from its bootstrap, restore or forced recovery on. The default
/// is that of a member that does not know it yet: it has just been added, or an early build of
/// 0.1.0 wrote its data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Incarnation {
    /// What the first members began with: [`Self::EMPTY`], a digest of restored data, the id of the
    /// incarnation that was recovered, or else a random number.
    pub origin: u64,
    /// The random number that the first leader chose, or 0 until then. The incarnation never
    /// changes once it has one, except by a forced recovery.
    pub id: u64,
}

impl Incarnation {
    /// The origin of a cluster that began without data.
    pub const EMPTY: u64 = 1;

    /// The incarnation of members that were restored from data with this digest.
    pub fn restored(digest: u64) -> Self {
        let origin = digest.max(Self::EMPTY + 1);
        Self { origin, id: 0 }
    }

    /// Whether the member is one of the first of its cluster, and still waits for the id.
    pub fn is_provisional(self) -> bool {
        self.origin != 0 && self.id == 0
    }

    /// Reads the incarnation in `data_dir`.
    ///
    /// # Errors
    /// [`DataDirError::Io`], also if the file is damaged.
    pub fn read(data_dir: &Path) -> Result<Self, DataDirError> {
        let read = match fs::read_to_string(data_dir.join(MEMBER).join(INCARNATION)) {
            Ok(text) => Self::parse(&text)
                .ok_or_else(|| io::Error::other(format!("the file is damaged. {REMEDY}"))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(error),
        };
        read.map_err(DataDirError::io(data_dir, "read INCARNATION"))
    }

    fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        let mut field = |name| u64::from_str_radix(lines.next()?.strip_prefix(name)?, 16).ok();
        let (origin, id) = (field("origin ")?, field("id ")?);
        Some(Self { origin, id })
    }

    /// Stores the incarnation in `data_dir`, atomically and durably.
    ///
    /// # Errors
    /// [`DataDirError::Io`].
    pub fn write(self, data_dir: &Path) -> Result<(), DataDirError> {
        let text = format!("origin {:016x}\nid {:016x}\n", self.origin, self.id);
        files::replace(
            &data_dir.join(MEMBER),
            INCARNATION_DRAFT,
            INCARNATION,
            &text,
        )
        .map_err(DataDirError::io(data_dir, "write INCARNATION"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incarnation_is_read_as_it_was_written_and_damage_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join(MEMBER)).unwrap();
        assert_eq!(
            Incarnation::read(dir.path()).unwrap(),
            Incarnation::default()
        );
        let incarnation = Incarnation {
            origin: u64::MAX,
            id: 7,
        };
        incarnation.write(dir.path()).unwrap();
        assert_eq!(Incarnation::read(dir.path()).unwrap(), incarnation);
        fs::write(dir.path().join(MEMBER).join(INCARNATION), "origin 1\n").unwrap();
        assert!(Incarnation::read(dir.path()).is_err());
    }

    #[test]
    fn restored_data_never_count_as_empty_and_are_provisional_until_they_have_an_id() {
        let origins = [0, 1, 9].map(|digest| Incarnation::restored(digest).origin);
        assert_eq!(origins, [2, 2, 9]);
        for (origin, id, expected) in [(0, 0, false), (9, 0, true), (9, 7, false)] {
            assert_eq!(Incarnation { origin, id }.is_provisional(), expected);
        }
    }
}
