//! Records which keys are the first of their holders. Revoking the superseded keys of such a holder
//! would revoke nothing, although an operator expects a leaked key to stop working.
//!
//! Generations are times, so a certificate does not show this. Directories of 0.6.0 and earlier have
//! no record of the keys that those releases created.

use std::path::PathBuf;

use keystead_tls::Holder;

use crate::cluster_dir::ClusterDir;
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
    let lines = holders.map(|name| line(name, generation) + "\n");
    (RECORD, lines.collect())
}

impl ClusterDir {
    /// Records that all earlier keys of `name` are revoked, if it ever had any.
    pub(crate) fn record_first_key(&self, name: &str, generation: u64) -> Result<()> {
        let mut lines = self.first_keys()?;
        lines.retain(|it| it.rsplit_once(' ').is_none_or(|(other, _)| other != name));
        lines.push(line(name, generation));
        files::replace(&self.first_keys_file(), &(lines.join("\n") + "\n"))
    }

    /// Whether the holder's key is known to be its first.
    pub(crate) fn has_first_key(&self, holder: &Holder) -> Result<bool> {
        let wanted = line(&holder.name, holder.generation);
        Ok(self.first_keys()?.contains(&wanted))
    }

    fn first_keys(&self) -> Result<Vec<String>> {
        let file = self.first_keys_file();
        match files::exists(&file)? {
            true => Ok(files::read(&file)?.lines().map(str::to_owned).collect()),
            false => Ok(Vec::new()),
        }
    }

    fn first_keys_file(&self) -> PathBuf {
        self.path.join(AUTHORITY).join(RECORD)
    }
}

fn line(name: &str, generation: u64) -> String {
    format!("{name} {generation}")
}
