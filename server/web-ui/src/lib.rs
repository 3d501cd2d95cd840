//! Serves the web UI, for a member and for `keystead ui`. The directory `web/` is embedded
//! unchanged, with no JavaScript build step. This crate does no I/O and does not access the
//! cluster.

mod context;
mod files;

use bytes::Bytes;
use http::header::{
    ALLOW, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, LOCATION, REFERRER_POLICY,
    X_CONTENT_TYPE_OPTIONS,
};
use http::request::Parts;
use http::response::Builder;
use http::{Method, Response, StatusCode};

pub use context::{Context, Hosts, Identity};
use files::File;

const INDEX: &str = "index.html";

/// The web UI loads only its own files, and the browser refuses to turn any string into markup or
/// code. The sources of `connect-src` come last, so that origins can be appended.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; base-uri 'none'; \
    form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'; \
    connect-src 'self'";

/// Responds to a request for `/ui` or a path below it. Returns None if `path` does not belong to
/// the web UI. `path` is the request's path without the server's own prefix.
pub fn respond(
    path: &str,
    request: &Parts,
    context: impl FnOnce() -> Context,
) -> Option<Response<Bytes>> {
    let mut policy = POLICY.to_owned();
    let (mut head, mut body) = match path.strip_prefix("/ui")? {
        "" => {
            // Relative, because a proxy may have removed a prefix.
            let head = Response::builder().status(StatusCode::TEMPORARY_REDIRECT);
            (head.header(LOCATION, "ui/"), Bytes::new())
        }
        "/" | "/index.html" => {
            policy.extend(context().origins.iter().flat_map(|origin| [" ", origin]));
            let index = File::find(INDEX)?;
            (uncached(index.content_type), index.content.into())
        }
        "/context.json" => {
            let json = serde_json::to_vec(&context()).expect("texts have a JSON form");
            (uncached("application/json"), json.into())
        }
        file => revalidated(File::find(file.strip_prefix('/')?)?, request),
    };
    if request.method != Method::GET && request.method != Method::HEAD {
        head = Response::builder().status(StatusCode::METHOD_NOT_ALLOWED);
        (head, body) = (head.header(ALLOW, "GET, HEAD"), Bytes::new());
    }
    let response = head
        .header(CONTENT_SECURITY_POLICY, policy)
        // The address may hold a secret. With `no-referrer`, some browsers would also hide the
        // origin from this server.
        .header(REFERRER_POLICY, "same-origin")
        .header(X_CONTENT_TYPE_OPTIONS, "nosniff")
        .body(body);
    Some(response.expect("all headers are visible ASCII"))
}

/// The head of a response that depends on the context.
fn uncached(content_type: &'static str) -> Builder {
    Response::builder()
        .header(CONTENT_TYPE, content_type)
        .header(CACHE_CONTROL, "no-store")
}

/// The browser asks about a file each time, so that it never mixes the modules of two releases.
fn revalidated(file: &File, request: &Parts) -> (Builder, Bytes) {
    let head = Response::builder()
        .header(CACHE_CONTROL, "no-cache")
        .header(ETAG, file.etag);
    if file.is_cached(&request.headers) {
        return (head.status(StatusCode::NOT_MODIFIED), Bytes::new());
    }
    let head = head.header(CONTENT_TYPE, file.content_type);
    (head, file.content.into())
}
