//! Self-signed certificates for etcd's `--auto-tls` and `--peer-auto-tls`. A member creates them at
//! its first start and keeps them, so that clients can trust the file.

use std::fs::{self, DirBuilder};
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime};

use keystead_atomic_file::{Draft, PRIVATE};
use keystead_tls::KeyPair as Files;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose, PKCS_ECDSA_P521_SHA512,
};

const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);
/// The longest validity. Later dates do not fit into a certificate.
const MAX_YEARS: u64 = 1000;

/// A certificate to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SelfSigned {
    /// The files of the certificate and its key.
    pub pair: Files,
    /// The host names and IP addresses in the certificate.
    pub hosts: Vec<String>,
    /// How long it is valid.
    pub validity_years: u64,
}

impl SelfSigned {
    /// Creates the certificate unless it exists. As in etcd, an expired one is not replaced.
    ///
    /// # Errors
    /// The files cannot be written, or a host is not valid in a certificate.
    pub fn ensure(&self) -> io::Result<()> {
        let Files { certificate, key } = &self.pair;
        // After a power failure, the files of a release before 0.3.0 may be empty.
        let has_content = |path: &Path| path.metadata().is_ok_and(|file| file.len() > 0);
        if has_content(certificate) && has_content(key) {
            return Ok(());
        }
        if let Some(directory) = certificate.parent() {
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(directory)?;
        }
        let (certificate_pem, key_pem) = self.make().map_err(io::Error::other)?;
        // The key completes the pair, so an old one must not outlast an interruption.
        if key.exists() {
            fs::remove_file(key)?;
        }
        write(certificate, 0o644, &certificate_pem)?;
        write(key, PRIVATE, &key_pem)?;
        tracing::warn!(
            path = %certificate.display(),
            years = self.validity_years,
            "automatically generated certificates"
        );
        Ok(())
    }

    /// The certificate and its key in PEM, with etcd's contents.
    fn make(&self) -> Result<(String, String), rcgen::Error> {
        let mut params = CertificateParams::new(self.hosts.clone())?;
        let now = SystemTime::now();
        let validity = YEAR * u32::try_from(self.validity_years.min(MAX_YEARS)).unwrap_or(1);
        params.not_before = now.into();
        params.not_after = (now + validity).into();
        params.distinguished_name = DistinguishedName::new();
        params
            .distinguished_name
            .push(DnType::OrganizationName, "etcd");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![
            KeyUsagePurpose::KeyEncipherment,
            KeyUsagePurpose::DigitalSignature,
            KeyUsagePurpose::CrlSign,
        ];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        let key = KeyPair::generate_for(&PKCS_ECDSA_P521_SHA512)?;
        Ok((params.self_signed(&key)?.pem(), key.serialize_pem()))
    }
}

fn write(path: &Path, mode: u32, contents: &str) -> io::Result<()> {
    let draft = Draft::at(&path.with_extension("draft"), path, mode)?;
    draft.file().write_all(contents.as_bytes())?;
    draft.sync()?.commit()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pair_is_kept_unless_one_of_its_files_is_empty() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let files = ["cert.pem", "key.pem"].map(|name| dir.path().join(name));
        let [certificate, key] = files.clone();
        let wanted = SelfSigned {
            pair: Files { certificate, key },
            hosts: vec!["localhost".to_owned()],
            validity_years: 1,
        };
        let ensured = || {
            wanted.ensure()?;
            io::Result::Ok([fs::read(&files[0])?, fs::read(&files[1])?])
        };
        for file in &files {
            let before = ensured()?;
            assert_eq!(ensured()?, before);
            fs::write(file, "")?;
            for (old, new) in before.iter().zip(ensured()?) {
                assert!(!new.is_empty() && new != *old);
            }
        }
        Ok(())
    }
}
