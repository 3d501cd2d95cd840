//! An endpoint of a service: its address, its metadata, and the fields of the metadata that the
//! client reads.

use serde_json::Value;

use super::dial_target::DialTarget;
use super::location::{BadAddress, Location};
use super::password;
use crate::types::error::{Error, Result};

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
#[expect(clippy::exhaustive_structs)]
pub struct Endpoint {
    /// The address, in any form that the service's clients understand, without a password.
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

    /// The endpoint's share of [`Pick::Weighted`](crate::Pick::Weighted): the metadata's field
    /// `weight` if that is a number of at least 0, and otherwise 1.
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
    /// `InvalidArgument`: a tag is empty, the metadata is neither an object nor `null`, or its
    /// `tags` is no array.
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

    /// The host and the port in an address such as `HOST`, `HOST:PORT` or a URL. No name is looked
    /// up.
    ///
    /// # Errors
    /// The address names no host that others can reach.
    pub fn location(&self) -> Result<Location, BadAddress> {
        let mut location: Location = self.address.parse()?;
        location.is_https |= self.is_marked_secure();
        Ok(location)
    }

    /// Where a caller connects, and whether with TLS. `None` if the address has no host or no port.
    ///
    /// ```
    /// let endpoint = keystead_client::Endpoint::new("https://10.0.0.1/v1");
    /// let target = endpoint.dial_target().expect("the scheme implies a port");
    /// assert_eq!((&*target.host, target.port, target.is_secure), ("10.0.0.1", 443, true));
    /// ```
    pub fn dial_target(&self) -> Option<DialTarget> {
        let mut target = DialTarget::parse(&self.address)?;
        target.is_secure |= self.is_marked_secure();
        Some(target)
    }

    /// The address for a log or a label. Other clients may have registered one with a password,
    /// which a placeholder replaces.
    pub fn redacted_address(&self) -> String {
        password::redacted(&self.address)
    }

    /// Spring registers all metadata as strings.
    fn is_marked_secure(&self) -> bool {
        match &self.metadata["secure"] {
            Value::String(text) => text.eq_ignore_ascii_case("true"),
            other => other == true,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The callers in the other languages, and the xDS server, run the same cases.
    #[test]
    fn a_registration_has_one_dial_target() {
        let table = include_str!("../../tests/endpoints.tsv");
        for case in table.lines().filter(|it| !it.starts_with('#')) {
            let fields = Vec::from_iter(case.split('\t'));
            let endpoint = Endpoint {
                metadata: fields[1].parse().expect("the metadata is JSON"),
                ..Endpoint::new(fields[0])
            };
            let target = endpoint.dial_target();
            if let (Some(target), Ok(location)) = (&target, endpoint.location()) {
                assert_eq!(location.is_https, target.is_secure, "{case}");
            }
            assert_eq!(
                target.map_or("-".into(), |it| it.to_string()),
                fields[2],
                "{case}"
            );
        }
    }

    #[test]
    fn a_host_that_only_the_callers_system_understands_is_dialled() {
        for address in [
            "0.0.0.0:80",
            "[::]:80",
            "[fe80::1%enP1]:80",
            "_api:80",
            "büro:80",
        ] {
            let target = Endpoint::new(address).dial_target();
            assert_eq!(
                target.map(|it| it.to_string()),
                Some(format!("http://{address}"))
            );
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
