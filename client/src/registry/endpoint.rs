//! An endpoint of a service: its address, its metadata, and the fields of the metadata that the client reads.

use std::net::Ipv6Addr;

use serde_json::Value;

use crate::error::{Error, Result};

/// An endpoint of a service.
///
/// ```
/// # use keystead_client::{Endpoint, serde_json::json};
/// let endpoint = Endpoint {
///     metadata: json!({"zone": "a", "weight": 3}),
///     ..Endpoint::new("10.0.0.1:80")
/// };
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Endpoint {
    /// The address, in any form that the service's clients understand.
    pub address: String,
    /// Additional data; `null` for none.
    pub metadata: Value,
}

impl Endpoint {
    /// An endpoint without metadata.
    pub fn new(address: impl Into<String>) -> Endpoint {
        Endpoint {
            address: address.into(),
            metadata: Value::Null,
        }
    }

    /// The endpoint's share of [`Pick::Weighted`](crate::Pick::Weighted): the metadata's field `weight` if that is a
    /// number of at least 0, and otherwise 1.
    pub fn weight(&self) -> f64 {
        let weight = self.metadata.get("weight").and_then(Value::as_f64);
        weight.filter(|weight| *weight >= 0.0).unwrap_or(1.0)
    }

    /// The metadata's field `zone`, if that is a string.
    pub fn zone(&self) -> Option<&str> {
        self.metadata.get("zone")?.as_str()
    }

    /// The strings in the metadata's array `tags`.
    pub fn tags(&self) -> impl Iterator<Item = &str> {
        let tags = self.metadata["tags"].as_array().into_iter().flatten();
        tags.filter_map(Value::as_str)
    }

    /// Whether one of the [tags](Endpoint::tags) is exactly `tag`.
    pub fn has_tag(&self, tag: &str) -> bool {
        self.tags().any(|own| own == tag)
    }

    /// Adds the tags that the endpoint does not have yet. Callers choose by them with
    /// [`Resolver::with_tags`](crate::Resolver::with_tags).
    ///
    /// ```
    /// let endpoint = keystead_client::Endpoint::new("10.0.0.1:5432").with_tags(["primary"])?;
    /// assert_eq!(endpoint.metadata.to_string(), r#"{"tags":["primary"]}"#);
    /// # keystead_client::Result::<()>::Ok(())
    /// ```
    ///
    /// # Errors
    /// `InvalidArgument`: a tag is empty, the metadata is neither an object nor `null`, or its `tags` is no array.
    pub fn with_tags(
        mut self,
        tags: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<Endpoint> {
        for tag in tags {
            let tag = tag.into();
            if tag.is_empty() {
                return Err(Error::invalid("a tag must not be empty"));
            }
            if !self.metadata.is_object() && !self.metadata.is_null() {
                return Err(Error::invalid(
                    "the metadata of an endpoint with tags must be an object",
                ));
            }
            let is_new = !self.has_tag(&tag);
            match &mut self.metadata["tags"] {
                Value::Array(tags) => tags.extend(is_new.then_some(Value::String(tag))),
                none @ Value::Null => *none = vec![tag].into(),
                _ => return Err(Error::invalid("`tags` in the metadata must be an array")),
            }
        }
        Ok(self)
    }

    /// The host in an address such as `HOST`, `HOST:PORT` or a URL, without brackets. It may be empty.
    pub fn host(&self) -> &str {
        self.host_and_port().0.trim_matches(['[', ']'])
    }

    /// What follows the colon after the [host](Endpoint::host), if there is one. It need not be a number.
    pub fn port(&self) -> Option<&str> {
        self.host_and_port().1
    }

    fn host_and_port(&self) -> (&str, Option<&str>) {
        let address = self.address.as_str();
        let rest = address.split_once("://").map_or(address, |(_, rest)| rest);
        let authority = rest.split(['/', '?', '#']).next().unwrap_or(rest);
        let authority = authority.rsplit('@').next().unwrap_or(authority);
        let is_only_ipv6 = authority.ends_with(']') || authority.parse::<Ipv6Addr>().is_ok();
        match authority.rsplit_once(':') {
            Some((host, port)) if !is_only_ipv6 => (host, Some(port)),
            _ => (authority, None),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_address_has_a_host_and_perhaps_a_port() {
        for (address, host, port) in [
            ("10.0.0.1:80", "10.0.0.1", Some("80")),
            ("10.0.0.1:", "10.0.0.1", Some("")),
            (":80", "", Some("80")),
            ("fd00::1", "fd00::1", None),
            ("http://[fd00::1]/a:b", "fd00::1", None),
            ("postgres://app:secret@db:5432/shop", "db", Some("5432")),
        ] {
            let endpoint = Endpoint::new(address);
            assert_eq!((endpoint.host(), endpoint.port()), (host, port));
        }
    }

    #[test]
    fn tags_are_added_once_and_never_replace_other_metadata() {
        for (before, after) in [
            (json!(null), Some(json!({"tags": ["a", "b"]}))),
            (
                json!({"tags": [1, "b"], "x": 2}),
                Some(json!({"tags": [1, "b", "a"], "x": 2})),
            ),
            (json!({"tags": "a"}), None),
            (json!("text"), None),
        ] {
            let endpoint = Endpoint {
                metadata: before,
                ..Endpoint::new("a:1")
            };
            let tagged = endpoint.with_tags(["a", "b", "a"]);
            assert_eq!(tagged.ok().map(|it| it.metadata), after);
        }
        assert!(Endpoint::new("a:1").with_tags([""]).is_err());
    }
}
