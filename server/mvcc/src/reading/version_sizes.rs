//! Reports the size of each version in a key range, for the analysis of space usage.
//!
//! It reads the index and LMDB's tree, but no value. The lock and the LMDB transaction last for one
//! step of a few hundred versions, so writes and compactions continue, and the result is not a
//! consistent view of one revision.

use bytes::Bytes;

use super::store::Store;
use crate::ReadError;
use crate::index::KeyVersion;
use crate::lmdb::read_ahead::{self, has_waited};

/// The space that one version of a key takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VersionSize<'a> {
    /// The key.
    pub key: &'a [u8],
    /// The stored size of its row, also before its flush, without the unused part of its pages.
    pub bytes: u64,
    /// False for earlier versions and tombstones, which a compaction would remove.
    pub is_current: bool,
}

impl Store {
    /// Calls `each` for the versions that are not compacted, by key, in the range from `key` to
    /// `end`. After each step it calls `goes_on`. Returns false if that callback stopped the scan.
    /// It may wait for the disk.
    ///
    /// # Errors
    /// [`ReadError::Corrupt`] and [`ReadError::Storage`].
    pub fn version_sizes(
        &self,
        key: &[u8],
        end: &[u8],
        mut each: impl FnMut(VersionSize<'_>),
        mut goes_on: impl FnMut() -> bool,
    ) -> Result<bool, ReadError> {
        let mut start = KeyVersion {
            key: Bytes::copy_from_slice(key),
            ..KeyVersion::default()
        };
        loop {
            let mut found = Vec::with_capacity(self.0.keys_per_lock());
            let state = self.0.state.read();
            let (index, readable) = (&state.index, state.compacted..=state.published);
            let next =
                index.walk_versions(&start, end, readable, self.0.keys_per_lock(), &mut found);
            let recent = found.iter().map(|it| state.recent_rows.get(it.revision));
            let recent = Vec::from_iter(recent.map(|row| row.map(|row| row.stored_bytes())));
            let snapshot = state.env.snapshot()?;
            drop(state);
            if has_waited() {
                let revisions = Vec::from_iter(found.iter().map(|it| it.revision));
                read_ahead::sizes(snapshot.page_tree(), &revisions);
            }
            for (version, recent) in found.iter().zip(recent) {
                let bytes = recent.map_or_else(|| snapshot.row_bytes(version.revision), Ok)?;
                each(VersionSize {
                    key: &version.key,
                    bytes: bytes as u64,
                    is_current: version.is_current,
                });
            }
            drop(snapshot);
            match next {
                Some(next) if goes_on() => start = next,
                next => return Ok(next.is_none()),
            }
        }
    }
}
