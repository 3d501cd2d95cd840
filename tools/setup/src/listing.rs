//! Lists the certificates in a directory: `keystead cert list`. It needs no running member.

use std::path::Path;

use keystead_tls::Validity;

use crate::ca::holder;
use crate::error::{Error, Result};
use crate::host::AUTHORITY;
use crate::{files, revocation};

/// A certificate in a file.
#[derive(Debug)]
#[non_exhaustive]
pub struct ListedCertificate {
    /// Its file, subject and dates.
    pub validity: Validity,
    /// Whether the cluster directory records a revocation that covers it.
    pub is_revoked: bool,
}

/// Returns the certificates of a cluster directory, a member's directory or a profile.
///
/// # Errors
/// There is none, or a file is unreadable or damaged.
pub fn certificates(dir: &Path) -> Result<Vec<ListedCertificate>> {
    let mut entries = files::entries(dir)?;
    if dir.join(AUTHORITY).is_dir() {
        let inner = entries
            .iter()
            .filter(|it| it.is_dir())
            .map(|it| files::entries(it));
        entries = inner.collect::<Result<Vec<_>>>()?.concat();
    }
    entries.retain(|file| file.extension().is_some_and(|it| it == "crt"));
    let revocations = revocation::recorded_for(dir)?;
    let mut all = Vec::new();
    for file in entries {
        let found = Validity::read(&file).map_err(Error::Certificates)?;
        // The certificates of other CAs have no holder.
        let is_revoked = holder(&file).is_ok_and(|it| revocations.is_revoked(&it));
        all.extend(found.into_iter().map(|validity| ListedCertificate {
            validity,
            is_revoked,
        }));
    }
    match all.is_empty() {
        true => Err(Error::NoCertificates(dir.to_owned())),
        false => Ok(all),
    }
}
