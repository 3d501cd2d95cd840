//! A certificate authority for tests. It writes its certificates, keys and revocation lists to
//! files.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName,
    DnType, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, RevokedCertParams, SerialNumber,
};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Issues certificates for 127.0.0.1 and localhost.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    directory: PathBuf,
    /// The file with the authority's certificate.
    pub ca: String,
}

/// The files of a certificate and its key.
#[derive(Clone, Debug)]
pub struct Issued {
    /// The certificate.
    pub certificate: String,
    /// The private key.
    pub key: String,
}

impl Authority {
    /// A new authority that writes its files into `directory`.
    pub fn new(directory: &Path, name: &str) -> Authority {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name = common_name(name);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate().expect("a key");
        let certificate = params.self_signed(&key).expect("a certificate");
        let mut authority = Authority {
            issuer: Issuer::new(params, key),
            directory: directory.to_owned(),
            ca: String::new(),
        };
        authority.ca = authority.write(name, "crt", certificate.pem().as_bytes());
        authority
    }

    /// Issues a certificate with a common name.
    pub fn issue(&self, name: &str) -> Issued {
        self.issue_with(name, |_| {})
    }

    /// Like [`Authority::issue`], but `change` may change the contents first.
    pub fn issue_with(&self, name: &str, change: impl FnOnce(&mut CertificateParams)) -> Issued {
        let hosts = vec!["127.0.0.1".to_owned(), "localhost".to_owned()];
        let mut params = CertificateParams::new(hosts).expect("names");
        params.distinguished_name = common_name(name);
        change(&mut params);
        let key = KeyPair::generate().expect("a key");
        let certificate = params.signed_by(&key, &self.issuer).expect("a certificate");
        Issued {
            certificate: self.write(name, "crt", certificate.pem().as_bytes()),
            key: self.write(name, "key", key.serialize_pem().as_bytes()),
        }
    }

    /// Writes a revocation list (DER) with this serial number and returns its file.
    pub fn revoke(&self, serial: u64) -> String {
        let now = SystemTime::now();
        let revoked = RevokedCertParams {
            serial_number: SerialNumber::from(serial),
            revocation_time: now.into(),
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: now.into(),
            next_update: (now + DAY).into(),
            crl_number: SerialNumber::from(1),
            issuing_distribution_point: None,
            revoked_certs: vec![revoked],
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let list = list.signed_by(&self.issuer).expect("a list");
        self.write("revoked", "crl", list.der())
    }

    fn write(&self, name: &str, ending: &str, contents: &[u8]) -> String {
        let path = self.directory.join(format!("{name}.{ending}"));
        // Replace the file atomically, so that no server reads a part of it.
        let new = path.with_extension("new");
        fs::write(&new, contents).expect("the directory is writable");
        fs::rename(&new, &path).expect("the directory is writable");
        path.display().to_string()
    }
}

/// A subject that only has a common name.
fn common_name(name: &str) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::CommonName, name);
    subject
}
