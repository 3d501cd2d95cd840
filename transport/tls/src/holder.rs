//! The member or user to whom a certificate authority (CA) of `keystead init` has issued a
//! certificate.
//!
//! `keystead_setup` writes the names that this file reads. Certificates of other CAs have no
//! holder, so the revocations that a cluster stores never affect them.

use crate::x509::Certificate;

/// What precedes a member's name in that of its [`replication_user`].
pub const REPLICATION_USER_PREFIX: &str = "replication-";

/// The user as which a member connects to the other sites.
pub fn replication_user(member: &str) -> String {
    format!("{REPLICATION_USER_PREFIX}{member}")
}

/// One of the two CAs of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CaKind {
    /// Signs the certificates of users and of client ports.
    Clients,
    /// Signs the certificates of peer ports.
    Members,
}

/// Identifies a CA. It stays the same when the CA is rotated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaName {
    /// Which of the cluster's CAs it is.
    pub kind: CaKind,
    /// The random id that `keystead init` gave to the cluster.
    pub cluster: String,
}

/// The holder of a verified certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holder {
    /// The CA that signed the certificate.
    pub ca: CaName,
    /// The common name, or the organizational unit if the certificate has no common name.
    pub name: String,
    /// Increases with each new key of the holder. It is the subject's `dnQualifier`, or 0 if there
    /// is none.
    pub generation: u64,
}

impl CaKind {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Clients => "clients",
            Self::Members => "members",
        }
    }

    pub(crate) fn of_word(word: &str) -> Option<Self> {
        let kinds = [Self::Clients, Self::Members];
        kinds.into_iter().find(|kind| kind.word() == word)
    }
}

impl CaName {
    /// Parses a common name such as `Keystead clients 5f0c2a9e`. A rotated CA has a fourth word.
    pub fn parse(common_name: &str) -> Option<Self> {
        let mut words = common_name.strip_prefix("Keystead ")?.split(' ');
        Some(Self {
            kind: CaKind::of_word(words.next()?)?,
            cluster: words.next()?.to_owned(),
        })
    }

    /// The common name of the cluster's first CA of this kind.
    pub fn common_name(&self) -> String {
        format!("Keystead {} {}", self.kind.word(), self.cluster)
    }
}

impl Holder {
    /// Reads the holder from a certificate in DER. None if it is malformed or comes from another
    /// CA.
    pub fn of_der(der: &[u8]) -> Option<Self> {
        Self::of(&Certificate::parse(der).ok()?)
    }

    pub(crate) fn of(certificate: &Certificate) -> Option<Self> {
        let subject = &certificate.subject;
        let name = match subject.common_name.is_empty() {
            true => &subject.unit,
            false => &subject.common_name,
        };
        Some(Self {
            ca: CaName::parse(&certificate.issuer.common_name)?,
            name: name.clone(),
            generation: subject.qualifier.parse().unwrap_or(0),
        })
    }
}
