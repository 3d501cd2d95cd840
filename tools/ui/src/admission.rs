//! Decides whether a request comes from the user's web UI. Other users of the machine and the web
//! pages in the user's browser can all reach the port.
//!
//! The secret is the first part of every path. A cookie would not do: browsers send it to every
//! port of localhost.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::header::{HOST, ORIGIN};
use http::request::Parts;
use http::uri::Authority;

/// 144 bits, which base64 writes without a partial character.
const SECRET_BYTES: usize = 18;
/// Names that no DNS server can point elsewhere. Any port is accepted, because a tunnel may have
/// another.
const LOOPBACK_HOSTS: [&str; 3] = ["127.0.0.1", "localhost", "[::1]"];

/// The secret in the link. It lasts as long as the process.
pub(crate) struct Secret(String);

/// Why a request is not admitted.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Rejection {
    #[error("keystead ui accepts only requests for 127.0.0.1 and localhost.")]
    Host,
    #[error("keystead ui does not accept cross-origin requests.")]
    Origin,
    #[error("Open the link that keystead ui printed. It changes with every start.")]
    Secret,
}

impl Secret {
    pub(crate) fn generate() -> Secret {
        let mut random = [0; SECRET_BYTES];
        aws_lc_rs::rand::fill(&mut random).expect("AWS-LC ends the process if it has no entropy");
        Secret(URL_SAFE_NO_PAD.encode(random))
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the request's path after the secret.
    pub(crate) fn admit<'a>(&self, request: &'a Parts) -> Result<&'a str, Rejection> {
        let host = request.headers.get(HOST).ok_or(Rejection::Host)?.as_bytes();
        if !Authority::try_from(host).is_ok_and(|it| LOOPBACK_HOSTS.contains(&it.host())) {
            return Err(Rejection::Host);
        }
        let mut origins = request.headers.get_all(ORIGIN).into_iter();
        if origins.any(|origin| origin.as_bytes().strip_prefix(b"http://") != Some(host)) {
            return Err(Rejection::Origin);
        }
        let path = request.uri.path().strip_prefix('/').unwrap_or_default();
        let (given, rest) = path.split_at(path.find('/').unwrap_or(path.len()));
        verify_slices_are_equal(given.as_bytes(), self.0.as_bytes())
            .map(|()| rest)
            .map_err(|_| Rejection::Secret)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_needs_the_secret_a_loopback_host_and_no_foreign_origin() {
        #[rustfmt::skip]
        let cases = [
            ("/s3cret/ui/", "127.0.0.1:1",         None,                       Ok("/ui/")),
            ("/s3cret/ui/", "localhost:2",         Some("http://localhost:2"), Ok("/ui/")),
            ("/s3cret",     "[::1]:1",             None,                       Ok("")),
            ("/ui/",        "127.0.0.1:1",         None,                       Err(Rejection::Secret)),
            ("/",           "127.0.0.1:1",         None,                       Err(Rejection::Secret)),
            ("/s3cre/ui/",  "127.0.0.1:1",         None,                       Err(Rejection::Secret)),
            ("/s3crets/",   "127.0.0.1:1",         None,                       Err(Rejection::Secret)),
            ("/s3cret/ui/", "localhost.example:1", None,                       Err(Rejection::Host)),
            ("/s3cret/ui/", "127.0.0.1:1",         Some("http://127.0.0.1:2"), Err(Rejection::Origin)),
            ("/s3cret/ui/", "127.0.0.1:1",         Some("null"),               Err(Rejection::Origin)),
        ];
        for (path, host, origin, expected) in cases {
            let mut request = http::Request::get(path).header(HOST, host);
            if let Some(origin) = origin {
                request = request.header(ORIGIN, origin);
            }
            let (request, ()) = request.body(()).expect("a request").into_parts();
            let admitted = Secret("s3cret".to_owned()).admit(&request);
            assert_eq!(admitted, expected, "{path} {host} {origin:?}");
        }
    }
}
