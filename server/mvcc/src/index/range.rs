//! Ranges of keys in etcd's convention, and the position of a scan.

/// A range of keys in etcd's convention.
///
/// An empty `end` means the single key `key`. An `end` of one zero byte means `key` and all greater
/// keys. Any other `end` is the first key after the range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyRange<'a> {
    /// The first key.
    pub key: &'a [u8],
    /// The end of the range, as described above.
    pub end: &'a [u8],
}

impl<'a> KeyRange<'a> {
    /// Every key.
    pub const ALL: KeyRange<'static> = KeyRange {
        key: b"",
        end: b"\0",
    };

    /// The range from `key` to `end`.
    pub const fn new(key: &'a [u8], end: &'a [u8]) -> Self {
        Self { key, end }
    }

    /// Whether the range is a single key.
    pub fn is_single(&self) -> bool {
        self.end.is_empty()
    }

    /// Whether the range has no upper bound.
    pub fn is_open(&self) -> bool {
        self.end == b"\0"
    }

    /// Whether `key` is in the range.
    pub fn contains(&self, key: &[u8]) -> bool {
        if self.is_single() {
            return key == self.key;
        }
        key >= self.key && (self.is_open() || key < self.end)
    }
}

/// The position of a scan, so that it can continue after the caller has released the lock.
///
/// It remembers a key, not a node, so the index may change in between.
#[derive(Clone, Debug, Default)]
pub struct Cursor {
    after: Vec<u8>,
    begun: bool,
    done: bool,
    /// The scan skips the subtrees that were last written before this revision.
    pub(super) since: i64,
}

impl Cursor {
    /// A cursor at the start of the range that it will be used with.
    pub fn new() -> Self {
        Self::default()
    }

    /// Like [`new`](Self::new), for a scan that needs only the keys written at `revision` or later.
    /// It also visits their neighbours, so the caller must still filter.
    pub fn since(revision: i64) -> Self {
        Self {
            since: revision,
            ..Self::default()
        }
    }

    /// Whether the scan has reached the end of the range.
    pub fn is_done(&self) -> bool {
        self.done
    }

    pub(super) fn resume_after(&self) -> Option<&[u8]> {
        self.begun.then_some(&self.after)
    }

    pub(super) fn passed(&mut self) -> &mut Vec<u8> {
        self.begun = true;
        &mut self.after
    }

    pub(super) fn finish(&mut self) {
        self.done = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_contain_the_same_keys_as_in_etcd() {
        let check = |key: &[u8], end: &[u8], named: &[&[u8]], others: &[&[u8]]| {
            let range = KeyRange::new(key, end);
            assert!(named.iter().all(|key| range.contains(key)), "{range:?}");
            assert!(!others.iter().any(|key| range.contains(key)), "{range:?}");
        };
        check(b"b", b"", &[b"b"], &[b"", b"a", b"b\0", b"c"]);
        check(b"b", b"\0", &[b"b", b"b\0", b"z"], &[b"", b"a"]);
        check(b"b", b"d", &[b"b", b"b\0", b"c\xff"], &[b"a", b"d", b"d\0"]);
        check(b"d", b"b", &[], &[b"b", b"c", b"d"]);
        assert!(KeyRange::ALL.contains(b""));
    }
}
