//! Keeps foreign web pages away from the member. A browser sends a simple POST or opens a WebSocket
//! without a preflight request, so such requests from other origins are refused here, unless
//! `--cors` lists them. Their other requests change nothing, and the browser hides the responses.
//!
//! With DNS rebinding, a page makes its own name resolve to the member, and then looks like the
//! member's web UI. So without TLS, the host in a request must be one of the member's too.

use std::net::IpAddr;

use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN, HOST,
    ORIGIN,
};
use http::request::Parts;
use http::{HeaderValue, Method, StatusCode, Uri};

use super::{HttpResponse, gateway, text};
use crate::config::{Config, ListenAddress};
use crate::member::local_member::LocalMember;
use crate::net::{HttpRequest, rejection};

/// etcd's response to users of certificates.
const NAME_IS_IGNORED: &str = "CommonName of client sending a request against gateway will be ignored and not used as expected";
const FOREIGN_PAGE: &str =
    "web pages from this origin may not call the member; to allow them, list the origin in --cors";
/// Allows every host or origin.
const ANY: &str = "*";

/// Returns the response to a request that is not allowed, or None if it is allowed.
pub(super) fn refuse(member: &LocalMember, request: &HttpRequest) -> Option<HttpResponse> {
    let (client, config, head) = (&request.client, &member.config, &request.head);
    if may_be_call(head) && is_foreign_page(member, request) {
        rejection::request(client.address, &FOREIGN_PAGE);
        return Some(text(StatusCode::FORBIDDEN, FOREIGN_PAGE));
    }
    if !client.encrypted {
        let host = requested_host(head);
        let is_local = client.address.is_some_and(|it| is_loopback(it.ip()));
        let is_checked =
            !config.host_whitelist.is_empty() || is_local && listens_on_loopback(config);
        return (is_checked && !is_own_host(config, host)).then(|| {
            rejection::host(host);
            text(StatusCode::MISDIRECTED_REQUEST, unknown_host(host))
        });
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

fn listens_on_loopback(config: &Config) -> bool {
    let mut listeners = config
        .listen_client
        .iter()
        .chain(&config.listen_client_http);
    listeners.any(|it| matches!(it.address, ListenAddress::Tcp(at) if is_loopback(at.ip())))
}

fn is_loopback(ip: IpAddr) -> bool {
    ip.to_canonical().is_loopback()
}

/// Whether `--host-whitelist` has the host. By default, those are the hosts that no stranger's
/// nameserver controls, and the ones that the operator has advertised or listed in `--cors`.
fn is_own_host(config: &Config, host: &str) -> bool {
    if !config.host_whitelist.is_empty() {
        return config
            .host_whitelist
            .iter()
            .any(|it| it == ANY || it == host);
    }
    let has_host = |url: &String| {
        let url = url.parse::<Uri>();
        url.is_ok_and(|url| url.host().is_some_and(|it| it.eq_ignore_ascii_case(host)))
    };
    // Health checks over HTTP/1.0 send no host.
    host.is_empty()
        || ip_of(host).is_some()
        || host.eq_ignore_ascii_case("localhost")
        || config.advertise_client_urls.iter().any(has_host)
        || config.cors.iter().any(has_host)
}

fn ip_of(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}

/// Whether a request may reach the services.
fn may_be_call(head: &Parts) -> bool {
    gateway::is_handshake(head)
        || !matches!(head.method, Method::GET | Method::HEAD | Method::OPTIONS)
}

/// Whether a request comes from a page that may not call the member. Clients that are not browsers
/// send no origin, or that of the member.
fn is_foreign_page(member: &LocalMember, request: &HttpRequest) -> bool {
    let head = &request.head;
    head.headers.contains_key(ORIGIN)
        && !is_own_page(&member.config, head, request.client.encrypted)
        && allowed_origin(member, head).is_none()
}

fn is_own_page(config: &Config, head: &Parts, is_encrypted: bool) -> bool {
    let origin = head.headers.get(ORIGIN).and_then(|it| it.to_str().ok());
    let is_same = origin.is_some_and(|origin| {
        origin.split_once("://").is_some_and(|(scheme, _)| {
            is_same_origin(origin, &format!("{scheme}://{}", authority(head)))
        })
    });
    is_same && (is_encrypted || is_own_host(config, requested_host(head)))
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

/// Returns the origin whose pages may read the response. The web UI of each member asks the others
/// for their status, so the client URLs of the cluster are allowed too.
pub(super) fn allowed_origin(member: &LocalMember, head: &Parts) -> Option<HeaderValue> {
    let cors = &member.config.cors;
    if cors.iter().any(|it| it == ANY) {
        return Some(HeaderValue::from_static(ANY));
    }
    let origin = head.headers.get(ORIGIN)?;
    let text = origin.to_str().ok()?;
    let is_allowed = cors.iter().any(|listed| is_same_origin(listed, text)) || {
        let members = member.consensus.members();
        let mut urls = members.iter().flat_map(|it| &it.client_urls);
        urls.any(|url| is_origin_of(text, url))
    };
    is_allowed.then(|| origin.clone())
}

/// Whether a page was loaded from a member's client URL, by either name of the loopback address.
fn is_origin_of(origin: &str, client_url: &str) -> bool {
    let by_address = |url: &str| url.replacen("://localhost:", "://127.0.0.1:", 1);
    is_same_origin(&by_address(origin), &by_address(client_url))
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

    fn config(host_whitelist: &[&str]) -> Config {
        Config {
            advertise_client_urls: vec!["http://m1:2379".to_owned()],
            cors: vec!["https://App.example:443".to_owned()],
            host_whitelist: Vec::from_iter(host_whitelist.iter().map(ToString::to_string)),
            ..Config::default()
        }
    }

    #[test]
    fn a_page_is_the_members_own_only_under_a_name_that_cannot_be_rebound() {
        for (host, origin, is_encrypted, is_own) in [
            ("m1:2379", "http://m1:2379", false, true),
            ("localhost:1", "http://localhost:1", false, true),
            ("[::1]:1", "http://[::1]:1", false, true),
            ("m2:443", "https://m2", true, true),
            ("m2:2379", "http://m2:2379", false, false),
            ("m1:2379", "http://m1:2380", false, false),
            ("m1:2379", "null", false, false),
        ] {
            let request = http::Request::post("/").header(HOST, host);
            let request = request.header(ORIGIN, origin).body(());
            let (head, ()) = request.expect("a request").into_parts();
            let found = is_own_page(&config(&[]), &head, is_encrypted);
            assert_eq!(found, is_own, "{host} {origin}");
        }
    }

    #[test]
    fn the_whitelist_replaces_the_members_own_hosts() {
        for host in ["", "10.0.0.1", "::1", "LocalHost", "m1", "app.example"] {
            assert!(is_own_host(&config(&[]), host), "{host}");
            assert!(!is_own_host(&config(&["m2"]), host), "{host}");
        }
        for host in ["m2", "localhost.example", "127.0.0.1.example"] {
            assert!(!is_own_host(&config(&[]), host), "{host}");
            assert!(is_own_host(&config(&[host]), host), "{host}");
            assert!(is_own_host(&config(&[ANY]), host), "{host}");
        }
    }

    #[test]
    fn a_members_origin_may_lack_the_default_port_or_name_the_loopback_address() {
        for (origin, client_url, is_same) in [
            ("https://m2", "https://M2:443", true),
            ("http://localhost:2379", "http://127.0.0.1:2379", true),
            ("http://127.0.0.1:2379", "http://localhost:2379", true),
            ("http://localhost:8080", "http://localhost:2379", false),
            ("http://m2:2379", "https://m2:2379", false),
        ] {
            assert_eq!(is_origin_of(origin, client_url), is_same, "{origin}");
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
