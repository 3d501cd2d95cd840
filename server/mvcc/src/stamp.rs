//! The few bytes that the state machine stores with each row: the time and the author of its
//! revision.
//!
//! This crate does not interpret them. They are part of no hash and of no `KeyValue`.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

/// Most stamps have at most this length, so reading and cloning a row allocates nothing for them.
const INLINE_BYTES: usize = 30;

/// The stamp of a row. It is empty by default.
#[derive(Clone, PartialEq, Eq)]
pub struct Stamp(Kept);

#[derive(Clone, PartialEq, Eq)]
enum Kept {
    Inline(u8, [u8; INLINE_BYTES]),
    Shared(Arc<[u8]>),
}

impl Stamp {
    /// The longest stamp. Its length is stored in one byte.
    pub const MAX_BYTES: usize = u8::MAX as usize;

    /// Copies `bytes`, up to [`MAX_BYTES`](Self::MAX_BYTES).
    pub fn new(bytes: &[u8]) -> Self {
        if bytes.len() > INLINE_BYTES {
            let kept = &bytes[..bytes.len().min(Self::MAX_BYTES)];
            return Self(Kept::Shared(kept.into()));
        }
        let mut inline = [0; INLINE_BYTES];
        inline[..bytes.len()].copy_from_slice(bytes);
        Self(Kept::Inline(bytes.len() as u8, inline))
    }
}

impl Default for Stamp {
    fn default() -> Self {
        Self(Kept::Inline(0, [0; INLINE_BYTES]))
    }
}

impl Deref for Stamp {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match &self.0 {
            Kept::Inline(length, bytes) => &bytes[..usize::from(*length)],
            Kept::Shared(bytes) => bytes,
        }
    }
}

impl fmt::Debug for Stamp {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Stamp({})", self.escape_ascii())
    }
}
