//! The store's durable state: one record, written in the same transaction as the rows and tables
//! that it describes.
//!
//! It is one record so that its parts always agree (see docs/storage-format.md).

use bytes::Bytes;
use keystead_checksum::crc32c;

use crate::{ReadError, Revision, StorageError};

/// The version of the stored format that this code writes and reads.
pub(crate) const FORMAT: u32 = 1;

const HEAD_BYTES: usize = 8;
const STATE_BYTES: usize = 45;

/// What is on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DurableState {
    /// The last revision in the history.
    pub revision: i64,
    /// Revisions below this one cannot be read.
    pub compacted: i64,
    /// Physical compaction has removed all superseded rows up to this revision.
    pub physically_compacted: i64,
    /// Where physical compaction continues.
    pub compaction_cursor: Revision,
    /// The log position of the last flushed entry.
    pub position: u64,
    /// What the caller stored with that entry.
    pub applied: Option<Bytes>,
}

/// Why the record could not be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DurableError {
    #[error("format {0}")]
    Newer(u32),
    #[error("the record is damaged")]
    Damaged,
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl From<DurableError> for StorageError {
    fn from(error: DurableError) -> Self {
        match error {
            DurableError::Storage(error) => error,
            other => Self::DamagedPage(format!("the record of the durable state: {other}")),
        }
    }
}

impl From<DurableError> for ReadError {
    fn from(error: DurableError) -> Self {
        StorageError::from(error).into()
    }
}

impl DurableState {
    /// The state of an empty store.
    pub(crate) fn empty() -> Self {
        let (compacted, physically_compacted) = (-1, -1);
        Self {
            revision: 1,
            compacted,
            physically_compacted,
            compaction_cursor: Revision::new(0, 0),
            position: 0,
            applied: None,
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(
            HEAD_BYTES + STATE_BYTES + self.applied.as_ref().map_or(0, Bytes::len),
        );
        out.extend_from_slice(&FORMAT.to_be_bytes());
        out.extend_from_slice(&[0; 4]);
        for number in [
            self.revision,
            self.compacted,
            self.physically_compacted,
            self.compaction_cursor.main,
        ] {
            out.extend_from_slice(&number.to_be_bytes());
        }
        out.extend_from_slice(&self.compaction_cursor.sub.to_be_bytes());
        out.extend_from_slice(&self.position.to_be_bytes());
        out.push(self.applied.is_some().into());
        out.extend_from_slice(self.applied.as_deref().unwrap_or_default());
        let crc = crc32c(&out[HEAD_BYTES..]);
        out[4..HEAD_BYTES].copy_from_slice(&crc.to_be_bytes());
        out
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, DurableError> {
        let mut rest = bytes;
        let format = u32::from_be_bytes(take(&mut rest)?);
        if format > FORMAT {
            return Err(DurableError::Newer(format));
        }
        let crc = u32::from_be_bytes(take(&mut rest)?);
        if format != FORMAT || crc32c(rest) != crc {
            return Err(DurableError::Damaged);
        }
        let mut number = || Ok::<_, DurableError>(i64::from_be_bytes(take(&mut rest)?));
        let (revision, compacted, physically_compacted, main) =
            (number()?, number()?, number()?, number()?);
        let compaction_cursor = Revision::new(main, u32::from_be_bytes(take(&mut rest)?));
        let position = u64::from_be_bytes(take(&mut rest)?);
        let [has_applied] = take(&mut rest)?;
        let applied = (has_applied != 0).then(|| Bytes::copy_from_slice(rest));
        Ok(Self {
            revision,
            compacted,
            physically_compacted,
            compaction_cursor,
            position,
            applied,
        })
    }
}

fn take<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], DurableError> {
    let (head, after) = rest.split_first_chunk::<N>().ok_or(DurableError::Damaged)?;
    *rest = after;
    Ok(*head)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state() -> DurableState {
        let applied = Some(Bytes::from_static(b"blob"));
        DurableState {
            revision: 9,
            compacted: 5,
            physically_compacted: 4,
            compaction_cursor: Revision::new(4, 2),
            position: 77,
            applied,
        }
    }

    #[test]
    fn the_state_decodes_to_what_was_encoded() {
        for state in [
            state(),
            DurableState::empty(),
            DurableState {
                applied: Some(Bytes::new()),
                ..state()
            },
        ] {
            assert_eq!(
                DurableState::decode(&state.encode()).expect("decodes"),
                state
            );
        }
    }

    #[test]
    fn a_damaged_record_and_a_newer_format_give_different_errors() {
        let mut bytes = state().encode();
        bytes[20] ^= 1;
        assert!(matches!(
            DurableState::decode(&bytes),
            Err(DurableError::Damaged)
        ));
        bytes[3] = 2;
        assert!(matches!(
            DurableState::decode(&bytes),
            Err(DurableError::Newer(2))
        ));
        assert!(matches!(
            DurableState::decode(&bytes[..3]),
            Err(DurableError::Damaged)
        ));
    }
}
