//! The signature algorithms of tokens: their names in RFC 7518 and their implementation in
//! aws-lc-rs. `keys.rs` and `jwt.rs` use them.

use std::fmt;

use aws_lc_rs::hmac;
use aws_lc_rs::signature::{self, EcdsaSigningAlgorithm, RsaEncoding, VerificationAlgorithm};

/// A signature algorithm, as `sign-method` in `--auth-token` names it.
#[derive(Clone, Copy)]
pub struct Algorithm {
    name: &'static str,
    pub(super) family: Family,
}

/// The kind of key, with the functions that sign and verify.
#[derive(Clone, Copy)]
pub(super) enum Family {
    /// One secret signs and verifies.
    Hmac(hmac::Algorithm),
    /// RSA with one of two paddings.
    Rsa {
        sign: &'static dyn RsaEncoding,
        verify: &'static dyn VerificationAlgorithm,
    },
    /// ECDSA on one curve. `curve` is its OID.
    Ecdsa {
        sign: &'static EcdsaSigningAlgorithm,
        verify: &'static dyn VerificationAlgorithm,
        curve: &'static str,
    },
    /// Ed25519.
    Ed25519,
}

/// The OIDs of key algorithms and curves.
pub(super) const RSA: &str = "1.2.840.113549.1.1.1";
pub(super) const ED25519: &str = "1.3.101.112";
const P256: &str = "1.2.840.10045.3.1.7";
const P384: &str = "1.3.132.0.34";
const P521: &str = "1.3.132.0.35";

impl Algorithm {
    /// Returns the algorithm with a name such as `RS256`, or None if it is not known.
    pub fn named(name: &str) -> Option<Self> {
        let (name, family) = match name {
            "HS256" => ("HS256", Family::Hmac(hmac::HMAC_SHA256)),
            "HS384" => ("HS384", Family::Hmac(hmac::HMAC_SHA384)),
            "HS512" => ("HS512", Family::Hmac(hmac::HMAC_SHA512)),
            "RS256" => (
                "RS256",
                Family::Rsa {
                    sign: &signature::RSA_PKCS1_SHA256,
                    verify: &signature::RSA_PKCS1_2048_8192_SHA256,
                },
            ),
            "RS384" => (
                "RS384",
                Family::Rsa {
                    sign: &signature::RSA_PKCS1_SHA384,
                    verify: &signature::RSA_PKCS1_2048_8192_SHA384,
                },
            ),
            "RS512" => (
                "RS512",
                Family::Rsa {
                    sign: &signature::RSA_PKCS1_SHA512,
                    verify: &signature::RSA_PKCS1_2048_8192_SHA512,
                },
            ),
            "PS256" => (
                "PS256",
                Family::Rsa {
                    sign: &signature::RSA_PSS_SHA256,
                    verify: &signature::RSA_PSS_2048_8192_SHA256,
                },
            ),
            "PS384" => (
                "PS384",
                Family::Rsa {
                    sign: &signature::RSA_PSS_SHA384,
                    verify: &signature::RSA_PSS_2048_8192_SHA384,
                },
            ),
            "PS512" => (
                "PS512",
                Family::Rsa {
                    sign: &signature::RSA_PSS_SHA512,
                    verify: &signature::RSA_PSS_2048_8192_SHA512,
                },
            ),
            "ES256" => (
                "ES256",
                Family::Ecdsa {
                    sign: &signature::ECDSA_P256_SHA256_FIXED_SIGNING,
                    verify: &signature::ECDSA_P256_SHA256_FIXED,
                    curve: P256,
                },
            ),
            "ES384" => (
                "ES384",
                Family::Ecdsa {
                    sign: &signature::ECDSA_P384_SHA384_FIXED_SIGNING,
                    verify: &signature::ECDSA_P384_SHA384_FIXED,
                    curve: P384,
                },
            ),
            "ES512" => (
                "ES512",
                Family::Ecdsa {
                    sign: &signature::ECDSA_P521_SHA512_FIXED_SIGNING,
                    verify: &signature::ECDSA_P521_SHA512_FIXED,
                    curve: P521,
                },
            ),
            "EdDSA" => ("EdDSA", Family::Ed25519),
            _ => return None,
        };
        Some(Self { name, family })
    }

    /// The name in RFC 7518.
    pub fn name(self) -> &'static str {
        self.name
    }
}

impl fmt::Debug for Algorithm {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.name)
    }
}
