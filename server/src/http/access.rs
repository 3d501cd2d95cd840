//! Checks the host and the origin of HTTP requests. `--host-whitelist` protects against DNS
//! rebinding. `--cors` lists the origins whose web pages may call the member. A browser sends a
//! simple POST or opens a WebSocket without a preflight request, so such requests from other
//! origins are refused here. Their other requests change nothing, and the browser hides the
//! responses.

use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN, HOST,
    ORIGIN,
};
use http::request::Parts;
use http::{HeaderValue, Method, StatusCode};

use super::{HttpResponse, gateway, text};
use crate::config::Config;
use crate::member::local_member::LocalMember;
use crate::net::{HttpRequest, rejection};

/// etcd's response to users of certificates.
const NAME_IS_IGNORED: &str = "CommonName of client sending a request against gateway will be ignored and not used as expected";
const FOREIGN_PAGE: &str = "--cors does not allow web pages from this origin to call the member";
/// Allows every host or origin.
const ANY: &str = "*";

/// Returns the response to a request that is not allowed, or None if it is allowed.
pub(super) fn refuse(member: &LocalMember, request: &HttpRequest) -> Option<HttpResponse> {
    let client = &request.client;
    if may_be_call(&request.head) && is_foreign_page(&member.config.cors, &request.head) {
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

/// Returns the response to a request for a host that is not allowed, or None if the host is
/// allowed.
fn refuse_unknown_host(config: &Config, head: &Parts) -> Option<HttpResponse> {
    let host = requested_host(head);
    if allows(&config.host_whitelist, host) {
        return None;
    }
    rejection::host(host);
    Some(text(StatusCode::MISDIRECTED_REQUEST, unknown_host(host)))
}

/// Whether a request may reach the services.
fn may_be_call(head: &Parts) -> bool {
    gateway::is_handshake(head)
        || !matches!(head.method, Method::GET | Method::HEAD | Method::OPTIONS)
}

/// Whether a request comes from a page that `cors` does not allow. Clients that are not browsers
/// send no origin, or that of the member.
fn is_foreign_page(cors: &[String], head: &Parts) -> bool {
    let Some(origin) = head.headers.get(ORIGIN) else {
        return false;
    };
    let origin = origin.to_str().unwrap_or_default();
    let is_own = origin.split_once("://").is_some_and(|(scheme, _)| {
        is_same_origin(origin, &format!("{scheme}://{}", authority(head)))
    });
    !is_own && allowed_origin(cors, head).is_none()
}

/// Browsers write an origin in lower case and without the default port, which `--cors` demands.
fn is_same_origin(one: &str, other: &str) -> bool {
    let normal = |origin: &str| {
        let origin = origin.to_ascii_lowercase();
        let default_port = if origin.starts_with("https:") {
            ":443"
        } else {
            ":80"
        };
        origin
            .strip_suffix(default_port)
            .unwrap_or(&origin)
            .to_owned()
    };
    normal(one) == normal(other)
}

/// Returns the origin whose pages may read the response.
pub(super) fn allowed_origin(cors: &[String], head: &Parts) -> Option<HeaderValue> {
    if allows(cors, ANY) {
        return Some(HeaderValue::from_static(ANY));
    }
    let origin = head.headers.get(ORIGIN)?;
    let text = origin.to_str().ok()?;
    let is_listed = cors.iter().any(|listed| is_same_origin(listed, text));
    is_listed.then(|| origin.clone())
}

/// Adds the headers that let the pages of `origin` read the response.
pub(super) fn allow_origin(response: &mut HttpResponse, origin: Option<HeaderValue>) {
    let Some(origin) = origin else { return };
    let headers = response.headers_mut();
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
    without_port(authority(head))
}

/// Returns the host and port in the request. HTTP/2 has no header for them.
fn authority(head: &Parts) -> &str {
    let header = head.headers.get(HOST).and_then(|host| host.to_str().ok());
    let host = head.uri.authority().map(|authority| authority.as_str());
    host.or(header).unwrap_or_default()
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
    fn only_the_members_own_page_and_those_of_listed_origins_are_not_foreign() {
        let cors = ["https://App.example:443".to_owned()];
        for (uri, origin, is_foreign) in [
            ("/v3/kv/put", "http://m1:2379", false),
            ("/v3/kv/put", "https://app.example", false),
            ("https://m2:2379/v3/kv/put", "https://m2:2379", false),
            ("https://m2:443/v3/kv/put", "https://m2", false),
            ("/v3/kv/put", "http://app.example", true),
            ("/v3/kv/put", "http://m1:2380", true),
            ("/v3/kv/put", "null", true),
        ] {
            let mut request = http::Request::post(uri).header(ORIGIN, origin);
            if uri.starts_with('/') {
                request = request.header(HOST, "m1:2379");
            }
            let (head, ()) = request.body(()).expect("a request").into_parts();
            assert_eq!(is_foreign_page(&cors, &head), is_foreign, "{uri} {origin}");
            assert!(!is_foreign_page(&[], &head));
        }
    }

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
