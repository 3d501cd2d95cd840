//! Parses endpoints as users write them: host and port, or a socket file.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use http::Uri;
use http::uri::{Authority, Scheme};

use crate::endpoints::variable_of;
use crate::error::{Error, Result};
use crate::platform;

/// The address of a member's client port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Address {
    /// The endpoint as the user wrote it.
    name: String,
    pub(crate) target: Target,
    /// The `:authority` header of requests.
    pub(crate) authority: Authority,
    /// One address of the host, once its name has been looked up.
    pub(crate) resolved: Option<SocketAddr>,
}

/// How to connect to the member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    Tcp {
        host: String,
        port: u16,
        encrypted: bool,
    },
    Unix(PathBuf),
}

/// etcd's port for clients.
const DEFAULT_PORT: u16 = 2379;
const LOCALHOST: &str = "127.0.0.1";
pub(crate) const NEEDS_TLS: &str = "https needs the Cargo feature `tls` of keystead-client";

impl Address {
    /// # Errors
    /// `InvalidArgument`: this build cannot connect to the endpoint.
    pub(crate) fn check_supported(&self) -> Result<()> {
        if self.scheme() == Scheme::HTTPS && !cfg!(feature = "tls") {
            return Err(Error::invalid(format!(
                "endpoint {:?}: {NEEDS_TLS}",
                self.name
            )));
        }
        Ok(())
    }

    /// Parses `https://host:port`, `http://host:port`, `host:port`, `:port` or `unix:///path`. A
    /// path after the port is ignored, as in Go's client, because the URLs of proxies have one.
    ///
    /// # Errors
    /// `InvalidArgument`: the endpoint has none of these forms.
    pub(crate) fn parse(name: &str) -> Result<Address> {
        let refuse = |why: &str| {
            let origin =
                variable_of(name).map_or_else(String::new, |variable| format!(" in {variable}"));
            Error::invalid(format!("endpoint {name:?}{origin}: {why}"))
        };
        if let Some(path) = name.strip_prefix("unix://").or(name.strip_prefix("unix:")) {
            if let Some(why) = platform::NO_UNIX_SOCKETS {
                return Err(refuse(why));
            }
            if path.is_empty() {
                return Err(refuse("the path of the socket is missing"));
            }
            return Ok(Address {
                name: name.to_owned(),
                target: Target::Unix(path.into()),
                authority: Authority::from_static("localhost"),
                resolved: None,
            });
        }
        let (scheme, rest) = name.split_once("://").unwrap_or(("http", name));
        // As in Go, an address without a host means this host.
        let host = if rest.starts_with(':') { LOCALHOST } else { "" };
        let uri = format!("{scheme}://{host}{rest}").parse::<Uri>();
        let uri = uri.map_err(|error| refuse(&error.to_string()))?;
        let encrypted = match scheme.to_ascii_lowercase().as_str() {
            "http" => false,
            "https" => true,
            _ => return Err(refuse("the scheme must be http, https or unix")),
        };
        let host = uri.host().filter(|host| !host.is_empty());
        let host = host.ok_or_else(|| refuse("the host is missing"))?;
        let authority = uri
            .authority()
            .ok_or_else(|| refuse("the host is missing"))?;
        Ok(Address {
            name: name.to_owned(),
            target: Target::Tcp {
                host: host.trim_matches(['[', ']']).to_owned(),
                port: uri.port_u16().unwrap_or(DEFAULT_PORT),
                encrypted,
            },
            authority: authority.clone(),
            resolved: None,
        })
    }

    /// The host and the port, if the host is a name.
    pub(crate) fn host_name(&self) -> Option<(String, u16)> {
        match &self.target {
            Target::Tcp { host, port, .. } if host.parse::<IpAddr>().is_err() => {
                Some((host.clone(), *port))
            }
            Target::Tcp { .. } | Target::Unix(_) => None,
        }
    }

    /// The same endpoint, at this address of its host.
    pub(crate) fn at(&self, resolved: SocketAddr) -> Address {
        Address {
            resolved: Some(resolved),
            ..self.clone()
        }
    }

    pub(crate) fn is_same_endpoint(&self, other: &Address) -> bool {
        self.name == other.name
    }

    /// The `:scheme` header of requests.
    pub(crate) fn scheme(&self) -> Scheme {
        match self.target {
            Target::Tcp {
                encrypted: true, ..
            } => Scheme::HTTPS,
            Target::Tcp { .. } | Target::Unix(_) => Scheme::HTTP,
        }
    }

    /// The endpoint as the user wrote it.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_are_accepted_in_the_forms_of_etcdctl() -> Result<()> {
        for (name, host, port, encrypted) in [
            ("http://127.0.0.1:2379", "127.0.0.1", 2379, false),
            ("https://127.0.0.1:2379", "127.0.0.1", 2379, true),
            ("127.0.0.1:23790", "127.0.0.1", 23790, false),
            ("http://etcd-0.etcd/", "etcd-0.etcd", 2379, false),
            ("localhost:1", "localhost", 1, false),
            ("HTTPS://localhost:1", "localhost", 1, true),
            ("https://[::1]", "::1", 2379, true),
            (":2379", "127.0.0.1", 2379, false),
            ("https://:2380", "127.0.0.1", 2380, true),
            ("http://etcd.example/v3?x=1", "etcd.example", 2379, false),
        ] {
            let target = Target::Tcp {
                host: host.to_owned(),
                port,
                encrypted,
            };
            assert_eq!(Address::parse(name)?.target, target, "{name}");
        }
        for name in ["unix:///run/etcd.sock", "unix:/run/etcd.sock"] {
            let target = Address::parse(name).map(|address| address.target);
            match platform::NO_UNIX_SOCKETS {
                None => assert_eq!(target?, Target::Unix("/run/etcd.sock".into())),
                Some(why) => assert!(target.is_err_and(|error| error.message.contains(why))),
            }
        }
        Ok(())
    }

    #[test]
    fn an_invalid_endpoint_is_refused_with_its_name_in_the_error() {
        for name in ["", "ftp://a:1", "unix://", "http://", "http:///v3", "a b"] {
            let error = Address::parse(name).expect_err("the endpoint is not valid");
            assert!(error.message.contains(&format!("{name:?}")), "{error}");
        }
    }
}
