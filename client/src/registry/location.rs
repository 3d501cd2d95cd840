//! Finds the host and the port in an endpoint's address, which may be any text. It looks up no
//! name.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::str::FromStr;

use super::host_name::{BadName, MAX_NAME_BYTES, check_name};

/// Where an endpoint listens.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Location {
    /// The host.
    pub host: Host,
    /// The port of the address, or else the usual one of HTTP or WebSocket if it is such a URL.
    pub port: Option<u16>,
    /// Whether the address is an `https`, `wss` or `grpcs` URL. From
    /// [`Endpoint::location`](crate::Endpoint::location), also whether the metadata has `secure`.
    pub is_https: bool,
}

/// A host that others can reach.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Host {
    /// An IP address.
    Ip(IpAddr),
    /// A checked name in lower case. It has a final dot only if the address had one.
    Name(Box<str>),
}

/// Why an address names no host that others can reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BadAddress {
    /// It begins with `unix:` or `unix-abstract:`.
    UnixSocket,
    /// The host is empty, or stands for every interface.
    NoHost,
    /// The port is empty, or follows an IP address and is not a number from 1 to 65535.
    Port,
    /// A name is followed by something else than a port, as in `web:http`. Its callers may know
    /// what that means.
    Suffix,
    /// The host has only digits and dots, or brackets.
    Ip,
    /// DNS cannot spell the host.
    Name(BadName),
}

/// The parts of an address as they are written, valid or not.
pub(super) struct Parts<'a> {
    scheme: &'a str,
    /// With its brackets, if it has any.
    pub(super) host: &'a str,
    port: Option<&'a str>,
}

impl Parts<'_> {
    pub(super) fn of(address: &str) -> Parts<'_> {
        let (scheme, rest) = address.split_once("://").unwrap_or(("", address));
        let authority = rest.split(['/', '?', '#']).next().unwrap_or(rest);
        let authority = authority.rsplit('@').next().unwrap_or(authority);
        let is_only_ipv6 = authority.ends_with(']') || authority.parse::<Ipv6Addr>().is_ok();
        let (host, port) = match authority.rsplit_once(':') {
            Some((host, port)) if !is_only_ipv6 => (host, Some(port)),
            _ => (authority, None),
        };
        Parts { scheme, host, port }
    }

    /// The scheme must be in lower case.
    pub(super) fn port(&self) -> Result<Option<u16>, BadAddress> {
        Ok(match (self.port, self.scheme) {
            (Some(port), _) => Some(parse_port(self.host, port)?),
            (None, "http" | "ws") => Some(80),
            (None, "https" | "wss") => Some(443),
            (None, _) => None,
        })
    }

    /// The scheme must be in lower case.
    pub(super) fn has_tls_scheme(&self) -> bool {
        matches!(self.scheme, "https" | "wss" | "grpcs")
    }
}

impl FromStr for Location {
    type Err = BadAddress;

    fn from_str(address: &str) -> Result<Location, BadAddress> {
        let address = address.to_ascii_lowercase();
        if address.starts_with("unix:") || address.starts_with("unix-abstract:") {
            return Err(BadAddress::UnixSocket);
        }
        let parts = Parts::of(&address);
        Ok(Location {
            port: parts.port()?,
            host: parse_host(parts.host)?,
            is_https: parts.has_tls_scheme(),
        })
    }
}

/// Writes `HOST:PORT`, or only the host.
impl fmt::Display for Location {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.host {
            Host::Ip(IpAddr::V4(address)) => write!(formatter, "{address}")?,
            Host::Ip(IpAddr::V6(address)) => write!(formatter, "[{address}]")?,
            Host::Name(name) => formatter.write_str(name)?,
        }
        self.port.map_or(Ok(()), |it| write!(formatter, ":{it}"))
    }
}

impl fmt::Display for BadAddress {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            BadAddress::UnixSocket => "the address names a Unix socket",
            BadAddress::NoHost => "the address names no particular host",
            BadAddress::Port | BadAddress::Suffix => "the port is not a number from 1 to 65535",
            BadAddress::Ip => "the host is not a valid IP address",
            BadAddress::Name(why) => {
                return write!(formatter, "the host is not a valid name: {why}");
            }
        })
    }
}

impl std::error::Error for BadAddress {}

fn parse_port(host: &str, port: &str) -> Result<u16, BadAddress> {
    match port.parse() {
        Ok(number @ 1..) => Ok(number),
        _ if port.is_empty() || parse_ip(host).is_some() => Err(BadAddress::Port),
        _ => Err(BadAddress::Suffix),
    }
}

fn parse_ip(host: &str) -> Option<IpAddr> {
    let in_brackets = host.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
    let address: IpAddr = in_brackets.unwrap_or(host).parse().ok()?;
    Some(address.to_canonical())
}

fn parse_host(host: &str) -> Result<Host, BadAddress> {
    match parse_ip(host) {
        Some(address) if address.is_unspecified() => return Err(BadAddress::NoHost),
        Some(address) => return Ok(Host::Ip(address)),
        None if host.is_empty() => return Err(BadAddress::NoHost),
        None => {}
    }
    if host.starts_with('[') || host.bytes().all(|it| it == b'.' || it.is_ascii_digit()) {
        return Err(BadAddress::Ip);
    }
    let name = host.strip_suffix('.').unwrap_or(host);
    check_name(name, MAX_NAME_BYTES).map_err(BadAddress::Name)?;
    Ok(Host::Name(host.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_location_or_a_reason() {
        for (address, expected) in [
            ("10.0.0.1:80", Ok("10.0.0.1:80")),
            ("10.0.0.1", Ok("10.0.0.1")),
            ("[FD00::1]:80", Ok("[fd00::1]:80")),
            ("fd00::1", Ok("[fd00::1]")),
            ("[::ffff:10.0.0.1]:80", Ok("10.0.0.1:80")),
            ("Web-1.example.com.:80", Ok("web-1.example.com.:80")),
            ("http://[fd00::1]/a:b", Ok("[fd00::1]:80")),
            ("HTTPS://web?next=http://a@b", Ok("web:443")),
            ("postgres://app:secret@db:5432/shop", Ok("db:5432")),
            ("redis://cache", Ok("cache")),
            ("unix:///run/api.sock", Err(BadAddress::UnixSocket)),
            ("/run/api.sock", Err(BadAddress::NoHost)),
            (":80", Err(BadAddress::NoHost)),
            ("0.0.0.0:80", Err(BadAddress::NoHost)),
            ("[::]:80", Err(BadAddress::NoHost)),
            ("web:", Err(BadAddress::Port)),
            ("10.0.0.1:0", Err(BadAddress::Port)),
            ("[fd00::1]:65536", Err(BadAddress::Port)),
            ("web:http", Err(BadAddress::Suffix)),
            ("10.0.0.256:80", Err(BadAddress::Ip)),
            ("[fe80::1%eth0]:80", Err(BadAddress::Ip)),
            ("a b:80", Err(BadAddress::Name(BadName::Character(' ')))),
            ("web..:80", Err(BadAddress::Name(BadName::Empty))),
        ] {
            let found = address.parse::<Location>().map(|it| it.to_string());
            assert_eq!(found, expected.map(str::to_owned), "{address}");
        }
    }
}
