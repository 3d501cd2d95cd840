//! The alternative names of a certificate, and the syntax of their kinds.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};

use super::element::Element;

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

pub(super) fn without_brackets(host: &str) -> Option<&str> {
    host.strip_prefix('[')?.strip_suffix(']')
}

pub(super) fn ip_address(bytes: &[u8]) -> Option<IpAddr> {
    let short = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    short
        .or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from))
        .ok()
}
