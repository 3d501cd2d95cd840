//! Decodes a certificate. What Go cannot decode is refused here, too.

use tokio_rustls::rustls::pki_types::{AlgorithmIdentifier, UnixTime};
use x509_parser::asn1_rs::{Any, Tag};
use x509_parser::oid_registry::{
    OID_X509_COMMON_NAME, OID_X509_DN_QUALIFIER, OID_X509_ORGANIZATIONAL_UNIT,
};
use x509_parser::prelude::{FromDer as _, Validity, X509Certificate, X509Name, X509Version};

use super::extensions::Extensions;
use super::key::{PublicKey, signature_algorithm};
use super::refusal::{Cause, Refusal, malformed};

/// How much of a name a message shows. The other side of a connection chooses the name.
const SHOWN_CHARS: usize = 100;

/// A decoded certificate.
#[derive(Debug)]
pub(crate) struct Certificate {
    pub(crate) subject: Name,
    pub(crate) issuer: Name,
    /// Big-endian, in as few bytes as possible.
    pub(crate) serial: Vec<u8>,
    pub(crate) key: PublicKey,
    /// None before version 3.
    pub(super) extensions: Option<Extensions>,
    pub(crate) validity: Validity,
    /// The part that the issuer has signed.
    pub(super) signed: Vec<u8>,
    pub(super) signature: Vec<u8>,
    signature_algorithm: Result<AlgorithmIdentifier, Cause>,
}

/// The name of a subject or an issuer.
#[derive(Debug)]
pub(crate) struct Name {
    pub(crate) der: Vec<u8>,
    /// Empty if there is none. As in Go, the last of several counts.
    pub(crate) common_name: String,
    /// The organizational unit, likewise.
    pub(crate) unit: String,
    /// The `dnQualifier`, likewise.
    pub(crate) qualifier: String,
    /// The name in messages.
    pub(crate) shown: String,
}

impl Certificate {
    pub(crate) fn parse(der: &[u8]) -> Result<Self, Refusal> {
        let (rest, parsed) = X509Certificate::from_der(der).map_err(|_| Refusal {
            subject: "?".to_owned(),
            cause: malformed("it is not in the format X.509"),
        })?;
        let certificate = match rest {
            [] => Self::of(&parsed),
            _ => Err(malformed("other data follows it")),
        };
        certificate.map_err(|cause| Refusal {
            subject: shown(parsed.subject()),
            cause,
        })
    }

    fn of(parsed: &X509Certificate<'_>) -> Result<Self, Cause> {
        if parsed.raw_serial().first().is_none_or(|byte| *byte >= 0x80) {
            return Err(malformed("its serial number is negative"));
        }
        if parsed.signature != parsed.signature_algorithm {
            return Err(malformed("it specifies two different signature algorithms"));
        }
        let extensions = match parsed.version() {
            X509Version::V1 | X509Version::V2 => None,
            X509Version::V3 => Some(Extensions::parse(parsed.tbs_certificate.as_ref())?),
            _ => return Err(malformed("its version is unknown")),
        };
        Ok(Self {
            subject: Name::parse(parsed.subject())?,
            issuer: Name::parse(parsed.issuer())?,
            serial: parsed.serial.to_bytes_be(),
            key: PublicKey::parse(parsed.public_key())?,
            extensions,
            validity: parsed.validity().clone(),
            signed: parsed.tbs_certificate.as_ref().to_vec(),
            signature: parsed.signature_value.data.to_vec(),
            signature_algorithm: signature_algorithm(&parsed.signature),
        })
    }

    pub(crate) fn refusal(&self, cause: Cause) -> Refusal {
        let subject = self.subject.shown.clone();
        Refusal { subject, cause }
    }

    /// Returns the extensions, which are empty before version 3.
    pub(super) fn extensions(&self) -> &Extensions {
        self.extensions
            .as_ref()
            .unwrap_or(const { &Extensions::NONE })
    }

    /// Checks that the key is of a supported type and size.
    pub(crate) fn check_key(&self) -> Result<(), Refusal> {
        let algorithm = self.key.algorithm.clone();
        algorithm.map(drop).map_err(|cause| self.refusal(cause))
    }

    /// Checks what must hold for every certificate of a chain.
    pub(super) fn check(&self, now: UnixTime) -> Result<(), Refusal> {
        let Validity {
            not_before,
            not_after,
        } = &self.validity;
        let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        let cause = if let Some(oid) = &self.extensions().unsupported_critical {
            Cause::CriticalExtension(oid.clone())
        } else if now < not_before.timestamp() {
            Cause::NotValidYet(not_before.to_string())
        } else if now >= not_after.timestamp() {
            Cause::Expired(not_after.to_string())
        } else {
            return self.check_key();
        };
        Err(self.refusal(cause))
    }

    /// Checks that the key of `issuer` has signed this certificate.
    pub(crate) fn check_signature(&self, issuer: &Self) -> Result<(), Refusal> {
        issuer.check_key()?;
        let algorithm = self.signature_algorithm.clone();
        let algorithm = algorithm.map_err(|cause| self.refusal(cause))?;
        match issuer
            .key
            .has_signed(algorithm, &self.signed, &self.signature)
        {
            true => Ok(()),
            false => Err(self.refusal(Cause::Signature(issuer.subject.shown.clone()))),
        }
    }
}

impl Name {
    fn parse(name: &X509Name<'_>) -> Result<Self, Cause> {
        let [mut common_name, mut unit, mut qualifier] = [const { String::new() }; 3];
        for attribute in name.iter_attributes() {
            let value = text(attribute.attr_value())
                .ok_or_else(|| malformed("a name has an invalid or unsupported string"))?;
            if *attribute.attr_type() == OID_X509_COMMON_NAME {
                common_name = value;
            } else if *attribute.attr_type() == OID_X509_ORGANIZATIONAL_UNIT {
                unit = value;
            } else if *attribute.attr_type() == OID_X509_DN_QUALIFIER {
                qualifier = value;
            }
        }
        Ok(Self {
            der: name.as_raw().to_vec(),
            common_name,
            unit,
            qualifier,
            shown: shown(name),
        })
    }
}

fn shown(name: &X509Name<'_>) -> String {
    let common_name = name.iter_common_name().last();
    let common_name = common_name.and_then(|name| text(name.attr_value()));
    let whole = common_name.unwrap_or_else(|| name.to_string());
    whole.chars().take(SHOWN_CHARS).collect()
}

/// Decodes the string types that Go knows.
fn text(value: &Any<'_>) -> Option<String> {
    let bytes = value.data;
    let latin1_if = |is_valid: fn(&u8) -> bool| {
        let chars = bytes.iter().copied().map(char::from);
        bytes.iter().all(is_valid).then(|| chars.collect())
    };
    match value.tag() {
        Tag::Utf8String => String::from_utf8(bytes.to_vec()).ok(),
        Tag::T61String => latin1_if(|_| true),
        Tag::Ia5String => latin1_if(u8::is_ascii),
        Tag::NumericString => latin1_if(|byte| matches!(byte, b'0'..=b'9' | b' ')),
        Tag::PrintableString => {
            latin1_if(|byte| byte.is_ascii_alphanumeric() || b" '()+,-./:=?*&".contains(byte))
        }
        Tag::BmpString => {
            let units = bytes.strip_suffix(&[0, 0]).unwrap_or(bytes).chunks(2);
            let decode = |unit: &[u8]| match u16::from_be_bytes(unit.try_into().ok()?) {
                0xfdd0..=0xfdef | 0xfffe.. => None,
                unit => char::from_u32(unit.into()),
            };
            units.map(decode).collect()
        }
        _ => None,
    }
}
