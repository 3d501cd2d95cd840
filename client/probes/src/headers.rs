//! The headers of a probe's request, in the user's order and spelling. This file does no I/O.

use http::request::Builder;
use http::{HeaderName, HeaderValue, Request};

use crate::error::InvalidProbe;

pub(crate) const HOST: &str = "Host";

/// Names and values that are valid in HTTP.
#[derive(Clone, Default)]
pub(crate) struct Headers(Vec<(String, String)>);

impl Headers {
    /// Adds a header of the user.
    pub(crate) fn add(&mut self, name: &str, value: &str) -> Result<(), InvalidProbe> {
        let (name, value) = (name.trim(), value.trim());
        HeaderName::try_from(name).map_err(|_| InvalidProbe::HeaderName)?;
        let is_valid = match name.eq_ignore_ascii_case(HOST) {
            true => value.parse::<http::uri::Authority>().is_ok() && self.get(HOST).is_none(),
            false => HeaderValue::from_bytes(value.as_bytes()).is_ok(),
        };
        if !is_valid {
            return Err(InvalidProbe::HeaderValue(name.to_owned()));
        }
        self.0.push((name.to_owned(), value.to_owned()));
        Ok(())
    }

    /// These headers, after those of `defaults` that they do not replace.
    pub(crate) fn after<'a>(
        &self,
        defaults: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Headers {
        let kept = defaults
            .into_iter()
            .filter(|(name, _)| self.get(name).is_none());
        let kept = kept.map(|(name, value)| (name.to_owned(), value.to_owned()));
        Headers(kept.chain(self.0.iter().cloned()).collect())
    }

    /// Begins a request of HTTP/2, in which `Host` is the authority and `Connection` is forbidden.
    pub(crate) fn http2_request(&self, scheme: &str, path: &str) -> Builder {
        let authority = self.get(HOST).unwrap_or_default();
        let request = Request::get(format!("{scheme}://{authority}{path}"));
        let is_of_http1 = |name: &str| {
            [HOST, "Connection"]
                .iter()
                .any(|it| it.eq_ignore_ascii_case(name))
        };
        let headers = self.iter().filter(|(name, _)| !is_of_http1(name));
        headers.fold(request, |request, (name, value)| {
            request.header(name, value.as_bytes())
        })
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let found = self.iter().find(|it| it.0.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (&name[..], &value[..]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_need_not_be_ascii() {
        let mut headers = Headers::default();
        headers.add(HOST, "a").expect("a valid host");
        headers.add("X-Zone", "Zürich").expect("a valid value");
        let request = headers.http2_request("http", "/").body(());
        let request = request.expect("a valid request");
        assert_eq!(request.headers()["X-Zone"].as_bytes(), "Zürich".as_bytes());
    }
}
