//! Parses the host of a member as given on the command line, and validates names.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use crate::error::{Error, Result};

/// The administrator's profile.
pub(crate) const ADMIN: &str = "admin";
/// The directory of the authorities.
pub(crate) const AUTHORITY: &str = "authority";
/// The directory for those of replaced members.
pub(crate) const REMOVED: &str = "removed";

const CLIENT_PORT: u16 = 2379;
/// A member listens on this many ports in a row: for clients, for members and for metrics.
const PORTS: u16 = 3;
/// The longest common name of a certificate.
const MAX_NAME_CHARS: usize = 64;

/// A member's address, written as `[NAME=]HOST[:PORT]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    pub(crate) member: Option<String>,
    /// A name in lower case, or an IP address.
    pub(crate) address: String,
    port: u16,
}

impl FromStr for Host {
    type Err = Error;

    fn from_str(text: &str) -> Result<Host> {
        let (member, place) = match text.trim().split_once('=') {
            Some((member, place)) => (Some(checked_name(member)?.to_owned()), place),
            None => (None, text.trim()),
        };
        let (address, port) = parse_place(place).ok_or_else(|| Error::Host(text.to_owned()))?;
        Ok(Host {
            member,
            address,
            port,
        })
    }
}

impl Host {
    /// The name or address as it stands before a colon: an IPv6 address has brackets.
    pub fn bracketed(&self) -> String {
        match self.address.contains(':') {
            true => format!("[{}]", self.address),
            false => self.address.clone(),
        }
    }

    /// Whether only this machine reaches the host.
    pub fn is_loopback(&self) -> bool {
        self.address == "localhost"
            || self
                .address
                .parse()
                .is_ok_and(|ip: IpAddr| ip.is_loopback())
    }

    pub(crate) fn client_url(&self) -> String {
        format!("https://{}:{}", self.bracketed(), self.port)
    }

    pub(crate) fn peer_url(&self) -> String {
        format!("https://{}:{}", self.bracketed(), self.port + 1)
    }

    /// The URLs to listen on: for clients, members and metrics. A name, or the address of a router,
    /// cannot be bound, so the first two take all addresses. The last asks for no certificate, so
    /// only the host itself reaches it.
    pub(crate) fn listen_urls(&self) -> [String; 3] {
        let (open, local) = match self.is_loopback() {
            true => (self.bracketed(), self.bracketed()),
            false => (
                Ipv4Addr::UNSPECIFIED.to_string(),
                Ipv4Addr::LOCALHOST.to_string(),
            ),
        };
        [
            format!("https://{open}:{}", self.port),
            format!("https://{open}:{}", self.port + 1),
            format!("http://{local}:{}", self.port + 2),
        ]
    }

    /// The host, and the names under which its own programs and tunnels reach it.
    pub(crate) fn with_loopback(&self) -> Vec<String> {
        let others = ["localhost", "127.0.0.1", "::1"].into_iter();
        let others = others.filter(|other| *other != self.address);
        let all = [self.address.as_str()].into_iter().chain(others);
        all.map(str::to_owned).collect()
    }

    /// The names in its peer certificate. A peer port checks the address that a member connects
    /// from, which on loopback is not the one that it listens on.
    pub(crate) fn peer_names(&self) -> Vec<String> {
        match self.is_loopback() {
            true => self.with_loopback(),
            false => vec![self.address.clone()],
        }
    }

    /// Checks that members on the two hosts can run at the same time, and reach each other.
    pub(crate) fn check_alongside(&self, other: &Host) -> Result<()> {
        match (self.is_loopback(), other.is_loopback()) {
            _ if self.shares_a_port_with(other) => Err(Error::SamePort(other.bracketed())),
            (true, false) => Err(Error::Loopback(self.bracketed())),
            (false, true) => Err(Error::Loopback(other.bracketed())),
            _ => Ok(()),
        }
    }

    pub(crate) fn shares_a_port_with(&self, other: &Host) -> bool {
        let is_same = self.address == other.address
            || [self, other]
                .iter()
                .all(|it| matches!(it.address.as_str(), "localhost" | "127.0.0.1"));
        is_same && self.port.abs_diff(other.port) < PORTS
    }
}

/// Checks the name of a member or a user, which is also that of a directory and stands in a
/// certificate.
pub(crate) fn checked_name(name: &str) -> Result<&str> {
    let is_allowed = |letter: char| letter.is_alphanumeric() || "-_.@".contains(letter);
    let is_valid = name.starts_with(char::is_alphanumeric)
        && name.chars().all(is_allowed)
        && name.chars().count() <= MAX_NAME_CHARS
        && ![ADMIN, AUTHORITY, REMOVED].contains(&name);
    match is_valid {
        true => Ok(name),
        false => Err(Error::Name(name.to_owned())),
    }
}

fn parse_place(place: &str) -> Option<(String, u16)> {
    let place = place.strip_prefix("https://").unwrap_or(place);
    let place = place.trim_end_matches('/');
    let is_ipv6 = place.ends_with(']') || place.parse::<Ipv6Addr>().is_ok();
    let (host, port) = match place.rsplit_once(':').filter(|_| !is_ipv6) {
        Some((host, port)) => (host, port.parse().ok()?),
        None => (place, CLIENT_PORT),
    };
    let address = match host.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(ip) => (!ip.is_unspecified()).then(|| ip.to_string()),
        Err(_) => host_name(host),
    };
    let has_room = port > 0 && port.checked_add(PORTS - 1).is_some();
    Some((address.filter(|_| has_room)?, port))
}

fn host_name(text: &str) -> Option<String> {
    let name = text.strip_suffix('.').unwrap_or(text);
    let is_label = |label: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        (1..=63).contains(&label.len())
            && label.bytes().all(is_allowed)
            && label == label.trim_matches('-')
    };
    // Such a name is a mistyped address.
    let ends_in_a_number = name
        .rsplit('.')
        .next()?
        .bytes()
        .all(|it| it.is_ascii_digit());
    (name.split('.').all(is_label) && !ends_in_a_number).then(|| name.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_a_name_or_an_address_with_an_optional_port() {
        for (text, url) in [
            ("10.0.0.1", "https://10.0.0.1:2379"),
            (" DB1.Example.com. ", "https://db1.example.com:2379"),
            ("zürich=https://db1:4000/", "https://db1:4000"),
            ("fd00:0::1", "https://[fd00::1]:2379"),
            ("[fd00::1]", "https://[fd00::1]:2379"),
            ("[fd00::1]:4000", "https://[fd00::1]:4000"),
        ] {
            assert_eq!(text.parse::<Host>().expect(text).client_url(), url);
        }
    }

    #[test]
    fn what_no_member_can_advertise_is_refused() {
        let texts = "0.0.0.0 :: 10.0.0.256 10.0.1 a,b me@a http://a a:0 a:65534 a:b -a *.a ../x=a admin=a =a a=";
        for text in texts.split(' ').chain([""]) {
            assert!(text.parse::<Host>().is_err(), "{text:?}");
        }
    }
}
