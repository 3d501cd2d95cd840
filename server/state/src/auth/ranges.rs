//! Ranges of keys, merged so that a permission check is one binary search.

use bytes::{Bytes, BytesMut};

/// The end of a range without upper bound.
const OPEN: &[u8] = b"\0";

/// Disjoint ranges of keys, in order. Adjacent ranges are merged, because permissions on both are a
/// permission on their union.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Ranges(Vec<Range>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Range {
    start: Bytes,
    end: End,
}

/// The end of a range. Of two ends, the greater one is the one that reaches further.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum End {
    /// The first key after the range.
    Before(Bytes),
    /// No upper bound.
    Open,
}

impl Ranges {
    /// Merges ranges given in etcd's convention.
    pub(super) fn of(ranges: impl IntoIterator<Item = (Bytes, Bytes)>) -> Self {
        let range = |(key, end): (Bytes, Bytes)| Range {
            end: End::of(&key, end),
            start: key,
        };
        let mut sorted: Vec<_> = ranges.into_iter().map(range).collect();
        sorted.sort_unstable();
        let mut merged: Vec<Range> = Vec::with_capacity(sorted.len());
        for range in sorted {
            match merged.last_mut() {
                Some(last) if last.end.adjoins(&range.start) => {
                    last.end = range.end.max(std::mem::replace(&mut last.end, End::Open));
                }
                _ => merged.push(range),
            }
        }
        Self(merged)
    }

    /// Whether these ranges include every key of a range. A range whose end is not after its first
    /// key is empty, and counts as that key alone. etcd also refuses some of those because of their
    /// end.
    pub(super) fn cover(&self, key: &[u8], end: &[u8]) -> bool {
        self.end_around(key)
            .is_some_and(|own| end.is_empty() || own.reaches(end))
    }

    /// The first key from `key` on that these ranges do not include. `None` if they include all.
    pub(super) fn next_gap<'a>(&'a self, key: &'a [u8]) -> Option<&'a [u8]> {
        match self.end_around(key) {
            None => Some(key),
            Some(End::Before(end)) => Some(end),
            Some(End::Open) => None,
        }
    }

    /// The number of ranges.
    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    /// The end of the range that includes `key`.
    fn end_around(&self, key: &[u8]) -> Option<&End> {
        let behind = self.0.partition_point(|range| &range.start[..] <= key);
        let last = behind.checked_sub(1).map(|at| &self.0[at].end);
        last.filter(|last| last.is_behind(key))
    }
}

impl End {
    fn of(key: &Bytes, end: Bytes) -> Self {
        match &end[..] {
            b"" => {
                let mut next = BytesMut::with_capacity(key.len() + 1);
                next.extend_from_slice(key);
                next.extend_from_slice(OPEN);
                Self::Before(next.freeze())
            }
            OPEN => Self::Open,
            _ => Self::Before(end),
        }
    }

    /// Whether a range from `start` on overlaps this end or touches it.
    fn adjoins(&self, start: &[u8]) -> bool {
        match self {
            Self::Before(key) => start <= &key[..],
            Self::Open => true,
        }
    }

    fn is_behind(&self, key: &[u8]) -> bool {
        match self {
            Self::Before(end) => key < &end[..],
            Self::Open => true,
        }
    }

    /// Whether a range to `end`, in etcd's convention, ends here or earlier.
    fn reaches(&self, end: &[u8]) -> bool {
        match self {
            Self::Before(own) => end != OPEN && end <= &own[..],
            Self::Open => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ranges(bounds: &[(&'static str, &'static str)]) -> Ranges {
        Ranges::of(bounds.iter().map(|&(key, end)| (key.into(), end.into())))
    }

    #[test]
    fn adjacent_and_overlapping_ranges_are_merged() {
        for bounds in [
            [("a", "c"), ("c", "e"), ("e", "g")],
            [("e", "g"), ("a", "d"), ("c", "f")],
            [("a", "g"), ("b", "c"), ("a", "b")],
        ] {
            assert_eq!(ranges(&bounds), ranges(&[("a", "g")]), "{bounds:?}");
        }
        assert_eq!(ranges(&[("a", ""), ("a\0", "b")]), ranges(&[("a", "b")]));
        assert_eq!(ranges(&[("a", "b"), ("b", "\0")]), ranges(&[("a", "\0")]));
        assert_eq!(ranges(&[("a", "\0"), ("b", "c")]), ranges(&[("a", "\0")]));
        assert_ne!(ranges(&[("a", ""), ("b", "c")]), ranges(&[("a", "c")]));
    }

    #[test]
    fn a_range_is_covered_only_if_all_its_keys_are() {
        let some = ranges(&[("b", "d"), ("d", "f"), ("k", ""), ("x", "\0")]);
        for (key, end, covered) in [
            ("b", "", true),
            ("b", "f", true),
            ("c", "e", true),
            ("e\u{7f}", "", true),
            ("f", "", false),
            ("b", "f\0", false),
            ("a", "f", false),
            ("a", "", false),
            ("k", "", true),
            ("k", "k\0", true),
            ("k", "k\0\0", false),
            ("k\0", "", false),
            ("x", "\0", true),
            ("y", "zzz", true),
            ("z", "\0", true),
            ("b", "\0", false),
            ("w", "\0", false),
            // These ranges are empty, but the first key must still be permitted.
            ("c", "a", true),
            ("g", "a", false),
            ("c", "c", true),
        ] {
            assert_eq!(
                some.cover(key.as_bytes(), end.as_bytes()),
                covered,
                "{key:?} {end:?}"
            );
        }
        assert!(!ranges(&[]).cover(b"a", b""));
        assert!(ranges(&[("\0", "\0")]).cover(b"\0", b"\0"));
    }
}
