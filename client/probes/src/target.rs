//! Parses the URL of a check. This file does no I/O.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Uri;
use http::uri::PathAndQuery;
use percent_encoding::percent_decode_str;

use crate::error::InvalidProbe;

/// The server that a probe asks, and how.
#[derive(Clone)]
pub(crate) struct Target {
    /// The URL without its password and query, because every reader of the registry sees it in
    /// reasons.
    pub(crate) name: String,
    /// A name or an IP address, without brackets.
    pub(crate) host: String,
    pub(crate) port: u16,
    /// The host and the port as the URL has them.
    pub(crate) authority: String,
    pub(crate) is_encrypted: bool,
    pub(crate) protocol: Protocol,
}

/// What a probe sends.
#[derive(Clone)]
pub(crate) enum Protocol {
    Tcp,
    Http {
        path: PathAndQuery,
        /// The value of the header `Authorization`.
        authorization: Option<String>,
    },
    Grpc {
        /// Empty for the whole server.
        service: String,
    },
}

impl Target {
    pub(crate) fn parse(url: &str) -> Result<Target, InvalidProbe> {
        let (scheme, rest) = url.split_once("://").ok_or(InvalidProbe::Scheme)?;
        let (scheme, is_encrypted, default_port) = match scheme.to_ascii_lowercase().as_str() {
            "http" => ("http", false, Some(80)),
            "https" => ("https", true, Some(443)),
            "tcp" => ("tcp", false, None),
            "grpc" => ("grpc", false, None),
            "grpcs" => ("grpcs", true, None),
            _ => return Err(InvalidProbe::Scheme),
        };
        let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        let (user, authority) = match authority.rsplit_once('@') {
            Some((user, authority)) => (Some(user), authority),
            None => (None, authority),
        };
        let (host, port) = host_and_port(authority, default_port)?;
        let path = path.strip_prefix('/').unwrap_or(path);
        let uri = Uri::try_from(format!("{scheme}://{authority}/{path}"));
        let uri = uri.map_err(InvalidProbe::Syntax)?;
        let path = uri.path_and_query().expect("a slash follows the authority");
        let shown_path = Some(path.path()).filter(|path| *path != "/");
        Ok(Target {
            name: format!("{scheme}://{authority}{}", shown_path.unwrap_or_default()),
            host: host.to_owned(),
            port,
            authority: authority.to_owned(),
            is_encrypted,
            protocol: protocol(scheme, user, path)?,
        })
    }

    /// The scheme of an HTTP target.
    pub(crate) fn scheme(&self) -> &'static str {
        if self.is_encrypted { "https" } else { "http" }
    }

    /// The path of an HTTP target, without its query.
    pub(crate) fn path(&self) -> &str {
        match &self.protocol {
            Protocol::Http { path, .. } => path.path(),
            Protocol::Tcp | Protocol::Grpc { .. } => "/",
        }
    }

    pub(crate) fn has_host_of(&self, other: &Target) -> bool {
        self.host.eq_ignore_ascii_case(&other.host)
    }

    pub(crate) fn has_origin_of(&self, other: &Target) -> bool {
        self.has_host_of(other)
            && (self.is_encrypted, self.port) == (other.is_encrypted, other.port)
    }

    /// Takes the name and the path of another page of the same server.
    pub(crate) fn move_to(&mut self, page: Target) {
        self.name = page.name;
        if let (Protocol::Http { path, .. }, Protocol::Http { path: new, .. }) =
            (&mut self.protocol, page.protocol)
        {
            *path = new;
        }
    }
}

/// `Uri` is of no use here: it treats an invalid port like a missing one.
fn host_and_port(authority: &str, default_port: Option<u16>) -> Result<(&str, u16), InvalidProbe> {
    let (host, port) = match authority.strip_prefix('[') {
        Some(bracketed) => bracketed.split_once(']').ok_or(InvalidProbe::Host)?,
        None => authority.split_at(authority.find(':').unwrap_or(authority.len())),
    };
    // Several colons are an IPv6 address without brackets.
    if host.is_empty() || port.matches(':').count() > 1 {
        return Err(InvalidProbe::Host);
    }
    let port = match port {
        "" => default_port,
        _ => port.strip_prefix(':').and_then(|port| port.parse().ok()),
    };
    let port = port.filter(|&port| port != 0).ok_or(InvalidProbe::Port)?;
    Ok((host, port))
}

fn protocol(
    scheme: &'static str,
    user: Option<&str>,
    path: &PathAndQuery,
) -> Result<Protocol, InvalidProbe> {
    let unused = |part| Err(InvalidProbe::UnusedPart { scheme, part });
    match (scheme, &path.path()[1..]) {
        ("http" | "https", _) => Ok(Protocol::Http {
            path: path.clone(),
            authorization: user.map(basic_authorization),
        }),
        _ if user.is_some() => unused("a user"),
        _ if path.query().is_some() => unused("a query"),
        ("tcp", "") => Ok(Protocol::Tcp),
        ("tcp", _) => unused("a path"),
        (_, service) => Ok(Protocol::Grpc {
            service: percent_decode_str(service).decode_utf8_lossy().into_owned(),
        }),
    }
}

/// Encodes the `NAME:PASSWORD` or `NAME` of a URL.
fn basic_authorization(user: &str) -> String {
    let mut credentials: Vec<u8> = percent_decode_str(user).collect();
    if !user.contains(':') {
        credentials.push(b':');
    }
    format!("Basic {}", STANDARD.encode(credentials))
}
