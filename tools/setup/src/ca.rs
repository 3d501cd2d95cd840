//! A certificate authority: issues certificates, and signs them again with new dates.

use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, SystemTime};

use keystead_tls::{CaName, Holder};
use rcgen::string::PrintableString;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, DnValue,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
    PublicKeyData, SubjectPublicKeyInfo,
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
const CA_VALIDITY: Duration = Duration::from_secs(3650 * DAY_SECS);
/// A certificate begins this long before it is made, so that a host whose clock is behind accepts
/// it.
const CLOCK_SKEW: Duration = Duration::from_secs(5 * 60);
/// The OID of `dnQualifier`, which holds the generation.
const DN_QUALIFIER: [u64; 4] = [2, 5, 4, 46];
const END_OF_CERTIFICATE: &str = "-----END CERTIFICATE-----";

/// An authority with its private key.
pub(crate) struct CertificateAuthority {
    name: String,
    key: KeyPair,
    /// Its own certificate, in PEM.
    certificate: String,
    /// During a rotation, the certificate of its successor or predecessor, in PEM.
    pub(crate) others: Vec<String>,
    /// The certificates of unrelated CAs that the administrator has added to its file, in PEM.
    foreign: Vec<String>,
}

/// To whom a certificate is issued. `keystead_tls::Holder` reads it back.
#[derive(Clone, Copy)]
pub(crate) struct Subject<'a> {
    pub(crate) name: &'a str,
    /// The JSON gateway refuses certificates with a common name. Without one, the name is the
    /// organizational unit.
    pub(crate) has_common_name: bool,
    pub(crate) generation: u64,
}

impl<'a> Subject<'a> {
    pub(crate) fn new(name: &'a str, generation: u64) -> Self {
        Subject {
            name,
            has_common_name: true,
            generation,
        }
    }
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

impl CertificateAuthority {
    pub(crate) fn new(name: String) -> Result<CertificateAuthority> {
        CertificateAuthority::self_signed(name, new_key()?)
    }

    /// Reads the authority that has this key. The file may hold further certificates.
    pub(crate) fn read(certificate_file: &Path, key_file: &Path) -> Result<CertificateAuthority> {
        let key = KeyPair::from_pem(&files::read(key_file)?);
        // The parser's error quotes the file.
        let key = key.map_err(|_| Error::damaged(key_file, "it is not a private key in PEM"))?;
        let (mut own, mut others) = (None, Vec::new());
        for certificate in blocks(&files::read(certificate_file)?) {
            let name = with_parsed(certificate_file, &certificate, |parsed| {
                let is_own = parsed.public_key().raw == key.subject_public_key_info();
                Ok(is_own.then(|| common_name(parsed)))
            })?;
            match name {
                Some(name) => own = Some((name, certificate)),
                None => others.push(certificate),
            }
        }
        let foreign = || Error::damaged(key_file, "the key belongs to a different CA");
        let (name, certificate) = own.ok_or_else(foreign)?;
        let mut authority = CertificateAuthority {
            name,
            key,
            certificate,
            others: Vec::new(),
            foreign: Vec::new(),
        };
        let (foreign, others): (Vec<_>, Vec<_>) =
            others.into_iter().partition(|it| authority.is_foreign(it));
        (authority.foreign, authority.others) = (foreign, others);
        Ok(authority)
    }

    /// The same authority with new dates. Its name and key stay, so its old and new certificate
    /// accept the same others.
    pub(crate) fn renewed(self) -> Result<CertificateAuthority> {
        Ok(CertificateAuthority {
            others: self.others,
            foreign: self.foreign,
            ..CertificateAuthority::self_signed(self.name, self.key)?
        })
    }

    /// The certificates that members and clients must trust, in PEM.
    pub(crate) fn bundle(&self) -> String {
        self.certificate.clone() + &self.others.concat() + &self.foreign.concat()
    }

    /// The bundle, followed by the unrelated CAs in `file`, such as that of another cluster or of
    /// etcd.
    pub(crate) fn bundle_keeping(&self, file: &Path) -> Result<String> {
        let mut bundle = self.bundle();
        if file.try_exists().map_err(Error::at(file))? {
            for certificate in blocks(&files::read(file)?) {
                if self.is_foreign(&certificate) && !bundle.contains(&certificate) {
                    bundle += &certificate;
                }
            }
        }
        Ok(bundle)
    }

    /// Whether `pem` is a certificate, and neither this authority's nor that of its predecessor or
    /// successor.
    fn is_foreign(&self, pem: &str) -> bool {
        let name = with_parsed(Path::new(""), pem, |it| Ok(common_name(it)));
        name.is_ok_and(|name| {
            let is_kin = CaName::parse(&name).is_some_and(|it| Some(it) == self.ca_name());
            name != self.name && !is_kin
        })
    }

    /// None if `keystead init` has not named this authority.
    pub(crate) fn ca_name(&self) -> Option<CaName> {
        CaName::parse(&self.name)
    }

    /// Whether this authority, and not its predecessor, has signed the certificate in `file`.
    pub(crate) fn has_signed(&self, file: &Path) -> Result<bool> {
        with_parsed(file, &files::read(file)?, |it| {
            Ok(is_signed_by(it, &self.certificate))
        })
    }

    pub(crate) fn key_pem(&self) -> String {
        self.key.serialize_pem()
    }

    pub(crate) fn issue(
        &self,
        subject: Subject<'_>,
        hosts: Vec<String>,
        usage: Usage,
        validity: Duration,
    ) -> Result<Issued> {
        let key = new_key()?;
        Ok(Issued {
            certificate: self.sign(params(subject, hosts, validity)?, usage, &key)?,
            key: key.serialize_pem(),
        })
    }

    /// Signs the certificate in `file` again, for the same name, and for its hosts and
    /// `more_hosts`. Without `validity`, it keeps its own. With `new_generation` it gets a new key,
    /// which is returned with it. Otherwise it keeps its key and its generation, so a revoked
    /// certificate stays revoked.
    pub(crate) fn reissue(
        &self,
        file: &Path,
        usage: Usage,
        more_hosts: Vec<String>,
        validity: Option<Duration>,
        new_generation: Option<u64>,
    ) -> Result<(String, Option<String>)> {
        with_parsed(file, &files::read(file)?, |old| {
            let mut trusted = self.others.iter().chain([&self.certificate]);
            if !trusted.any(|issuer| is_signed_by(old, issuer)) {
                return Err(Error::Foreign(file.to_owned()));
            }
            let holder = holder(file)?;
            let subject = Subject {
                name: &holder.name,
                has_common_name: !common_name(old).is_empty(),
                generation: new_generation.unwrap_or(holder.generation),
            };
            let validity = validity.unwrap_or_else(|| validity_of(old));
            let mut hosts = hosts(old);
            for host in more_hosts {
                if !hosts.contains(&host) {
                    hosts.push(host);
                }
            }
            if new_generation.is_some() {
                let issued = self.issue(subject, hosts, usage, validity)?;
                return Ok((issued.certificate, Some(issued.key)));
            }
            let key = SubjectPublicKeyInfo::from_der(old.public_key().raw)?;
            let params = params(subject, hosts, validity)?;
            Ok((self.sign(params, usage, &key)?, None))
        })
    }

    fn self_signed(name: String, key: KeyPair) -> Result<CertificateAuthority> {
        let mut params = params(Subject::new(&name, 0), Vec::new(), CA_VALIDITY)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = params.self_signed(&key)?.pem();
        Ok(CertificateAuthority {
            name,
            key,
            certificate,
            others: Vec::new(),
            foreign: Vec::new(),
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
    match (MIN_VALIDITY..=CA_VALIDITY).contains(&validity) {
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

/// Reads the holder of the certificate in `file`.
pub(crate) fn holder(file: &Path) -> Result<Holder> {
    let block = first_block(file, &files::read(file)?)?;
    Holder::of_der(&block.contents).ok_or_else(|| Error::Foreign(file.to_owned()))
}

/// Returns eight random hexadecimal digits.
pub(crate) fn random_id() -> Result<String> {
    Ok(format!("{:08x}", u32::from_le_bytes(random()?)))
}

fn new_key() -> Result<KeyPair> {
    Ok(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?)
}

fn params(
    subject: Subject<'_>,
    hosts: Vec<String>,
    validity: Duration,
) -> Result<CertificateParams> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    let attribute = match subject.has_common_name {
        true => DnType::CommonName,
        false => DnType::OrganizationalUnitName,
    };
    params.distinguished_name.push(attribute, subject.name);
    if subject.generation > 0 {
        let digits = PrintableString::try_from(subject.generation.to_string())?;
        let qualifier = DnType::from_oid(&DN_QUALIFIER);
        params
            .distinguished_name
            .push(qualifier, DnValue::PrintableString(digits));
    }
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
    let block = first_block(file, pem)?;
    read(&block.parse_x509().map_err(|_| no_certificate(file))?)
}

/// The certificates of a bundle, each with the text before it.
fn blocks(bundle: &str) -> Vec<String> {
    let blocks = bundle.trim().split_inclusive(END_OF_CERTIFICATE);
    blocks.map(|block| format!("{}\n", block.trim())).collect()
}

fn first_block(file: &Path, pem: &str) -> Result<Pem> {
    let block = Pem::iter_from_buffer(pem.as_bytes()).next();
    block
        .and_then(Result::ok)
        .ok_or_else(|| no_certificate(file))
}

fn no_certificate(file: &Path) -> Error {
    Error::damaged(file, "it is not a certificate in PEM")
}

fn is_signed_by(certificate: &X509Certificate<'_>, issuer_pem: &str) -> bool {
    let mut blocks = Pem::iter_from_buffer(issuer_pem.as_bytes()).flatten();
    blocks.any(|block| {
        let issuer = block.parse_x509();
        issuer.is_ok_and(|it| certificate.verify_signature(Some(it.public_key())).is_ok())
    })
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
    validity.clamp(MIN_VALIDITY, CA_VALIDITY)
}
