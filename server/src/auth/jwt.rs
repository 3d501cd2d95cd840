//! JSON Web Tokens (RFC 7519) in compact form, with etcd's claims: the user, the expiry time and
//! the revision of users and roles. Any member with the key can verify them. A token is valid
//! for keys until it expires or until users and roles change. A claim of our own, which etcd
//! ignores, ends it for all other calls too when its user's password changes.
//!
//! No JWT crate supports all of etcd's sign methods on aws-lc-rs, which TLS already uses:
//!
//! - jsonwebtoken 12 has no ES512, and rejects the `EC PRIVATE KEY` files that etcd accepts.
//! - jwt-simple 0.15 and jwt-compact 0.9 have no ES512; biscuit 0.8 and jwt 0.16 have no EdDSA.
//! - josekit 0.10 has both, but requires OpenSSL.
//!
//! This file therefore encodes the token itself. aws-lc-rs computes and verifies all signatures.

use std::fmt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_lc_rs::hmac;
use aws_lc_rs::rand::SystemRandom;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Map, Value, json};

use super::algorithm::Algorithm;
use super::keys::{KeyError, Keys, Signer};

const PASSWORD_ID: &str = "keystead_password_id";

/// Signs and verifies tokens.
pub struct Jwt {
    algorithm: Algorithm,
    keys: Keys,
    ttl: Duration,
}

/// The claims of a valid token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Claims {
    pub(crate) user: String,
    /// The revision of users and roles when the token was signed.
    pub(crate) revision: u64,
    /// Identifies the password of the login. None in the tokens of other signers.
    pub(crate) password_id: Option<String>,
}

/// This member has only the public key, so it cannot sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct VerifyOnly;

impl Jwt {
    /// Reads the contents of the key files: PEM, or the plain secret for HS256, HS384 and HS512.
    /// Without a private key it can only verify tokens. Signed tokens are valid for `ttl`.
    ///
    /// # Errors
    /// [`KeyError`].
    pub fn new(
        algorithm: Algorithm,
        private_key: Option<&[u8]>,
        public_key: Option<&[u8]>,
        ttl: Duration,
    ) -> Result<Self, KeyError> {
        Ok(Self {
            keys: Keys::read(algorithm, private_key, public_key)?,
            algorithm,
            ttl,
        })
    }

    /// Signs a token for a user.
    pub(crate) fn sign(&self, claims: &Claims) -> Result<String, VerifyOnly> {
        self.sign_at(now_secs(), claims)
    }

    /// Returns the claims of a token if its signature is right and it is valid now.
    pub(crate) fn read(&self, token: &str) -> Option<Claims> {
        self.read_at(now_secs(), token)
    }

    fn sign_at(&self, now_secs: f64, claims: &Claims) -> Result<String, VerifyOnly> {
        let header = json!({"alg": self.algorithm.name(), "typ": "JWT"});
        let end = (now_secs + self.ttl.as_secs_f64()) as u64;
        let claims = json!({
            "exp": end,
            "revision": claims.revision,
            "username": claims.user,
            PASSWORD_ID: claims.password_id,
        });
        let signed = format!(
            "{}.{}",
            encode(header.to_string()),
            encode(claims.to_string())
        );
        let signature = self.signature(signed.as_bytes())?;
        Ok(format!("{signed}.{}", encode(signature)))
    }

    fn signature(&self, message: &[u8]) -> Result<Vec<u8>, VerifyOnly> {
        let signer = match &self.keys {
            Keys::Shared(key) => return Ok(hmac::sign(key, message).as_ref().to_vec()),
            Keys::Pair { signer, .. } => signer.as_ref().ok_or(VerifyOnly)?,
        };
        let random = SystemRandom::new();
        Ok(match signer {
            Signer::Rsa(pair, encoding) => {
                let mut signature = vec![0; pair.public_modulus_len()];
                pair.sign(*encoding, &random, message, &mut signature)
                    .expect(
                        "the buffer is as long as the modulus, and the system has random numbers",
                    );
                signature
            }
            Signer::Ecdsa(pair) => pair
                .sign(&random, message)
                .expect("the system has random numbers")
                .as_ref()
                .to_vec(),
            Signer::Ed25519(pair) => pair.sign(message).as_ref().to_vec(),
        })
    }

    fn read_at(&self, now_secs: f64, token: &str) -> Option<Claims> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        // Accept only the configured algorithm. Otherwise an attacker could sign with the public
        // key as an HMAC secret.
        if object(header)?.get("alg")?.as_str()? != self.algorithm.name()
            || !self.is_genuine(signed.as_bytes(), &decode(signature)?)
        {
            return None;
        }
        let claims = object(claims)?;
        let ended = |end: f64| now_secs >= end;
        let begun = |begin: f64| now_secs >= begin;
        if time(&claims, "exp")?.is_some_and(ended) || !time(&claims, "nbf")?.is_none_or(begun) {
            return None;
        }
        Some(Claims {
            user: claims.get("username")?.as_str()?.to_owned(),
            revision: claims.get("revision")?.as_f64()? as u64,
            password_id: claims
                .get(PASSWORD_ID)
                .and_then(Value::as_str)
                .map(str::to_owned),
        })
    }

    fn is_genuine(&self, message: &[u8], signature: &[u8]) -> bool {
        match &self.keys {
            Keys::Shared(key) => hmac::verify(key, message, signature).is_ok(),
            Keys::Pair { public, .. } => public.verify(message, signature).is_ok(),
        }
    }
}

impl fmt::Debug for Jwt {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Jwt")
            .field("algorithm", &self.algorithm)
            .field("ttl", &self.ttl)
            .finish_non_exhaustive()
    }
}

/// Reads a claim that is a time in seconds. Returns Some(None) if it is absent, and None if it is
/// not a number.
fn time(claims: &Map<String, Value>, name: &str) -> Option<Option<f64>> {
    claims
        .get(name)
        .map(Value::as_f64)
        .map_or(Some(None), |time| time.map(Some))
}

fn object(part: &str) -> Option<Map<String, Value>> {
    serde_json::from_slice(&decode(part)?).ok()
}

fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

fn decode(part: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(part).ok()
}

fn now_secs() -> f64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0.0, |since| since.as_secs_f64())
}

#[cfg(test)]
mod tests;
