//! Records the first known key of each holder. If that is still its key, revoking its superseded keys
//! would revoke nothing, although an operator expects a leaked key to stop working.
//!
//! Generations are times, so a certificate does not show this. The record lacks holders that 0.6.0 or
//! an earlier release has created, and users who existed before their profile, until they get new
//! keys.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use keystead_tls::Holder;

use crate::error::Result;
use crate::files;
use crate::host::AUTHORITY;

/// The record, with a name and a generation on each line.
const RECORD: &str = "first-keys";

/// The name and the content of the record in a new cluster directory.
pub(crate) fn initial<'a>(
    holders: impl Iterator<Item = &'a str>,
    generation: u64,
) -> (&'static str, String) {
    let lines = holders.map(|name| line(name, generation));
    (RECORD, lines.collect())
}

/// The record in one cluster directory.
pub(crate) struct FirstKeys(PathBuf);

impl FirstKeys {
    pub(crate) fn of(cluster_dir: &Path) -> FirstKeys {
        FirstKeys(cluster_dir.join(AUTHORITY).join(RECORD))
    }

    /// Records that all earlier keys of `name` are revoked, if it ever had any.
    pub(crate) fn record(&self, name: &str, generation: u64) -> Result<()> {
        let mut keys = self.read()?;
        keys.insert(name.to_owned(), generation);
        let lines = keys
            .iter()
            .map(|(name, generation)| line(name, *generation));
        files::replace(&self.0, &String::from_iter(lines))
    }

    /// Records a key that is being replaced, unless an earlier one is known.
    pub(crate) fn record_replaced(&self, holder: &Holder) -> Result<()> {
        match self.read()?.contains_key(&holder.name) {
            true => Ok(()),
            false => self.record(&holder.name, holder.generation),
        }
    }

    /// Whether the holder had a key before its current one. `None` if that is not known.
    pub(crate) fn had_earlier_key(&self, holder: &Holder) -> Result<Option<bool>> {
        let first = self.read()?.remove(&holder.name);
        Ok(first.map(|generation| generation != holder.generation))
    }

    /// The names of all holders on record.
    pub(crate) fn names(&self) -> Result<Vec<String>> {
        Ok(self.read()?.into_keys().collect())
    }

    /// A line that was damaged only makes its holder unknown.
    fn read(&self) -> Result<BTreeMap<String, u64>> {
        if !files::exists(&self.0)? {
            return Ok(BTreeMap::new());
        }
        let parse = |line: &str| {
            let (name, generation) = line.rsplit_once(' ')?;
            Some((name.to_owned(), generation.parse().ok()?))
        };
        Ok(files::read(&self.0)?.lines().filter_map(parse).collect())
    }
}

fn line(name: &str, generation: u64) -> String {
    format!("{name} {generation}\n")
}
