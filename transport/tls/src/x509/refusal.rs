//! Why a certificate is refused, in words.

use tokio_rustls::rustls::CertificateError;

/// A refused certificate. It may be one of an issuer.
#[derive(Clone, Debug, thiserror::Error)]
#[error("the certificate {subject:?} {cause}")]
pub(crate) struct Refusal {
    pub(crate) subject: String,
    pub(crate) cause: Cause,
}

/// What is wrong with a certificate. Each text continues "the certificate".
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Cause {
    #[error("is malformed: {0}")]
    Malformed(String),
    #[error("has expired on {0}")]
    Expired(String),
    #[error("is not valid before {0}")]
    NotValidYet(String),
    #[error("has the critical extension {0}, which is not supported")]
    CriticalExtension(String),
    #[error("has an RSA key of {0} bits; 2048 to 8192 bits are supported")]
    RsaKeySize(usize),
    #[error("has a key of an unsupported type; use RSA, Ed25519, P-256, P-384 or P-521")]
    KeyType,
    #[error("is signed with {0}, which is not supported")]
    SignatureAlgorithm(String),
    #[error("was not signed by the key of {0:?}; two certificate authorities may have this name")]
    Signature(String),
    // Programs search for both Go's words and rustls's name of this error.
    #[error("is signed by unknown authority {0:?} (UnknownIssuer)")]
    UnknownIssuer(String),
    #[error("must not issue certificates: its basic constraints lack CA:TRUE")]
    NotACa,
    #[error("must not issue certificates: its key usage lacks keyCertSign")]
    NoCertificateSigning,
    #[error("allows only {0} intermediate CAs below it (pathlen)")]
    PathLength(u32),
    #[error("has too many possible issuers")]
    TooManyIssuers,
    #[error("lacks {0} in its extended key usage")]
    Purpose(&'static str),
    #[error("has name constraints that do not permit {0:?}")]
    NameConstraint(String),
    #[error("has policy constraints or mappings, and its chain has no common unmapped policy")]
    Policy,
    #[error("is not valid for name {host:?}; {}", alternative_names(.names))]
    Host { host: String, names: Vec<String> },
    #[error("is revoked")]
    Revoked,
    #[error("has none of the allowed names")]
    NotAllowed,
    #[error("does not belong to the key that signed the handshake")]
    HandshakeSignature,
}

impl Cause {
    /// Returns the error from which rustls chooses the alert for the other side.
    pub(crate) fn for_alert(&self) -> CertificateError {
        match self {
            Self::Expired(_) | Self::NotValidYet(_) => CertificateError::Expired,
            Self::UnknownIssuer(_) | Self::Signature(_) => CertificateError::UnknownIssuer,
            Self::Purpose(_) => CertificateError::InvalidPurpose,
            Self::Revoked => CertificateError::Revoked,
            Self::NotAllowed => CertificateError::ApplicationVerificationFailure,
            Self::HandshakeSignature => CertificateError::BadSignature,
            _ => CertificateError::BadEncoding,
        }
    }
}

fn alternative_names(names: &[String]) -> String {
    match names {
        [] => "it has no alternative names, and the common name is ignored".to_owned(),
        _ => format!("its alternative names are {}", list(names)),
    }
}

/// Joins names for a message. The other side chooses them, so control characters are escaped.
pub(crate) fn list(names: &[String]) -> String {
    names.join(", ").escape_debug().to_string()
}

pub(super) fn malformed(what: impl Into<String>) -> Cause {
    Cause::Malformed(what.into())
}
