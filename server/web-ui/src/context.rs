//! The information that a server passes to the web UI in `context.json`. The content security
//! policy is derived from it.

use std::collections::BTreeSet;
use std::time::Duration;

use http::Uri;
use serde::Serialize;

/// The server that hosts the web UI, and what the web UI may do through it.
#[derive(Debug, Serialize)]
pub struct Context {
    server: &'static str,
    changes: bool,
    #[serde(rename = "lent")]
    identity: Option<Identity>,
    /// The time limit of a call, if the user chooses it.
    timeout_ms: Option<u128>,
    /// The origins besides its own that the web UI may call.
    pub(crate) origins: BTreeSet<String>,
}

/// The user whose credentials `keystead ui` adds to the web UI's requests.
#[derive(Clone, Debug, Serialize)]
#[serde(tag = "by", rename_all = "lowercase")]
pub enum Identity {
    /// It logs in with a password.
    Password {
        /// The user's name.
        user: String,
    },
    /// It presents a client certificate.
    Certificate {
        /// Its common name, which the cluster takes as the user's name.
        user: Option<String>,
    },
}

/// Whether the web UI may see the host names of the members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hosts {
    /// It may call only these hosts.
    Named,
    /// The web UI may call any host on the members' ports. With authentication enabled, only users
    /// may list the members, but the web UI loads before the login.
    Hidden,
}

impl Context {
    /// The context of a member. The web UI requests the status of the other members at
    /// `client_urls`.
    pub fn of_member<'a>(client_urls: impl IntoIterator<Item = &'a str>, hosts: Hosts) -> Context {
        let urls = client_urls.into_iter();
        Context {
            server: "member",
            changes: true,
            identity: None,
            timeout_ms: None,
            origins: urls.filter_map(|url| origin(url, hosts)).collect(),
        }
    }

    /// The context of `keystead ui`, which passes on the calls to all members.
    pub fn of_command(
        allows_changes: bool,
        identity: Option<Identity>,
        timeout: Duration,
    ) -> Context {
        Context {
            server: "command",
            changes: allows_changes,
            identity,
            timeout_ms: Some(timeout.as_millis()),
            origins: BTreeSet::new(),
        }
    }
}

/// Returns a URL's origin as a content security policy writes it, or None if a browser cannot call
/// it.
fn origin(url: &str, hosts: Hosts) -> Option<String> {
    let url: Uri = url.parse().ok()?;
    let (scheme, default_port) = match url.scheme_str()? {
        "http" => ("http", 80),
        "https" => ("https", 443),
        _ => return None,
    };
    // A policy has no form for other hosts, such as IPv6 addresses.
    let is_plain = |host: &&str| {
        host.bytes()
            .all(|it| it.is_ascii_alphanumeric() || b".-".contains(&it))
    };
    let host = url.host().filter(|_| hosts == Hosts::Named);
    let host = host.filter(is_plain).unwrap_or("*").to_ascii_lowercase();
    let port = url.port_u16().unwrap_or(default_port);
    Some(format!("{scheme}://{host}:{port}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_url_becomes_one_source_of_the_policy() {
        for (url, expected) in [
            ("http://10.0.0.2:2379", Some("http://10.0.0.2:2379")),
            ("https://M1.example/v3", Some("https://m1.example:443")),
            ("http://[::1]:2379", Some("http://*:2379")),
            ("http://a;sandbox:1", Some("http://*:1")),
            ("http://a:1 'unsafe-inline'", None),
            ("unix://localhost:2379", None),
        ] {
            assert_eq!(origin(url, Hosts::Named).as_deref(), expected, "{url}");
        }
    }
}
