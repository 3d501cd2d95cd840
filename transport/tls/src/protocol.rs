//! TLS versions and cipher suites, with the names that they have in Go and etcd.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use tokio_rustls::rustls::crypto::{CryptoProvider, aws_lc_rs};
use tokio_rustls::rustls::version::{TLS12, TLS13};
use tokio_rustls::rustls::{NamedGroup, SupportedProtocolVersion};

/// A version of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    /// TLS 1.2.
    Tls12,
    /// TLS 1.3.
    Tls13,
}

/// The versions and cipher suites that a connection may use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Protocols {
    /// The oldest version.
    pub min: Version,
    /// The newest version.
    pub max: Version,
    /// The cipher suites for TLS 1.2. Empty means all. As in Go, those of TLS 1.3 cannot be
    /// restricted.
    pub cipher_suites: Vec<CipherSuite>,
}

impl Default for Protocols {
    fn default() -> Self {
        Self {
            min: Version::Tls12,
            max: Version::Tls13,
            cipher_suites: Vec::new(),
        }
    }
}

/// A cipher suite, by its name in Go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CipherSuite(&'static str);

/// All names that [`CipherSuite`] accepts. The first nine are supported. The others have no forward
/// secrecy or use broken ciphers, so current TLS libraries do not offer them.
const NAMES: [&str; 25] = [
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_AES_128_GCM_SHA256",
    "TLS_AES_256_GCM_SHA384",
    "TLS_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_RSA_WITH_RC4_128_SHA",
];

impl CipherSuite {
    /// Returns the name.
    pub fn name(self) -> &'static str {
        self.0
    }

    /// Whether the TLS library supports the suite.
    pub fn is_served(self) -> bool {
        let served = aws_lc_rs::ALL_CIPHER_SUITES;
        served.iter().any(|suite| self.names(suite.suite()))
    }

    fn names(self, suite: impl fmt::Debug) -> bool {
        // rustls calls the suites of TLS 1.3 `TLS13_AES_128_GCM_SHA256`.
        format!("{suite:?}").replace("TLS13_", "TLS_") == self.0
    }
}

impl fmt::Display for CipherSuite {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.0)
    }
}

impl FromStr for CipherSuite {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        // etcd also accepts the names that two suites had before they were standardised.
        let is_older_name =
            |known: &str| known.contains("CHACHA20") && known.strip_suffix("_SHA256") == Some(name);
        let known = NAMES
            .iter()
            .find(|known| **known == name || is_older_name(known));
        known
            .map(|known| Self(known))
            .ok_or_else(|| format!("unexpected TLS cipher suite {name:?}"))
    }
}

impl fmt::Display for Version {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Tls12 => "TLS1.2",
            Self::Tls13 => "TLS1.3",
        })
    }
}

impl FromStr for Version {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        match name {
            "TLS1.2" => Ok(Self::Tls12),
            "TLS1.3" => Ok(Self::Tls13),
            _ => Err(format!(
                "unexpected TLS version {name:?} (must be one of: TLS1.2, TLS1.3)"
            )),
        }
    }
}

impl Protocols {
    /// Returns the crypto library, restricted to the configured suites.
    pub(crate) fn provider(&self) -> Arc<CryptoProvider> {
        let mut provider = aws_lc_rs::default_provider();
        // A client sends a key share for its first classical group. That of X25519 is free, as part
        // of the post-quantum share. A server that needs P-384 asks for it in a second round trip.
        provider
            .kx_groups
            .sort_by_key(|it| it.name() == NamedGroup::secp384r1);
        if !self.cipher_suites.is_empty() {
            provider.cipher_suites.retain(|suite| {
                suite.tls13().is_some()
                    || self
                        .cipher_suites
                        .iter()
                        .any(|asked| asked.names(suite.suite()))
            });
        }
        Arc::new(provider)
    }

    pub(crate) fn versions(&self) -> Vec<&'static SupportedProtocolVersion> {
        [(Version::Tls12, &TLS12), (Version::Tls13, &TLS13)]
            .into_iter()
            .filter(|(version, _)| (self.min..=self.max).contains(version))
            .map(|(_, supported)| supported)
            .collect()
    }
}
