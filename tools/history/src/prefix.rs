//! Decides whether a prefix is a directory. One without its final slash also matches its
//! neighbours: `app` matches `app2/db`. That is usually a typing mistake, so an undo, an import or
//! an export that would reach a neighbour is refused.

use bytes::Bytes;
use keystead_client::KeyRange;

use crate::error::Error;

/// Whether a prefix ends with a separator, so that it cannot end in the middle of a name. Any
/// punctuation counts as one, because keys such as `app.db` and `app:db` are common.
pub fn is_directory(prefix: &[u8]) -> bool {
    prefix.last().is_some_and(u8::is_ascii_punctuation)
}

/// The keys that a command may change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Prefix {
    /// What the keys begin with. Empty for all keys.
    pub bytes: Bytes,
    /// The user does mean every key that begins with these bytes.
    pub is_raw: bool,
}

impl Prefix {
    pub(crate) fn range(&self) -> KeyRange {
        KeyRange::prefix(self.bytes.clone())
    }

    /// Whether it may end in the middle of a name.
    pub(crate) fn is_ambiguous(&self) -> bool {
        !self.is_raw && !self.bytes.is_empty() && !is_directory(&self.bytes)
    }

    /// Checks a key that begins with the prefix. The items of the list `app` belong to `app`.
    ///
    /// # Errors
    /// [`Error::AmbiguousPrefix`].
    pub(crate) fn check(&self, key: &[u8]) -> Result<(), Error> {
        match key.get(self.bytes.len()) {
            Some(next) if !matches!(next, b'/' | b'[') && self.is_ambiguous() => {
                Err(Error::AmbiguousPrefix {
                    prefix: String::from_utf8_lossy(&self.bytes).into_owned(),
                    key: String::from_utf8_lossy(key).into_owned(),
                })
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ambiguous_prefix_is_rejected() {
        for (prefix, key, is_rejected) in [
            ("app", "app2/db", true),
            ("app", "app-staging/db", true),
            ("config/db", "config/db2", true),
            ("grü", "grün", true),
            ("app", "app", false),
            ("app", "app/db", false),
            ("app", "app[0]", false),
            ("app/", "app/db", false),
            ("app.", "app.db", false),
            ("", "app", false),
        ] {
            let check = |is_raw| {
                Prefix {
                    bytes: prefix.into(),
                    is_raw,
                }
                .check(key.as_bytes())
            };
            assert_eq!(check(false).is_err(), is_rejected, "{prefix} {key}");
            assert!(check(true).is_ok());
        }
    }
}
