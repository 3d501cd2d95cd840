//! Where a caller connects to reach an endpoint. The integrations of all languages use this, and
//! parse no address themselves.
//!
//! A `location` is published to other hosts, over DNS and xDS. A dial target goes to the caller's
//! own system, so its host may also be `0.0.0.0`, a scoped IPv6 address or an international name.

use std::fmt;
use std::net::Ipv6Addr;

use super::host_name::MAX_LABEL_BYTES;
use super::location::Parts;

/// The result of [`Endpoint::dial_target`](crate::Endpoint::dial_target). It is displayed as
/// `http://HOST:PORT` or `https://HOST:PORT`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DialTarget {
    /// A name or an IP address. An IPv6 address has brackets.
    pub host: String,
    /// The port of the address, or else the usual one of its scheme.
    pub port: u16,
    /// Whether the endpoint requires TLS: its scheme is `https`, `wss` or `grpcs`, or `secure` in
    /// its metadata is true.
    pub is_secure: bool,
}

impl DialTarget {
    pub(super) fn parse(address: &str) -> Option<DialTarget> {
        // The name of a network interface is case-sensitive.
        let host = Some(Parts::of(address).host).filter(|it| is_host(it))?;
        let lower_case = address.to_ascii_lowercase();
        let parts = Parts::of(&lower_case);
        Some(DialTarget {
            host: match host.parse::<Ipv6Addr>() {
                Ok(_) => format!("[{host}]"),
                Err(_) => host.into(),
            },
            port: parts.port().ok()??,
            is_secure: parts.has_tls_scheme(),
        })
    }
}

impl fmt::Display for DialTarget {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_secure { "https" } else { "http" };
        write!(formatter, "{scheme}://{}:{}", self.host, self.port)
    }
}

fn is_host(host: &str) -> bool {
    let in_brackets = host.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
    let without_scope = in_brackets.and_then(|it| it.split('%').next());
    let is_label = |label: &str| {
        (1..=MAX_LABEL_BYTES).contains(&label.chars().count())
            && label
                .chars()
                .all(|it| it.is_alphanumeric() || matches!(it, '-' | '_'))
    };
    without_scope.unwrap_or(host).parse::<Ipv6Addr>().is_ok()
        || host
            .strip_suffix('.')
            .unwrap_or(host)
            .split('.')
            .all(is_label)
}
