//! A key or a range of keys, with the meaning that a watch request gives them.
//!
//! The registry indexes watchers by range, and the services parse requests into ranges. A range
//! owns its bytes, because a slice of a request would keep the whole network buffer in memory.

use bytes::Bytes;

/// One key, or the keys from `start` up to `end`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum KeyRange {
    /// Exactly this key.
    Key(Bytes),
    /// `start <= key < end`. Without an end, every key from `start` on.
    Range {
        /// The first key.
        start: Bytes,
        /// The first key after the range.
        end: Option<Bytes>,
    },
}

/// The error for a watch whose range contains no key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EmptyRange;

impl KeyRange {
    /// Parses `key` and `range_end` as etcd's Watch does. An empty key means the key `\0`. An empty
    /// end means the single key, and the end `\0` means every key from `key` on.
    ///
    /// # Errors
    /// [`EmptyRange`] when the end is not above the key. etcd returns no keys for such a Range
    /// request, but refuses such a watch.
    pub fn parse(key: &[u8], range_end: &[u8]) -> Result<KeyRange, EmptyRange> {
        let key = if key.is_empty() { b"\0" } else { key };
        let start = Bytes::copy_from_slice(key);
        match range_end {
            [] => Ok(KeyRange::Key(start)),
            [0] => Ok(KeyRange::Range { start, end: None }),
            end if end > key => Ok(KeyRange::Range {
                start,
                end: Some(Bytes::copy_from_slice(end)),
            }),
            _ => Err(EmptyRange),
        }
    }

    /// The keys that begin with `prefix`.
    pub fn prefix(prefix: &[u8]) -> KeyRange {
        let kept = prefix
            .iter()
            .rposition(|byte| *byte != 0xff)
            .map_or(0, |last| last + 1);
        let mut end = prefix[..kept].to_vec();
        if let Some(last) = end.last_mut() {
            *last += 1;
        }
        let start = Bytes::copy_from_slice(prefix);
        KeyRange::Range {
            start,
            end: (!end.is_empty()).then(|| end.into()),
        }
    }

    /// The `key` and `range_end` of a request for this range.
    pub fn bounds(&self) -> (&[u8], &[u8]) {
        match self {
            KeyRange::Key(key) => (key, b""),
            KeyRange::Range { start, end } => (start, end.as_deref().unwrap_or(b"\0")),
        }
    }

    /// Whether the range contains `key`.
    pub fn contains(&self, key: &[u8]) -> bool {
        match self {
            KeyRange::Key(only) => only == key,
            KeyRange::Range { start, end } => {
                start.as_ref() <= key && end.as_ref().is_none_or(|end| key < end.as_ref())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_and_range_end_are_parsed_as_etcd_does() {
        let whole = KeyRange::parse(b"", b"\0").expect("everything");
        assert!(whole.contains(b"\0") && whole.contains(b"z"));
        let one = KeyRange::parse(b"a", b"").expect("one key");
        assert!(one.contains(b"a") && !one.contains(b"a\0"));
        let range = KeyRange::parse(b"a", b"c").expect("range");
        assert!(range.contains(b"a") && range.contains(b"bz") && !range.contains(b"c"));
        assert_eq!(KeyRange::parse(b"c", b"c"), Err(EmptyRange));
        assert_eq!(KeyRange::parse(b"c", b"b"), Err(EmptyRange));
        assert_eq!(
            KeyRange::parse(b"", b"\0\0"),
            Ok(KeyRange::Range {
                start: Bytes::from_static(b"\0"),
                end: Some(Bytes::from_static(b"\0\0"))
            })
        );
    }

    #[test]
    fn a_prefix_of_all_ff_has_no_end() {
        assert!(KeyRange::prefix(b"\xff\xff").contains(b"\xff\xff\xff"));
        assert!(!KeyRange::prefix(b"\xff\xff").contains(b"\xff"));
        assert!(KeyRange::prefix(b"a\xff").contains(b"a\xff\xff"));
        assert!(!KeyRange::prefix(b"a\xff").contains(b"b"));
        assert!(KeyRange::prefix(b"").contains(b"b"));
    }
}
