//! Reads certificates and keys from PEM files. Every error names the file.

use std::fmt::Display;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio_rustls::rustls::crypto::aws_lc_rs::sign::any_supported_type;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::sign::{CertifiedKey, SigningKey};

use crate::pem;
use crate::redact::redact;
use crate::reload::Reload;
use crate::x509::Certificate;

/// The PEM files of a certificate and its private key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyPair {
    /// The certificate, followed by those of its issuers.
    pub certificate: PathBuf,
    /// The private key.
    pub key: PathBuf,
}

/// PEM text, and the name that errors give it.
#[derive(Clone, Copy)]
pub(crate) struct PemInput<'a> {
    pub(crate) name: &'a Path,
    /// `None` if `name` is a file with the text.
    text: Option<&'a [u8]>,
}

impl<'a> PemInput<'a> {
    pub(crate) fn file(name: &'a Path) -> Self {
        Self { name, text: None }
    }

    pub(crate) fn memory(name: &'a str, text: &'a [u8]) -> Self {
        Self {
            name: Path::new(name),
            text: Some(text),
        }
    }

    fn read(self) -> io::Result<Vec<u8>> {
        self.text
            .map_or_else(|| contents(self.name), |text| Ok(text.to_vec()))
    }
}

/// Returns the certificates in the blocks with one of these labels. A file without any is an error.
pub(crate) fn certificates(source: PemInput<'_>, labels: &[&str]) -> io::Result<Vec<Vec<u8>>> {
    let mut blocks = pem::blocks(&source.read()?);
    blocks.retain(|block| labels.contains(&block.label.as_str()));
    if blocks.is_empty() {
        let none = "the file contains no certificate: no line is -----BEGIN CERTIFICATE-----";
        return named(source.name, Err(none));
    }
    named(source.name, blocks.iter().map(pem::Block::decode).collect())
}

/// Like [`certified_key`], and reads the files again when they change.
pub(crate) fn key_pair(pair: KeyPair) -> io::Result<Reload<CertifiedKey>> {
    let files = vec![pair.certificate.clone(), pair.key.clone()];
    Reload::new(files, move || {
        certified_key(PemInput::file(&pair.certificate), PemInput::file(&pair.key))
    })
}

/// Reads a certificate and its key, and checks that they belong together.
pub(crate) fn certified_key(
    certificate: PemInput<'_>,
    key: PemInput<'_>,
) -> io::Result<CertifiedKey> {
    let chain = certificates(certificate, &["CERTIFICATE"])?;
    let own = named(certificate.name, Certificate::parse(&chain[0]))?;
    named(certificate.name, own.check_key())?;
    let key = named(key.name, private_key(&key.read()?))?;
    if key.public_key().is_none_or(|public| *public != own.key.der) {
        let mismatch = "tls: private key does not match public key";
        return named(certificate.name, Err(mismatch));
    }
    let chain = chain.into_iter().map(Into::into).collect();
    Ok(CertifiedKey::new(chain, key))
}

/// Returns the first private key. As in Go, its content decides the format, not its label.
fn private_key(file: &[u8]) -> Result<Arc<dyn SigningKey>, String> {
    let blocks = pem::blocks(file);
    let block = blocks
        .iter()
        .find(|block| block.label.ends_with("PRIVATE KEY"));
    let block = block.ok_or("the file contains no private key in PEM")?;
    if block.is_encrypted {
        return Err("the private key is encrypted; remove its password with `openssl pkey`".into());
    }
    let der = PrivateKeyDer::try_from(block.decode()?).ok();
    let key = der.and_then(|der| any_supported_type(&der).ok());
    Ok(key.ok_or("the private key is damaged, or is not RSA with two primes and 2048 to 8192 bits, Ed25519, P-256, P-384 or P-521")?)
}

pub(crate) fn contents(path: &Path) -> io::Result<Vec<u8>> {
    fs::read(path).map_err(|error| {
        // People give a key's contents instead of its file.
        let path = redact(&path.to_string_lossy());
        io::Error::new(error.kind(), format!("open {path}: {error}"))
    })
}

/// Adds the file's name to an error.
pub(crate) fn named<T, E: Display>(path: &Path, result: Result<T, E>) -> io::Result<T> {
    result.map_err(|error| io::Error::other(format!("{}: {error}", path.display())))
}
