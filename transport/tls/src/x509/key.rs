//! Public keys and signature algorithms. It lists what is supported: rustls knows algorithms that
//! Go refuses.

use std::sync::LazyLock;

use tokio_rustls::rustls::crypto::{WebPkiSupportedAlgorithms, aws_lc_rs};
use tokio_rustls::rustls::pki_types::{
    AlgorithmIdentifier, SignatureVerificationAlgorithm, alg_id,
};
use x509_parser::asn1_rs::Tag;
use x509_parser::num_bigint::BigUint;
use x509_parser::oid_registry::OID_PKCS1_RSASSAPSS;
use x509_parser::public_key::PublicKey as Parsed;
use x509_parser::signature_algorithm::RsaSsaPssParams;
use x509_parser::x509::{self, SubjectPublicKeyInfo};

use super::refusal::{Cause, malformed};

static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> =
    LazyLock::new(|| aws_lc_rs::default_provider().signature_verification_algorithms);

/// The public key of a certificate.
#[derive(Debug)]
pub(crate) struct PublicKey {
    /// The key with its algorithm, as SubjectPublicKeyInfo.
    pub(crate) der: Vec<u8>,
    /// An unsupported key is an error only when it is used: it may be one of many in a file.
    pub(super) algorithm: Result<AlgorithmIdentifier, Cause>,
    bits: Vec<u8>,
}

impl PublicKey {
    pub(super) fn parse(info: &SubjectPublicKeyInfo<'_>) -> Result<Self, Cause> {
        let bits = info.subject_public_key.data.to_vec();
        let parameters = info.algorithm.parameters.as_ref();
        let algorithm = match info.algorithm.algorithm.to_id_string().as_str() {
            "1.2.840.113549.1.1.1" => match (parameters.map(|it| it.tag()), info.parsed()) {
                (Some(Tag::Null), Ok(Parsed::RSA(key))) => {
                    let size = BigUint::from_bytes_be(key.modulus).bits() as usize;
                    match (size, BigUint::from_bytes_be(key.exponent).bits()) {
                        (_, 32..) => Err(Cause::KeyType),
                        (2048..=8192, _) => Ok(alg_id::RSA_ENCRYPTION),
                        _ => Err(Cause::RsaKeySize(size)),
                    }
                }
                _ => return Err(malformed("its RSA key is invalid")),
            },
            "1.2.840.10045.2.1" => {
                let curve = parameters.filter(|it| it.tag() == Tag::Oid);
                let curve = curve.and_then(|it| Some(it.as_oid().ok()?.to_id_string()));
                if bits.first() != Some(&4) {
                    return Err(malformed("its elliptic curve point is compressed"));
                }
                match curve.as_deref() {
                    Some("1.2.840.10045.3.1.7") => Ok(alg_id::ECDSA_P256),
                    Some("1.3.132.0.34") => Ok(alg_id::ECDSA_P384),
                    Some("1.3.132.0.35") => Ok(alg_id::ECDSA_P521),
                    // P-224. Go cannot decode a certificate with any other curve.
                    Some("1.3.132.0.33") => Err(Cause::KeyType),
                    Some(_) => return Err(Cause::KeyType),
                    None => return Err(malformed("its elliptic curve has no name")),
                }
            }
            "1.3.101.112" if parameters.is_none() && bits.len() == 32 => Ok(alg_id::ED25519),
            "1.3.101.112" => return Err(malformed("its Ed25519 key is invalid")),
            _ => Err(Cause::KeyType),
        };
        let der = info.raw.to_vec();
        Ok(Self {
            der,
            algorithm,
            bits,
        })
    }

    /// Whether this key made `signature` with `algorithm`.
    pub(super) fn has_signed(
        &self,
        algorithm: AlgorithmIdentifier,
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        let mut all = ALGORITHMS.all.iter();
        all.any(|it| it.signature_alg_id() == algorithm && self.verifies(*it, message, signature))
    }

    /// Whether `algorithm` is for keys like this one, and accepts the signature.
    pub(crate) fn verifies(
        &self,
        algorithm: &dyn SignatureVerificationAlgorithm,
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        self.algorithm.as_ref().ok() == Some(&algorithm.public_key_alg_id())
            && algorithm
                .verify_signature(&self.bits, message, signature)
                .is_ok()
    }
}

/// Returns rustls's identifier of an algorithm. Tools encode the parameters of one algorithm in
/// several ways.
pub(super) fn signature_algorithm(
    given: &x509::AlgorithmIdentifier<'_>,
) -> Result<AlgorithmIdentifier, Cause> {
    let unsupported = |name: &str| Cause::SignatureAlgorithm(name.to_owned());
    if given.algorithm == OID_PKCS1_RSASSAPSS {
        return pss(given)
            .ok_or_else(|| unsupported("RSA-PSS without SHA-2 and a salt as long as the hash"));
    }
    match given.algorithm.to_id_string().as_str() {
        "1.2.840.113549.1.1.11" => Ok(alg_id::RSA_PKCS1_SHA256),
        "1.2.840.113549.1.1.12" => Ok(alg_id::RSA_PKCS1_SHA384),
        "1.2.840.113549.1.1.13" => Ok(alg_id::RSA_PKCS1_SHA512),
        "1.2.840.10045.4.3.2" => Ok(alg_id::ECDSA_SHA256),
        "1.2.840.10045.4.3.3" => Ok(alg_id::ECDSA_SHA384),
        "1.2.840.10045.4.3.4" => Ok(alg_id::ECDSA_SHA512),
        "1.3.101.112" if given.parameters.is_none() => Ok(alg_id::ED25519),
        "1.2.840.113549.1.1.4" => Err(unsupported("MD5")),
        "1.2.840.113549.1.1.5" | "1.3.14.3.2.29" | "1.2.840.10045.4.1" => Err(unsupported("SHA-1")),
        "1.2.840.113549.1.1.14" | "1.2.840.10045.4.3.1" => Err(unsupported("SHA-224")),
        other => Err(unsupported(&format!("the algorithm {other}"))),
    }
}

fn pss(given: &x509::AlgorithmIdentifier<'_>) -> Option<AlgorithmIdentifier> {
    let parameters = RsaSsaPssParams::try_from(given.parameters.as_ref()?).ok()?;
    let (hash, mask) = (
        parameters.hash_algorithm_oid(),
        parameters.mask_gen_algorithm().ok()?,
    );
    let is_mgf1 = mask.mgf.to_id_string() == "1.2.840.113549.1.1.8";
    if !is_mgf1 || mask.hash != *hash || parameters.trailer_field() != 1 {
        return None;
    }
    match (hash.to_id_string().as_str(), parameters.salt_length()) {
        ("2.16.840.1.101.3.4.2.1", 32) => Some(alg_id::RSA_PSS_SHA256),
        ("2.16.840.1.101.3.4.2.2", 48) => Some(alg_id::RSA_PSS_SHA384),
        ("2.16.840.1.101.3.4.2.3", 64) => Some(alg_id::RSA_PSS_SHA512),
        _ => None,
    }
}
