//! The names for which a certificate authority (CA) may issue certificates. As in Go, they restrict
//! alternative names, not subjects.

use std::net::IpAddr;

use super::element::Element;
use super::names::{AlternativeName, GeneralName, consists_of, ip_address, is_domain, uri_host};

#[derive(Debug)]
pub(super) struct NameConstraints {
    permitted: Vec<Subtree>,
    excluded: Vec<Subtree>,
    /// False if a constraint is for another kind of name.
    pub(super) is_understood: bool,
}

/// A set of names. Domains are in lower case.
#[derive(Debug)]
enum Subtree {
    Dns(String),
    Network {
        address: IpAddr,
        mask: u128,
    },
    /// Without a user, all mailboxes of the domain.
    Email {
        user: Option<String>,
        domain: String,
    },
    Uri(String),
}

impl NameConstraints {
    /// Returns None if the constraints are invalid.
    pub(super) fn parse(given: Element<'_>) -> Option<Self> {
        let mut is_understood = true;
        let mut subtrees = |given: Option<Element<'_>>| {
            let mut all = Vec::new();
            for subtree in Element::all(given.map_or(&[], |list| list.content))? {
                match GeneralName::parse(*subtree.sequence()?.first()?)? {
                    GeneralName::Dns(name) => all.push(Subtree::Dns(domain(name)?)),
                    GeneralName::Address(bytes) => all.push(network(bytes)?),
                    GeneralName::Email(name) => all.push(mailboxes(name)?),
                    GeneralName::Uri(name) if name.parse::<IpAddr>().is_ok() => return None,
                    GeneralName::Uri(name) => all.push(Subtree::Uri(domain(name)?)),
                    GeneralName::Other => is_understood = false,
                }
            }
            Some(all)
        };
        let [permitted, excluded] = given.fields([0xa0, 0xa1])?;
        let (permitted, excluded) = (subtrees(permitted)?, subtrees(excluded)?);
        let is_empty = permitted.is_empty() && excluded.is_empty() && is_understood;
        (!is_empty).then_some(Self {
            permitted,
            excluded,
            is_understood,
        })
    }

    /// A name must be in a permitted subtree of its kind, if there is one, and in no excluded one.
    pub(super) fn permit(&self, name: &AlternativeName) -> bool {
        let permitted = self
            .permitted
            .iter()
            .filter_map(|subtree| subtree.contains(name, is_within));
        let excluded = |subtree: &Subtree| subtree.contains(name, may_be_within) == Some(true);
        can_be_compared(name)
            && permitted.max().unwrap_or(true)
            && !self.excluded.iter().any(excluded)
    }
}

impl Subtree {
    /// Returns None for a name of another kind.
    fn contains(&self, name: &AlternativeName, within: fn(&str, &str) -> bool) -> Option<bool> {
        let within = |name: &str, domain| within(&name.to_ascii_lowercase(), domain);
        Some(match (self, name) {
            (Self::Dns(domain), AlternativeName::Dns(name)) => within(name, domain),
            (Self::Uri(domain), AlternativeName::Uri(uri)) => within(uri_host(uri)?, domain),
            (Self::Network { address, mask }, AlternativeName::Address(other)) => {
                address.is_ipv4() == other.is_ipv4() && (bits(*address) ^ bits(*other)) & mask == 0
            }
            (Self::Email { user, domain }, AlternativeName::Email(name)) => {
                let (other, host) = mailbox(name)?;
                match user {
                    Some(user) => user == other && host.eq_ignore_ascii_case(domain),
                    None => within(host, domain),
                }
            }
            _ => return None,
        })
    }
}

/// Any constraint refuses a name for which this is false.
fn can_be_compared(name: &AlternativeName) -> bool {
    match name {
        AlternativeName::Dns(name) => is_domain(name),
        AlternativeName::Address(address) => address.to_canonical() == *address,
        AlternativeName::Email(name) => mailbox(name).is_some(),
        AlternativeName::Uri(uri) => uri_host(uri).is_some_and(|host| {
            !host.is_empty() && !host.starts_with('[') && host.parse::<IpAddr>().is_err()
        }),
    }
}

/// A domain that begins with a dot contains only its subdomains. The empty domain contains all
/// names.
fn is_within(name: &str, domain: &str) -> bool {
    name.strip_suffix(domain).is_some_and(|before| {
        before.is_empty() || before.ends_with('.') || domain.is_empty() || domain.starts_with('.')
    })
}

/// Also true for a pattern that matches the domain.
fn may_be_within(name: &str, domain: &str) -> bool {
    let parents = name.split_once('.').zip(domain.split_once('.'));
    is_within(name, domain) || name.starts_with('*') && parents.is_some_and(|(a, b)| a.1 == b.1)
}

fn domain(constraint: &str) -> Option<String> {
    let name = constraint.strip_prefix('.').unwrap_or(constraint);
    (constraint != "." && is_domain(name)).then(|| constraint.to_ascii_lowercase())
}

fn mailboxes(constraint: &str) -> Option<Subtree> {
    let (user, domain) = match constraint.contains('@') {
        true => mailbox(constraint)
            .map(|(user, host)| (Some(user.to_owned()), host.to_ascii_lowercase()))?,
        false => (None, domain(constraint)?),
    };
    Some(Subtree::Email { user, domain })
}

/// Splits a mailbox into user and host. Quoted users are not supported.
fn mailbox(name: &str) -> Option<(&str, &str)> {
    let (user, host) = name.split_once('@')?;
    let is_atom = |atom: &str| !atom.is_empty() && consists_of(atom, "!#$%&'*+-/=?^_`{|}~");
    (user.split('.').all(is_atom) && is_domain(host)).then_some((user, host))
}

fn network(bytes: &[u8]) -> Option<Subtree> {
    let (address, mask) = bytes.split_at(bytes.len() / 2);
    let (address, mask) = (ip_address(address)?, bits(ip_address(mask)?));
    (mask.leading_ones() == mask.count_ones()).then_some(Subtree::Network { address, mask })
}

/// Returns an address in the highest bits.
fn bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => u128::from(address.to_bits()) << 96,
        IpAddr::V6(address) => address.to_bits(),
    }
}
