//! The digest in the cursor of a history. It lets a consumer that was stopped notice a restored
//! source or changed users.
//!
//! ```text
//! 31 bits  the revision of users and roles
//!  1 bit   whether authentication is enabled, which does not always change that revision
//! 32 bits  a checksum of the rows of the cursor's revision; 0 if it has none
//! ```
//! Backups and standbys store digests, so this must not change.

use keystead_proto::internal::CopiedRow;

/// The two halves of a digest. Each is 0 if it is not known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Digest {
    pub(super) users: u32,
    pub(super) rows: u32,
}

impl From<u64> for Digest {
    fn from(digest: u64) -> Self {
        Self {
            users: (digest >> 32) as u32,
            rows: digest as u32,
        }
    }
}

impl From<Digest> for u64 {
    fn from(digest: Digest) -> Self {
        (u64::from(digest.users) << 32) | u64::from(digest.rows)
    }
}

pub(super) fn of_users(auth_revision: u64, auth_enabled: bool) -> u32 {
    // The revision counts from 1, but is not stored before the first change.
    ((auth_revision.max(1) as u32) << 1) | u32::from(auth_enabled)
}

/// The checksum of the rows of one revision.
pub(super) fn of_rows<'a>(rows: impl IntoIterator<Item = &'a CopiedRow>) -> u32 {
    rows.into_iter().fold(0, |checksum, row| {
        let checksum = keystead_checksum::crc32c_append(checksum, &[u8::from(row.tombstone)]);
        keystead_checksum::crc32c_append(checksum, &row.key_value).max(1)
    })
}
