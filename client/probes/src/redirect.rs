//! Finds the URL to which a redirect leads. This file does no I/O.

use percent_encoding::{AsciiSet, CONTROLS, percent_encode};

/// Servers put these into a `Location` as they are, like all bytes outside ASCII.
const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'`');

/// Resolves `location` against the URL `SCHEME://AUTHORITY/PATH` that has responded with it.
pub(crate) fn resolve(scheme: &str, authority: &str, path: &str, location: &[u8]) -> String {
    let location = percent_encode(location, ESCAPED).to_string();
    let (new_path, rest) = location.split_at(location.find(['?', '#']).unwrap_or(location.len()));
    if new_path
        .split('/')
        .next()
        .is_some_and(|it| it.contains(':'))
    {
        return location;
    }
    if new_path.starts_with("//") {
        return format!("{scheme}:{location}");
    }
    let directory = path.rsplit_once('/').map_or("", |(directory, _)| directory);
    let path = match new_path {
        "" => path.to_owned(),
        absolute if absolute.starts_with('/') => without_dots(absolute),
        relative => without_dots(&format!("{directory}/{relative}")),
    };
    format!("{scheme}://{authority}{path}{rest}")
}

fn without_dots(path: &str) -> String {
    let mut kept = Vec::new();
    for part in path.split('/').skip(1) {
        match part {
            "." => {}
            ".." => drop(kept.pop()),
            part => kept.push(part),
        }
    }
    if path.ends_with("/.") || path.ends_with("/..") {
        kept.push("");
    }
    format!("/{}", kept.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_location_is_resolved_as_by_a_browser() {
        for (location, expected) in [
            ("https://b/c", "https://b/c"),
            ("//b/c", "http://b/c"),
            ("/up/?next=http://b", "http://a:1/up/?next=http://b"),
            ("health/", "http://a:1/app/health/"),
            ("../../é up", "http://a:1/%C3%A9%20up"),
            (".", "http://a:1/app/"),
            ("?deep", "http://a:1/app/health?deep"),
        ] {
            let resolved = resolve("http", "a:1", "/app/health", location.as_bytes());
            assert_eq!(resolved, expected);
        }
    }
}
