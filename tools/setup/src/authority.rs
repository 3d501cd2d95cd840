//! A certificate authority: issues certificates, and signs them again with new dates.

use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, SubjectPublicKeyInfo,
};
use x509_parser::pem::Pem;
use x509_parser::prelude::{GeneralName, X509Certificate};

use crate::error::{Error, Result};
use crate::files;

const DAY_SECS: u64 = 24 * 60 * 60;
/// How long a new certificate is valid unless the administrator says otherwise.
pub const DEFAULT_VALIDITY: Duration = Duration::from_secs(365 * DAY_SECS);
const MIN_VALIDITY: Duration = Duration::from_secs(60);
/// How long an authority is valid, and so the longest validity of a certificate.
const AUTHORITY_VALIDITY: Duration = Duration::from_secs(3650 * DAY_SECS);
/// A certificate begins this long before it is made, so that a host whose clock is behind accepts it.
const CLOCK_SKEW: Duration = Duration::from_secs(5 * 60);

/// An authority with its private key.
pub(crate) struct Authority {
    name: String,
    key: KeyPair,
    /// Its own certificate, in PEM.
    pub(crate) certificate: String,
}

/// What a certificate may be used for.
#[derive(Clone, Copy)]
pub(crate) enum Usage {
    /// A member's client port. It cannot act as a user.
    Server,
    /// A member's peer port, and its connections to those of the others.
    Peer,
    User,
}

/// A certificate and its private key, in PEM.
pub(crate) struct Issued {
    pub(crate) certificate: String,
    pub(crate) key: String,
}

impl Authority {
    pub(crate) fn new(name: String) -> Result<Authority> {
        Authority::self_signed(name, KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?)
    }

    pub(crate) fn read(certificate_file: &Path, key_file: &Path) -> Result<Authority> {
        let key = KeyPair::from_pem(&files::read(key_file)?);
        let key = key.map_err(|error| Error::damaged(key_file, error))?;
        let certificate = files::read(certificate_file)?;
        let name = with_parsed(certificate_file, &certificate, |parsed| {
            match parsed.public_key().raw == key.subject_public_key_info() {
                true => Ok(common_name(parsed)),
                false => Err(Error::damaged(key_file, "it is another authority's key")),
            }
        })?;
        Ok(Authority {
            name,
            key,
            certificate,
        })
    }

    /// The same authority with new dates. Its name and key stay, so its old and new certificate accept the same others.
    pub(crate) fn renewed(self) -> Result<Authority> {
        Authority::self_signed(self.name, self.key)
    }

    pub(crate) fn key_pem(&self) -> String {
        self.key.serialize_pem()
    }

    pub(crate) fn issue(
        &self,
        name: &str,
        hosts: Vec<String>,
        usage: Usage,
        validity: Duration,
    ) -> Result<Issued> {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        Ok(Issued {
            certificate: self.sign(params(name, hosts, validity)?, usage, &key)?,
            key: key.serialize_pem(),
        })
    }

    /// Signs the certificate in `file` again, for the same name, hosts and key. Without `validity`, it keeps its own.
    pub(crate) fn reissue(
        &self,
        file: &Path,
        usage: Usage,
        validity: Option<Duration>,
    ) -> Result<String> {
        with_parsed(file, &files::read(file)?, |old| {
            let is_ours = with_parsed(file, &self.certificate, |own| {
                Ok(old.verify_signature(Some(own.public_key())).is_ok())
            });
            if !is_ours? {
                return Err(Error::Foreign(file.to_owned()));
            }
            let validity = validity.unwrap_or_else(|| validity_of(old));
            let key = SubjectPublicKeyInfo::from_der(old.public_key().raw)?;
            self.sign(
                params(&common_name(old), hosts(old), validity)?,
                usage,
                &key,
            )
        })
    }

    fn self_signed(name: String, key: KeyPair) -> Result<Authority> {
        let mut params = params(&name, Vec::new(), AUTHORITY_VALIDITY)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = params.self_signed(&key)?.pem();
        Ok(Authority {
            name,
            key,
            certificate,
        })
    }

    fn sign(
        &self,
        mut params: CertificateParams,
        usage: Usage,
        key: &impl PublicKeyData,
    ) -> Result<String> {
        use ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = match usage {
            Usage::Server => vec![ServerAuth],
            Usage::Peer => vec![ServerAuth, ClientAuth],
            Usage::User => vec![ClientAuth],
        };
        params.use_authority_key_identifier_extension = true;
        let issuer = Issuer::from_ca_cert_pem(&self.certificate, &self.key)?;
        Ok(params.signed_by(key, &issuer)?.pem())
    }
}

/// Checks that the requested validity of a certificate is within the allowed range.
///
/// # Errors
/// [`Error::Validity`].
pub fn check_validity(validity: Duration) -> Result<Duration> {
    match (MIN_VALIDITY..=AUTHORITY_VALIDITY).contains(&validity) {
        true => Ok(validity),
        false => Err(Error::Validity),
    }
}

/// Returns bytes from the system's source of randomness.
pub(crate) fn random<const N: usize>() -> Result<[u8; N]> {
    let mut bytes = [0; N];
    aws_lc_rs::rand::fill(&mut bytes).map_err(|_| rcgen::Error::RingUnspecified)?;
    Ok(bytes)
}

fn params(name: &str, hosts: Vec<String>, validity: Duration) -> Result<CertificateParams> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    // rcgen would derive it from the key, which a renewal keeps.
    params.serial_number = Some(random::<16>()?.to_vec().into());
    let now = SystemTime::now();
    params.not_before = (now - CLOCK_SKEW).into();
    params.not_after = (now + check_validity(validity)?).into();
    Ok(params)
}

fn with_parsed<T>(
    file: &Path,
    pem: &str,
    read: impl FnOnce(&X509Certificate<'_>) -> Result<T>,
) -> Result<T> {
    let damaged = || Error::damaged(file, "it is not a certificate in PEM");
    let block = Pem::iter_from_buffer(pem.as_bytes()).next();
    let block = block.and_then(Result::ok).ok_or_else(damaged)?;
    let parsed = block.parse_x509().map_err(|_| damaged())?;
    read(&parsed)
}

fn common_name(certificate: &X509Certificate<'_>) -> String {
    let name = certificate.subject().iter_common_name().last();
    let name = name.and_then(|name| name.as_str().ok());
    name.unwrap_or_default().to_owned()
}

fn hosts(certificate: &X509Certificate<'_>) -> Vec<String> {
    let Ok(Some(names)) = certificate.subject_alternative_name() else {
        return Vec::new();
    };
    let host = |name: &GeneralName<'_>| match *name {
        GeneralName::DNSName(name) => Some(name.to_owned()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            let ip = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
            ip.ok().map(|ip| ip.to_string())
        }
        _ => None,
    };
    names.value.general_names.iter().filter_map(host).collect()
}

fn validity_of(certificate: &X509Certificate<'_>) -> Duration {
    let times = certificate.validity();
    let life_secs = times
        .not_after
        .timestamp()
        .abs_diff(times.not_before.timestamp());
    let validity = Duration::from_secs(life_secs).saturating_sub(CLOCK_SKEW);
    validity.clamp(MIN_VALIDITY, AUTHORITY_VALIDITY)
}
