//! Checks the host and the origin of HTTP requests. `--host-whitelist` protects against DNS
//! rebinding. `--cors` lists the origins whose web pages may read answers. As in etcd, requests
//! from other origins are answered too, but the browser does not show the answer to the page.
//! A browser hides nothing of a WebSocket, so its handshake is refused instead.

use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN, HOST,
    ORIGIN,
};
use http::request::Parts;
use http::{HeaderValue, StatusCode};

use super::{Answer, gateway, text};
use crate::config::Config;
use crate::member::local_member::LocalMember;
use crate::net::{HttpRequest, rejection};

/// etcd's answer to users of certificates.
const NAME_IS_IGNORED: &str = "CommonName of client sending a request against gateway will be ignored and not used as expected";
const FOREIGN_PAGE: &str = "--cors does not allow pages of this origin to open a WebSocket";
/// Allows every host or origin.
const ANY: &str = "*";

/// Returns the answer to a request that is not allowed, or None if it is allowed.
pub(super) fn refuse(member: &LocalMember, request: &HttpRequest) -> Option<Answer> {
    let client = &request.client;
    if gateway::is_handshake(&request.head) && is_foreign_page(&member.config, &request.head) {
        rejection::request(client.address, &FOREIGN_PAGE);
        return Some(text(StatusCode::FORBIDDEN, FOREIGN_PAGE));
    }
    if !client.encrypted {
        return refuse_unknown_host(&member.config, &request.head);
    }
    // The gateway calls the services without the client's certificate. A user who is named there
    // would get the rights of none.
    let is_named = client
        .common_name
        .as_ref()
        .is_some_and(|name| !name.is_empty());
    let is_ignored = member.config.users_from_certificates
        && member.config.grpc_gateway
        && member.reader.auth_enabled()
        && is_named
        && gateway::serves(request.head.uri.path());
    is_ignored.then(|| {
        rejection::request(client.address, &NAME_IS_IGNORED);
        text(StatusCode::BAD_REQUEST, NAME_IS_IGNORED)
    })
}

/// Returns the answer to a request for a host that is not allowed, or None if the host is allowed.
fn refuse_unknown_host(config: &Config, head: &Parts) -> Option<Answer> {
    let host = requested_host(head);
    if allows(&config.host_whitelist, host) {
        return None;
    }
    rejection::host(host);
    Some(text(StatusCode::MISDIRECTED_REQUEST, unknown_host(host)))
}

/// Whether a request comes from a page that may not read answers. Clients that are not browsers
/// send no origin, or that of the member.
fn is_foreign_page(config: &Config, head: &Parts) -> bool {
    let Some(origin) = head.headers.get(ORIGIN) else {
        return false;
    };
    let host = origin
        .to_str()
        .ok()
        .and_then(|origin| origin.split_once("://"));
    let is_own = host
        .zip(head.headers.get(HOST))
        .is_some_and(|((_, host), own)| host == own);
    !is_own && allowed_origin(config, head).is_none()
}

/// Returns the origin whose pages may read the answer.
pub(super) fn allowed_origin(config: &Config, head: &Parts) -> Option<HeaderValue> {
    if allows(&config.cors, ANY) {
        return Some(HeaderValue::from_static(ANY));
    }
    let origin = head.headers.get(ORIGIN)?;
    allows(&config.cors, origin.to_str().ok()?).then(|| origin.clone())
}

/// Adds the headers that let the pages of `origin` read the answer.
pub(super) fn allow_origin(answer: &mut Answer, origin: Option<HeaderValue>) {
    let Some(origin) = origin else { return };
    let headers = answer.headers_mut();
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(
        ACCESS_CONTROL_ALLOW_METHODS,
        HeaderValue::from_static("POST, GET, OPTIONS, PUT, DELETE"),
    );
    headers.insert(
        ACCESS_CONTROL_ALLOW_HEADERS,
        HeaderValue::from_static("accept, content-type, authorization"),
    );
}

/// Whether a list allows a name. An empty list allows all.
fn allows(allowed: &[String], name: &str) -> bool {
    allowed.is_empty() || allowed.iter().any(|one| one == ANY || one == name)
}

/// Returns the host in the request, without its port.
fn requested_host(head: &Parts) -> &str {
    let header = head.headers.get(HOST).and_then(|host| host.to_str().ok());
    let host = head.uri.authority().map(|authority| authority.as_str());
    without_port(host.or(header).unwrap_or_default())
}

fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, _)) if !name.contains([':', '[', ']']) => name,
        Some((name, _)) => name
            .strip_prefix('[')
            .and_then(|name| name.strip_suffix(']'))
            .unwrap_or(host),
        None => host,
    }
}

/// etcd's text.
fn unknown_host(host: &str) -> String {
    format!(
        "
etcd received your request, but the Host header was unrecognized.

To fix this, choose one of the following options:
- Enable TLS, then any HTTPS request will be allowed.
- Add the hostname you want to use to the whitelist in settings.
  - e.g. etcd --host-whitelist {host:?}

This requirement has been added to help prevent \"DNS Rebinding\" attacks (CVE-2018-5702).
"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_and_brackets_are_removed_from_a_host() {
        for (host, name) in [
            ("localhost:2379", "localhost"),
            ("localhost", "localhost"),
            ("[::1]:2379", "::1"),
            ("[::1]", "[::1]"),
            ("localhost:::", "localhost:::"),
            ("", ""),
        ] {
            assert_eq!(without_port(host), name, "{host:?}");
        }
    }
}
