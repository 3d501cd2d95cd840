//! Redirects clients from paths such as `//v3/kv/put` to `/v3/kv/put`, as every Go server does.
//! Such paths result from a base URL that ends with a slash.

use http::header::{CONTENT_TYPE, LOCATION};
use http::request::Parts;
use http::{HeaderValue, Method, Response, StatusCode};

use super::HttpResponse;

/// Returns the redirect, or None if the path is clean.
pub(super) fn to_clean_path(head: &Parts) -> Option<HttpResponse> {
    let mut clean = clean(head.uri.path())?;
    if let Some(query) = head.uri.query() {
        clean = format!("{clean}?{query}");
    }
    let location = HeaderValue::from_bytes(clean.as_bytes()).ok()?;
    let is_get = head.method == Method::GET;
    let body = if is_get {
        // No other character of a path needs an escape in HTML.
        let link = clean.replace('&', "&amp;").replace('\'', "&#39;");
        format!("<a href=\"{link}\">Temporary Redirect</a>.\n\n")
    } else {
        String::new()
    };
    let mut response = Response::new(body.into());
    *response.status_mut() = StatusCode::TEMPORARY_REDIRECT;
    let headers = response.headers_mut();
    headers.insert(LOCATION, location);
    if is_get || head.method == Method::HEAD {
        headers.insert(
            CONTENT_TYPE,
            HeaderValue::from_static("text/html; charset=utf-8"),
        );
    }
    Some(response)
}

/// Returns the path without empty parts, `.` and `..`, or None if it has none. `/v3` counts as a
/// directory and gets a slash.
fn clean(path: &str) -> Option<String> {
    let mut parts = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    let mut clean = format!("/{}", parts.join("/"));
    if (path.ends_with('/') || clean == "/v3") && clean != "/" {
        clean.push('/');
    }
    (clean != path).then_some(clean)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_parts_and_dots_are_removed() {
        for (path, expected) in [
            ("//v3//kv/put", Some("/v3/kv/put")),
            ("/a/../version", Some("/version")),
            ("/./health/", Some("/health/")),
            ("/v3", Some("/v3/")),
            ("/..", Some("/")),
            ("/health/", None),
            ("/version", None),
            ("/", None),
        ] {
            assert_eq!(clean(path).as_deref(), expected, "{path}");
        }
    }
}
