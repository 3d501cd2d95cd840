//! Collects the keys of a file in any format, and checks what all formats have in common.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::error::Error;
use crate::file::{File, Origin};
use crate::lists::Lists;

/// The size of a file, and of its keys and values. Each item of a list repeats the whole path, so a
/// small file could otherwise fill the memory.
pub(super) const MAX_BYTES: usize = 64 << 20;

#[derive(Default)]
pub(super) struct Keys {
    /// The line and the value of each key.
    entries: BTreeMap<Bytes, (usize, Bytes)>,
    pub size_bytes: usize,
    is_for_spring: bool,
    pub lists: Lists,
    pub warnings: Vec<String>,
}

impl Keys {
    pub(super) fn new(file_name: &str) -> Keys {
        Keys {
            is_for_spring: file_name.starts_with("application"),
            ..Keys::default()
        }
    }

    /// Adds a key that may occur only once.
    pub(super) fn insert(&mut self, line: usize, key: Bytes, value: Bytes) -> Result<(), Error> {
        match self.entries.get(&key) {
            Some((other, _)) => Err(duplicate(&String::from_utf8_lossy(&key), *other, line)),
            None => self.replace(line, key, value),
        }
    }

    /// Adds a key of a format in which the last entry wins.
    pub(super) fn replace(&mut self, line: usize, key: Bytes, value: Bytes) -> Result<(), Error> {
        if key.is_empty() {
            return Err(Error::syntax(line, "the key is empty"));
        }
        self.charge(line, key.len() + value.len())?;
        self.entries.insert(key, (line, value));
        Ok(())
    }

    /// Counts bytes towards [`MAX_BYTES`].
    pub(super) fn charge(&mut self, line: usize, bytes: usize) -> Result<(), Error> {
        self.size_bytes += bytes;
        if self.size_bytes > MAX_BYTES {
            let cause = format!("the keys and values exceed {} MiB", MAX_BYTES >> 20);
            return Err(Error::syntax(line, cause));
        }
        Ok(())
    }

    /// Checks a name in a configuration file.
    pub(super) fn check_name(&mut self, line: usize, name: &str) -> Result<(), Error> {
        // Concatenated files leave a byte order mark or DOS's end of file in the middle.
        if let Some(letter) = name
            .chars()
            .find(|it| "\u{feff}\u{200b}\u{1a}".contains(*it))
        {
            let cause = format!(
                "the key has the invisible character U+{:04X}",
                u32::from(letter)
            );
            return Err(Error::syntax(line, cause));
        }
        let difference = match self.is_for_spring {
            true if name.contains('/') => "reads a slash in a name as a dot",
            true if name.ends_with("[]") => "does not expand `[]`; remove it",
            _ => return Ok(()),
        };
        self.warnings
            .push(format!("line {line}: the Spring starter {difference}"));
        Ok(())
    }

    /// A file without keys is usually the output of a failed command, and `--prune` would act on
    /// it.
    pub(super) fn finish(self, origin: Origin) -> Result<(File, Vec<String>), Error> {
        if self.entries.is_empty() {
            let causes = [
                vec!["the file has no keys to import".to_owned()],
                self.warnings,
            ];
            return Err(Error::Unusable(causes.concat().join("; ")));
        }
        let keys = self
            .entries
            .into_iter()
            .map(|(key, (_, value))| (key, value));
        let file = File {
            prefix: None,
            keys: keys.collect(),
            lists: self.lists,
            origin,
        };
        Ok((file, self.warnings))
    }
}

/// The error for a key that is on both lines.
pub(super) fn duplicate(key: &str, one: usize, other: usize) -> Error {
    let cause = format!(
        "the key {key:?} occurs twice, first at line {}",
        one.min(other)
    );
    Error::syntax(one.max(other), cause)
}
