//! The alternative names of a certificate, and the hosts that they stand for. The common name never names a host.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};

use super::certificate::Certificate;
use super::element::Element;
use super::refusal::{Cause, Refusal};

/// A name of one of the kinds that Go reads.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum AlternativeName {
    Dns(String),
    Address(IpAddr),
    Email(String),
    Uri(String),
}

impl AlternativeName {
    /// Returns None if a name is invalid. Names of other kinds are left out.
    pub(super) fn parse_all(list: Element<'_>) -> Option<Vec<Self>> {
        let mut names = Vec::new();
        for name in list.sequence()? {
            names.push(match GeneralName::parse(name)? {
                GeneralName::Dns(name) => Self::Dns(name.to_owned()),
                GeneralName::Address(bytes) => Self::Address(ip_address(bytes)?),
                GeneralName::Email(name) => Self::Email(name.to_owned()),
                GeneralName::Uri(uri) => Self::Uri(uri_host(uri).map(|_| uri.to_owned())?),
                GeneralName::Other => continue,
            });
        }
        Some(names)
    }
}

/// A name as it is written, in a list of alternative names or in a constraint.
pub(super) enum GeneralName<'a> {
    Dns(&'a str),
    Address(&'a [u8]),
    Email(&'a str),
    Uri(&'a str),
    /// One of the five kinds that Go does not read.
    Other,
}

impl<'a> GeneralName<'a> {
    /// Returns None for a tag that no kind of name has, and for text that is not ASCII.
    pub(super) fn parse(name: Element<'a>) -> Option<Self> {
        let ascii = || str::from_utf8(name.content).ok().filter(|it| it.is_ascii());
        match name.tag {
            0x81 => ascii().map(Self::Email),
            0x82 => ascii().map(Self::Dns),
            0x86 => ascii().map(Self::Uri),
            0x87 => Some(Self::Address(name.content)),
            0x88 | 0xa0 | 0xa3..=0xa5 => Some(Self::Other),
            _ => None,
        }
    }
}

impl fmt::Display for AlternativeName {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Dns(text) | Self::Email(text) | Self::Uri(text) => out.write_str(text),
            Self::Address(address) => address.fmt(out),
        }
    }
}

impl Certificate {
    pub(crate) fn dns_names(&self) -> impl Iterator<Item = &str> {
        self.extensions()
            .names
            .iter()
            .filter_map(|name| match name {
                AlternativeName::Dns(name) => Some(name.as_str()),
                _ => None,
            })
    }

    pub(crate) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.extensions()
            .names
            .iter()
            .filter_map(|name| match name {
                AlternativeName::Address(address) => Some(address.to_canonical()),
                _ => None,
            })
    }

    /// Checks that the certificate is for `host`, a name or an address.
    pub(crate) fn check_host(&self, host: &str) -> Result<(), Refusal> {
        let is_for_host = match without_brackets(host).unwrap_or(host).parse::<IpAddr>() {
            Ok(address) => self.addresses().any(|own| own == address.to_canonical()),
            Err(_) => self.dns_names().any(|pattern| matches(pattern, host)),
        };
        if is_for_host {
            return Ok(());
        }
        let names = self.extensions().names.iter().map(ToString::to_string);
        let (host, names) = (host.to_owned(), names.collect());
        Err(self.refusal(Cause::Host { host, names }))
    }
}

/// A `*` stands for the first label. Texts that are not host names, such as a pattern in a list of allowed hosts, match
/// only themselves.
fn matches(pattern: &str, host: &str) -> bool {
    let name = host.strip_suffix('.').unwrap_or(host);
    let domain = pattern.strip_prefix("*.");
    if !is_host_name(name) || !is_host_name(domain.unwrap_or(pattern)) {
        return !name.is_empty() && pattern.eq_ignore_ascii_case(host);
    }
    match domain {
        Some(domain) => name
            .split_once('.')
            .is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain)),
        None => pattern.eq_ignore_ascii_case(name),
    }
}

fn is_host_name(name: &str) -> bool {
    name.split('.')
        .all(|label| !label.is_empty() && !label.starts_with('-') && consists_of(label, "-_"))
}

/// Whether `name` is empty, or has no empty label and only visible characters.
pub(super) fn is_domain(name: &str) -> bool {
    let is_label =
        |label: &str| !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_graphic());
    name.is_empty() || name.split('.').all(is_label)
}

/// Whether `text` has only ASCII letters, digits and characters of `others`.
pub(super) fn consists_of(text: &str, others: &str) -> bool {
    text.chars()
        .all(|char| char.is_ascii_alphanumeric() || others.contains(char))
}

/// Returns the host of a URI, which may be empty, or None if the URI is invalid.
pub(super) fn uri_host(uri: &str) -> Option<&str> {
    let is_escape = |after: &str| after.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if uri.contains(char::is_control) || !uri.split('%').skip(1).all(is_escape) {
        return None;
    }
    let path = uri.split(['?', '#']).next()?;
    let rest = match path.split_once(':') {
        Some((scheme, rest)) if !scheme.contains('/') => {
            let begins_well = scheme.starts_with(char::is_alphabetic);
            (begins_well && consists_of(scheme, "+-.")).then_some(rest)?
        }
        _ => path,
    };
    let Some(rest) = rest.strip_prefix("//") else {
        return Some("");
    };
    let authority = rest.split('/').next()?;
    let (user, server) = authority.rsplit_once('@').unwrap_or(("", authority));
    let host = match server.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        _ => server,
    };
    let is_valid = match without_brackets(host) {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None => is_domain(host) && consists_of(host, "-._~!$&'()*+,;="),
    };
    (is_valid && consists_of(user, "-._~!$&'()*+,;=:%@")).then_some(host)
}

fn without_brackets(host: &str) -> Option<&str> {
    host.strip_prefix('[')?.strip_suffix(']')
}

pub(super) fn ip_address(bytes: &[u8]) -> Option<IpAddr> {
    let short = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    short
        .or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from))
        .ok()
}
