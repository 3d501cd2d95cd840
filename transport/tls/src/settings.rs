//! The TLS settings that etcd's flags define, for clients or for members.

use std::io;
use std::path::PathBuf;

use crate::files::KeyPair;
use crate::protocol::Protocols;
use crate::roots;
use crate::x509::Certificate;

/// The TLS settings for connections with clients, or with other members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// This member's certificate.
    pub identity: KeyPair,
    /// The certificate for connections that this member opens. None means `identity`.
    pub dialling_identity: Option<KeyPair>,
    /// The file with the trusted certificates. None means the system's CA certificates.
    pub trusted_ca: Option<PathBuf>,
    /// Whether a client must have a certificate. If `trusted_ca` is set, it always must.
    pub requires_certificate: bool,
    /// The file with the revoked certificates.
    pub revocation_list: Option<PathBuf>,
    /// Restricts the accepted certificates by their names.
    pub allowed: Allowed,
    /// Whether a client's certificate must be for the address from which the client connects.
    pub checks_address: bool,
    /// Whether this member accepts any certificate on connections that it opens. Generated
    /// certificates need this, because members do not know those of the others.
    pub trusts_any_server: bool,
    /// The host name that a server's certificate must contain. None means the host of the URL.
    pub server_name: Option<String>,
    /// The TLS versions and cipher suites.
    pub protocols: Protocols,
}

/// Which valid certificates are accepted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Allowed {
    /// All.
    #[default]
    All,
    /// Certificates with one of these common names.
    CommonNames(Vec<String>),
    /// Certificates for one of these hosts.
    Hosts(Vec<String>),
}

impl Settings {
    /// Creates the default settings for a member with this certificate.
    pub fn new(identity: KeyPair) -> Self {
        Self {
            identity,
            dialling_identity: None,
            trusted_ca: None,
            requires_certificate: false,
            revocation_list: None,
            allowed: Allowed::All,
            checks_address: false,
            trusts_any_server: false,
            server_name: None,
            protocols: Protocols::default(),
        }
    }

    /// Whether a port with these settings admits certificates that a port with the settings `other`
    /// admits.
    ///
    /// # Errors
    /// A file of trusted certificates cannot be read.
    pub fn admits_clients_of(&self, other: &Self) -> io::Result<bool> {
        if !self.verifies_clients() {
            return Ok(true);
        }
        let names_overlap = match (&self.allowed, &other.allowed) {
            (Allowed::All, _) => true,
            (Allowed::CommonNames(own), Allowed::CommonNames(others))
            | (Allowed::Hosts(own), Allowed::Hosts(others)) => {
                own.iter().any(|name| others.contains(name))
            }
            _ => false,
        };
        if !other.verifies_clients() || !names_overlap {
            return Ok(false);
        }
        let own = roots::read(self.trusted_ca.as_deref())?;
        let others = roots::read(other.trusted_ca.as_deref())?;
        let covers = |root: &Certificate, other: &Certificate| {
            root.key.der == other.key.der || other.check_signature(root).is_ok()
        };
        Ok(own
            .iter()
            .any(|root| others.iter().any(|other| covers(root, other))))
    }

    /// Whether clients must have a certificate. As in etcd, they also must if a trusted CA file is
    /// set.
    pub fn verifies_clients(&self) -> bool {
        self.requires_certificate || self.trusted_ca.is_some()
    }
}

impl Allowed {
    pub(crate) fn permits(&self, certificate: &Certificate) -> bool {
        match self {
            Self::All => true,
            Self::CommonNames(names) => names.contains(&certificate.subject.common_name),
            Self::Hosts(hosts) => hosts
                .iter()
                .any(|host| certificate.check_host(host).is_ok()),
        }
    }
}

/// Converts an error that does not concern a single file.
pub(crate) fn unusable(error: impl std::fmt::Display) -> io::Error {
    io::Error::other(error.to_string())
}
