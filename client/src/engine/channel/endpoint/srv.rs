//! Finds members through DNS SRV records, under the service names that etcd uses. The records are
//! looked up for every new connection, so a cluster can be moved by changing only its DNS records.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use keystead_tls::fork_gate::poll_without_fork;
use tokio::time::timeout;

use crate::config::options::ConnectOptions;
use crate::engine::channel::{Address, Effect, Failure};
use crate::types::error::{Error, Result};

/// An endpoint `srv://domain` or `srv://domain/name`. The name distinguishes several clusters in one
/// domain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Srv {
    /// The endpoint as the user wrote it.
    pub name: String,
    /// The names to look up, with the scheme of the endpoints that they lead to.
    queries: [(String, &'static str); 2],
}

/// Resolves every `srv://` endpoint in `options` and returns the resulting list, TLS endpoints
/// first. Other endpoints are returned unchanged. A [`Client`](crate::Client) does this by itself;
/// use this function to contact members one by one.
///
/// # Errors
/// `InvalidArgument`: an endpoint is not valid. `Unavailable`: DNS has no records for an endpoint,
/// or did not respond within the dial timeout.
pub async fn look_up_endpoints(options: &ConnectOptions) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for name in &options.endpoints {
        let Some(service) = Srv::parse(name)? else {
            found.push(name.clone());
            continue;
        };
        let limit = options.decode_dial_timeout().timeout();
        let asked = service.look_up(&options.nameservers, limit);
        let addresses = asked.await.map_err(|error| {
            Error::new(Failure::Unreachable(error.to_string()), Effect::Read, "")
        })?;
        found.extend(addresses.iter().map(ToString::to_string));
    }
    Ok(found)
}

/// etcd's service names for client ports, with the scheme of each.
const SERVICES: [(&str, &str); 2] = [("etcd-client-ssl", "https"), ("etcd-client", "http")];
const NEEDS_SRV: &str = "srv:// needs the Cargo feature `srv` of keystead-client";

impl Srv {
    /// Returns `None` for endpoints of another kind.
    ///
    /// # Errors
    /// `InvalidArgument`: the endpoint begins with `srv://` but is not valid.
    pub(crate) fn parse(name: &str) -> Result<Option<Srv>> {
        let Some(rest) = name.strip_prefix("srv://") else {
            return Ok(None);
        };
        let (domain, suffix) = rest.split_once('/').unwrap_or((rest, ""));
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        if domain.is_empty() || !domain.bytes().chain(suffix.bytes()).all(is_plain) {
            let message = format!("endpoint {name:?}: must be srv://domain or srv://domain/name");
            return Err(Error::invalid(message));
        }
        if !cfg!(feature = "srv") {
            return Err(Error::invalid(format!("endpoint {name:?}: {NEEDS_SRV}")));
        }
        let dash = if suffix.is_empty() { "" } else { "-" };
        let query = |(service, scheme)| (format!("_{service}{dash}{suffix}._tcp.{domain}"), scheme);
        let (name, queries) = (name.to_owned(), SERVICES.map(query));
        Ok(Some(Srv { name, queries }))
    }

    /// Looks up the members' endpoints. Those with TLS come first, as in etcd's clients.
    ///
    /// # Errors
    /// A message for the user with the errors of both lookups. `NotFound`: there are no records.
    pub(crate) async fn look_up(
        &self,
        nameservers: &[SocketAddr],
        limit: Duration,
    ) -> io::Result<Vec<Address>> {
        // The resolver initializes several statics on first use.
        let lookup = poll_without_fork(Box::pin(self.resolve(nameservers)));
        let found = timeout(limit, lookup).await.unwrap_or_else(|_| {
            let text = format!("no response within {limit:?}");
            Err(io::Error::new(io::ErrorKind::TimedOut, text))
        });
        found.map_err(|error| io::Error::new(error.kind(), format!("{error} ({})", self.name)))
    }

    #[cfg(not(feature = "srv"))]
    async fn resolve(&self, _: &[SocketAddr]) -> io::Result<Vec<Address>> {
        Err(io::Error::other(NEEDS_SRV))
    }

    #[cfg(feature = "srv")]
    async fn resolve(&self, nameservers: &[SocketAddr]) -> io::Result<Vec<Address>> {
        use keystead_lookup::Dns;
        /// The most endpoints taken from DNS. No cluster has this many members.
        const MAX_TARGETS: usize = 64;

        // Reads the system's configuration every time, because it may change while the process
        // runs.
        let dns = Dns::new(nameservers).map_err(io::Error::other)?;
        let (mut found, mut errors) = (Vec::new(), Vec::new());
        let [encrypted, plain] = &self.queries;
        let answers = tokio::join!(dns.srv(&encrypted.0), dns.srv(&plain.0));
        for (answer, scheme) in [(answers.0, encrypted.1), (answers.1, plain.1)] {
            match answer {
                Ok(targets) => found.extend(targets.iter().filter_map(|(host, port)| {
                    let host = host.trim_end_matches('.');
                    Address::parse(&format!("{scheme}://{host}:{port}")).ok()
                })),
                Err(error) => errors.push(error),
            }
        }
        found.truncate(MAX_TARGETS);
        if !found.is_empty() {
            return Ok(found);
        }
        let kind = match errors.iter().all(|it| Dns::is_unknown_name(it)) {
            true => io::ErrorKind::NotFound,
            false => io::ErrorKind::Other,
        };
        if errors.is_empty() {
            errors.push("no SRV record has a valid host".to_owned());
        }
        let message = format!("dns lookup errors: {}", errors.join(" and "));
        Err(io::Error::new(kind, message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_service_names_are_those_of_etcd() -> Result<()> {
        for (name, first, second) in [
            (
                "srv://example.com",
                "_etcd-client-ssl._tcp.example.com",
                "_etcd-client._tcp.example.com",
            ),
            (
                "srv://example.com./blue",
                "_etcd-client-ssl-blue._tcp.example.com.",
                "_etcd-client-blue._tcp.example.com.",
            ),
        ] {
            let srv = Srv::parse(name)?.expect("valid");
            let asked = srv.queries;
            assert_eq!(
                asked,
                [(first.to_owned(), "https"), (second.to_owned(), "http")]
            );
        }
        assert_eq!(Srv::parse("http://example.com")?, None);
        for name in [
            "srv://",
            "srv:///x",
            "srv://a b",
            "srv://a:1",
            "srv://a/b/c",
        ] {
            let error = Srv::parse(name).expect_err("not valid");
            assert!(error.message.contains(&format!("{name:?}")), "{error}");
        }
        Ok(())
    }
}
