//! Replaces both certificate authorities (CAs) without downtime. After each step the administrator
//! copies the changed files to all hosts. The files of one step work together with those of the
//! step before, and each step can be repeated.
//!
//! ```text
//!            trusted       signs    in authority/
//! prepare    old and new   old      ca.key is the old key, next-ca.key the new one
//! switch     old and new   new      ca.key is the new key
//! finish     new           new
//! ```

use std::path::PathBuf;

use keystead_tls::CaKind;

use crate::ca::{CertificateAuthority, random_id};
use crate::cluster_dir::{CLIENT_CA, CLIENT_CA_KEY, ClusterDir, PEER_CA, PEER_CA_KEY};
use crate::error::{Error, Result};
use crate::files;
use crate::host::AUTHORITY;
use crate::renewal::{ISSUED, Renewal};

/// A step of a rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RotationStep {
    /// Creates the new CAs, and adds them to all files of trusted certificates.
    Prepare,
    /// Signs all certificates with the new CAs, and deletes the old CAs' keys.
    Switch,
    /// Removes the old CAs from all files of trusted certificates.
    Finish,
}

/// The files of one CA in `authority/`.
struct CaFiles {
    kind: CaKind,
    bundle: PathBuf,
    key: PathBuf,
    next_key: PathBuf,
}

impl ClusterDir {
    /// Performs one step. Returns the directories whose `.crt` files must be copied.
    ///
    /// # Errors
    /// After [`Error::RotationOrder`] and [`Error::MissingHolders`] nothing has changed. After an
    /// error in writing, repeat the step.
    pub fn rotate(self, step: RotationStep) -> Result<Vec<PathBuf>> {
        self.require_all_holders()?;
        let cas = self.ca_files();
        match step {
            RotationStep::Prepare => self.prepare(&cas)?,
            RotationStep::Switch => self.switch(&cas)?,
            RotationStep::Finish => self.finish(&cas)?,
        }
        let changed = ClusterDir::open(&self.path)?;
        match step {
            RotationStep::Switch => changed.renew(&Renewal::default()),
            RotationStep::Prepare | RotationStep::Finish => changed.distribute_bundles(),
        }
    }

    fn prepare(&self, cas: &[CaFiles]) -> Result<()> {
        for ca in cas {
            if self.trusts_two(ca) && !files::exists(&ca.next_key)? {
                return Err(Error::RotationOrder(
                    "an earlier rotation is under way; complete it with `switch` and `finish`",
                ));
            }
        }
        // A key without a certificate in the bundle is left from an interrupted step, and is
        // replaced.
        for ca in cas.iter().filter(|ca| !self.trusts_two(ca)) {
            let current = self.authority(ca.kind);
            let name = current
                .ca_name()
                .ok_or_else(|| Error::Foreign(ca.bundle.clone()))?;
            let next =
                CertificateAuthority::new(format!("{} {}", name.common_name(), random_id()?))?;
            files::replace(&ca.next_key, &next.key_pem())?;
            files::replace(&ca.bundle, &(current.bundle() + &next.bundle()))?;
        }
        Ok(())
    }

    fn switch(&self, cas: &[CaFiles]) -> Result<()> {
        if !cas.iter().all(|ca| self.trusts_two(ca)) {
            return Err(Error::RotationOrder(
                "run `prepare` first, and copy its files",
            ));
        }
        for ca in cas {
            if !files::exists(&ca.next_key)? {
                continue;
            }
            // The old key must not be lost to an unusable one.
            CertificateAuthority::read(&ca.bundle, &ca.next_key)?;
            files::move_into(&ca.next_key, &ca.key)?;
        }
        Ok(())
    }

    fn finish(&self, cas: &[CaFiles]) -> Result<()> {
        let mut is_switched = true;
        for ca in cas {
            is_switched &= !files::exists(&ca.next_key)?;
        }
        for dir in self.holders()? {
            for (name, _, kind, _) in ISSUED {
                let file = dir.join(name);
                is_switched &= !files::exists(&file)? || self.authority(kind).has_signed(&file)?;
            }
        }
        if !is_switched {
            return Err(Error::RotationOrder(
                "run `switch` first, and copy its files",
            ));
        }
        for ca in cas {
            let mut authority = CertificateAuthority::read(&ca.bundle, &ca.key)?;
            authority.others.clear();
            files::replace(&ca.bundle, &authority.bundle())?;
        }
        Ok(())
    }

    fn distribute_bundles(&self) -> Result<Vec<PathBuf>> {
        let dirs = self.holders()?;
        let mut bundles = Vec::new();
        for dir in &dirs {
            for (name, _, kind, bundle) in ISSUED {
                let (file, authority) = (dir.join(name), self.authority(kind));
                if !files::exists(&file)? {
                    continue;
                }
                if !authority.has_signed(&file)? {
                    return Err(Error::Foreign(file));
                }
                let bundle = dir.join(bundle);
                bundles.push((bundle.clone(), authority.bundle_keeping(&bundle)?));
            }
        }
        for (file, bundle) in &bundles {
            files::replace(file, bundle)?;
        }
        Ok(dirs)
    }

    fn trusts_two(&self, ca: &CaFiles) -> bool {
        !self.authority(ca.kind).others.is_empty()
    }

    fn ca_files(&self) -> [CaFiles; 2] {
        let dir = self.path.join(AUTHORITY);
        let names = [
            (CaKind::Clients, CLIENT_CA, CLIENT_CA_KEY),
            (CaKind::Members, PEER_CA, PEER_CA_KEY),
        ];
        names.map(|(kind, bundle, key)| CaFiles {
            kind,
            bundle: dir.join(bundle),
            key: dir.join(key),
            next_key: dir.join(format!("next-{key}")),
        })
    }
}
