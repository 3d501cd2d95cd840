//! Revisions, and what the index knows about a key's newest version.
//!
//! [`Revision`] identifies a version everywhere in the store. [`Meta`] is what a transaction can
//! compare without reading the value. Both are plain values.

use std::fmt;

/// The position of one change in the store's history: etcd's `main_sub`.
///
/// All changes of a transaction share `main`; `sub` numbers them from 0. Ordered by `main`, then
/// `sub`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Revision {
    /// The store's revision after the transaction.
    pub main: i64,
    /// The number of the change within its transaction; below 2^31.
    pub sub: u32,
}

impl Revision {
    /// The change `sub` of the transaction that made revision `main`.
    pub const fn new(main: i64, sub: u32) -> Self {
        Self { main, sub }
    }

    /// The smallest revision after this one.
    pub const fn next(self) -> Self {
        Self {
            main: self.main,
            sub: self.sub + 1,
        }
    }
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.main, self.sub)
    }
}

/// One version of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version {
    /// Where the version was written.
    pub revision: Revision,
    /// Whether the write deleted the key.
    pub tombstone: bool,
}

/// What the index knows about a key's live version. The value is not part of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Meta {
    /// The revision that created the key. A key that was deleted and put again has the later one.
    pub create_revision: i64,
    /// Where the version was written.
    pub mod_revision: Revision,
    /// 1 for the put that created the key, plus one for each put since.
    pub version: i64,
    /// The lease the key is attached to; 0 for none.
    pub lease: i64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn revisions_are_ordered_by_main_then_sub() {
        assert!(Revision::new(2, 9) < Revision::new(3, 0));
        assert!(Revision::new(3, 0) < Revision::new(3, 1));
        assert_eq!(Revision::new(3, 1).to_string(), "3.1");
    }
}
