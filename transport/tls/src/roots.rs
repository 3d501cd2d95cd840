//! The trusted certificates: those of certificate authorities (CAs), and those of individual
//! servers or clients.

use std::io;
use std::path::{Path, PathBuf};

use crate::files::{self, PemInput};
use crate::reload::Reload;
use crate::x509::Certificate;

pub(crate) type Roots = Vec<Certificate>;

/// Reads the certificates in a PEM file, or the system's authorities if `path` is None.
pub(crate) fn read(path: Option<&Path>) -> io::Result<Roots> {
    let Some(path) = path else {
        let all = rustls_native_certs::load_native_certs().certs;
        return Ok(all.iter().flat_map(|der| Certificate::parse(der)).collect());
    };
    parse(PemInput::file(path))
}

pub(crate) fn parse(source: PemInput<'_>) -> io::Result<Roots> {
    let labels = ["CERTIFICATE", "X509 CERTIFICATE", "TRUSTED CERTIFICATE"];
    let all = files::certificates(source, &labels)?;
    files::named(
        source.name,
        all.iter().map(|der| Certificate::parse(der)).collect(),
    )
}

/// Like [`read`], and reads the file again when it changes.
pub(crate) fn follow(path: Option<PathBuf>) -> io::Result<Reload<Roots>> {
    Reload::new(Vec::from_iter(path.clone()), move || read(path.as_deref()))
}
