//! Reads the keys for tokens from the PEM files that OpenSSL and Go write: private keys in PKCS #1,
//! PKCS #8 and SEC 1, and public keys or certificates. `jwt.rs` uses it.

use aws_lc_rs::hmac;
use aws_lc_rs::signature::{
    self, EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair, KeyPair as _, RsaEncoding,
    RsaKeyPair, UnparsedPublicKey, VerificationAlgorithm,
};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, SubjectPublicKeyInfoDer};
use x509_parser::oid_registry::OID_KEY_TYPE_EC_PUBLIC_KEY;
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo, X509Certificate};

use super::algorithm::{self, Algorithm, Family};

/// Why the keys cannot be used. The texts are etcd's where it has one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// No key was given for this algorithm.
    #[error("auth: missing key data")]
    Missing,
    /// The public key does not belong to the private key.
    #[error("auth: public and private keys don't match")]
    Mismatch,
    /// A file contains no key.
    #[error("invalid key: Key must be a PEM encoded PKCS1 or PKCS8 key")]
    NoPem,
    /// A key does not fit the algorithm.
    #[error(
        "key is not a valid one for the sign-method; RSA keys have 2048 bits or more, EC keys are of the method's curve"
    )]
    Unfit,
}

/// The keys that verify tokens and may sign them.
pub(super) enum Keys {
    Shared(hmac::Key),
    Pair {
        /// None if only the public key was given.
        signer: Option<Signer>,
        public: UnparsedPublicKey<Vec<u8>>,
    },
}

pub(super) enum Signer {
    Rsa(Box<RsaKeyPair>, &'static dyn RsaEncoding),
    Ecdsa(EcdsaKeyPair),
    Ed25519(Ed25519KeyPair),
}

impl Keys {
    /// Reads the contents of the key files. If both keys are given, they must belong together. As
    /// in etcd, an empty file counts as missing: an empty secret would be known to everyone.
    pub(super) fn read(
        algorithm: Algorithm,
        private: Option<&[u8]>,
        public: Option<&[u8]>,
    ) -> Result<Self, KeyError> {
        let private = private.filter(|contents| !contents.is_empty());
        let public = public.filter(|contents| !contents.is_empty());
        match algorithm.family {
            Family::Hmac(hash) => {
                let secret = private.ok_or(KeyError::Missing)?;
                Ok(Self::Shared(hmac::Key::new(hash, secret)))
            }
            Family::Rsa { sign, verify } => {
                let signer = private.map(|pem| Ok(Signer::Rsa(Box::new(rsa(pem)?), sign)));
                Self::pair(signer, public, algorithm::RSA, verify)
            }
            Family::Ecdsa {
                sign,
                verify,
                curve,
            } => {
                let signer = private.map(|pem| ecdsa(pem, sign).map(Signer::Ecdsa));
                Self::pair(signer, public, curve, verify)
            }
            Family::Ed25519 => {
                let signer = private.map(|pem| ed25519(pem).map(Signer::Ed25519));
                Self::pair(signer, public, algorithm::ED25519, &signature::ED25519)
            }
        }
    }

    fn pair(
        signer: Option<Result<Signer, KeyError>>,
        public: Option<&[u8]>,
        key_type: &str,
        verify: &'static dyn VerificationAlgorithm,
    ) -> Result<Self, KeyError> {
        let signer = signer.transpose()?;
        let public = public.map(|pem| public_key(pem, key_type)).transpose()?;
        let public = match (signer.as_ref().map(Signer::public_key), public) {
            (None, None) => return Err(KeyError::Missing),
            (Some(derived), Some(given)) if derived != given => return Err(KeyError::Mismatch),
            (Some(key), _) | (None, Some(key)) => key,
        };
        let public = UnparsedPublicKey::new(verify, public);
        Ok(Self::Pair { signer, public })
    }
}

impl Signer {
    fn public_key(&self) -> Vec<u8> {
        match self {
            Self::Rsa(pair, _) => pair.public_key().as_ref().to_vec(),
            Self::Ecdsa(pair) => pair.public_key().as_ref().to_vec(),
            Self::Ed25519(pair) => pair.public_key().as_ref().to_vec(),
        }
    }
}

fn private_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, KeyError> {
    PrivateKeyDer::from_pem_slice(pem).map_err(|_| KeyError::NoPem)
}

fn rsa(pem: &[u8]) -> Result<RsaKeyPair, KeyError> {
    match private_key(pem)? {
        PrivateKeyDer::Pkcs1(der) => RsaKeyPair::from_der(der.secret_pkcs1_der()),
        PrivateKeyDer::Pkcs8(der) => RsaKeyPair::from_pkcs8(der.secret_pkcs8_der()),
        _ => return Err(KeyError::Unfit),
    }
    .map_err(|_| KeyError::Unfit)
}

fn ecdsa(pem: &[u8], method: &'static EcdsaSigningAlgorithm) -> Result<EcdsaKeyPair, KeyError> {
    let key = private_key(pem)?;
    EcdsaKeyPair::from_private_key_der(method, key.secret_der()).map_err(|_| KeyError::Unfit)
}

fn ed25519(pem: &[u8]) -> Result<Ed25519KeyPair, KeyError> {
    match private_key(pem)? {
        PrivateKeyDer::Pkcs8(der) => {
            Ed25519KeyPair::from_pkcs8_maybe_unchecked(der.secret_pkcs8_der())
        }
        _ => return Err(KeyError::Unfit),
    }
    .map_err(|_| KeyError::Unfit)
}

/// Returns the bits of a public key from a PEM file with the key or its certificate.
fn public_key(pem: &[u8], key_type: &str) -> Result<Vec<u8>, KeyError> {
    if let Ok(der) = SubjectPublicKeyInfoDer::from_pem_slice(pem) {
        let (_, info) = SubjectPublicKeyInfo::from_der(&der).map_err(|_| KeyError::Unfit)?;
        return key_bits(&info, key_type);
    }
    let der = CertificateDer::from_pem_slice(pem).map_err(|_| KeyError::NoPem)?;
    let (_, certificate) = X509Certificate::from_der(&der).map_err(|_| KeyError::Unfit)?;
    key_bits(certificate.public_key(), key_type)
}

/// `key_type` is the OID of the curve for an EC key, and of the algorithm for other keys.
fn key_bits(info: &SubjectPublicKeyInfo<'_>, key_type: &str) -> Result<Vec<u8>, KeyError> {
    let parameters = info.algorithm.parameters.as_ref();
    let found = if info.algorithm.algorithm == OID_KEY_TYPE_EC_PUBLIC_KEY {
        parameters.and_then(|curve| Some(curve.as_oid().ok()?.to_id_string()))
    } else {
        Some(info.algorithm.algorithm.to_id_string())
    };
    if found.as_deref() != Some(key_type) {
        return Err(KeyError::Unfit);
    }
    Ok(info.subject_public_key.data.to_vec())
}
