//! Revocation lists. As in etcd, a list's issuer and age do not matter, only its serial numbers.

use std::collections::HashSet;
use std::io;
use std::path::PathBuf;

use crate::reload::Reload;
use crate::{files, pem};

/// The serial numbers of revoked certificates.
pub(crate) type Revoked = HashSet<Vec<u8>>;

/// The first byte of a list in DER.
const SEQUENCE: u8 = 0x30;

/// Reads all lists in a file, and reads it again when it changes.
pub(crate) fn follow(path: PathBuf) -> io::Result<Reload<Revoked>> {
    Reload::new(vec![path.clone()], move || {
        files::named(&path, serials(&files::contents(&path)?))
    })
}

/// A list that cannot be read is an error, so that no revocation is lost.
fn serials(file: &[u8]) -> Result<Revoked, String> {
    let begun = String::from_utf8_lossy(file)
        .matches("BEGIN X509 CRL")
        .count();
    let mut blocks = pem::blocks(file);
    blocks.retain(|block| block.label == "X509 CRL");
    if blocks.len() != begun {
        return Err("-----BEGIN X509 CRL----- must stand alone in its line".to_owned());
    }
    let lists = match begun {
        0 => vec![file.to_vec()],
        _ => blocks
            .iter()
            .map(pem::Block::decode)
            .collect::<Result<_, _>>()?,
    };
    let mut revoked = Revoked::new();
    for mut der in lists.iter().map(Vec::as_slice) {
        loop {
            let (rest, list) = x509_parser::parse_x509_crl(der)
                .map_err(|_| "a revocation list is damaged, or is neither PEM nor DER")?;
            revoked.extend(
                list.iter_revoked_certificates()
                    .map(|it| it.serial().to_bytes_be()),
            );
            if rest.first() != Some(&SEQUENCE) {
                break;
            }
            der = rest;
        }
    }
    Ok(revoked)
}
