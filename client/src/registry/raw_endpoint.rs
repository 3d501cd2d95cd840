//! An endpoint whose metadata is JSON text. The registry stores and returns that text unchanged.

use super::endpoint::Endpoint;
use super::json;
use crate::types::error::{Error, Result};

/// An [`Endpoint`] with its metadata as JSON text. Unlike a `serde_json::Value`, the text keeps the
/// order of fields and numbers of any size.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct RawEndpoint {
    /// The address, in any form that the service's clients understand.
    pub address: String,
    /// One JSON value; `null` for none.
    pub metadata: String,
}

impl RawEndpoint {
    /// Parses the metadata.
    ///
    /// # Errors
    /// `InvalidArgument`: it is not valid JSON.
    pub fn parse(&self) -> Result<Endpoint> {
        let invalid = |error: serde_json::Error| match error.to_string() {
            why if why.starts_with("recursion limit") => too_deep(),
            why => Error::invalid(format!("an endpoint's metadata is not valid JSON: {why}")),
        };
        Ok(Endpoint {
            address: self.address.clone(),
            metadata: json::parse(&self.metadata).map_err(invalid)?,
        })
    }

    /// Like [`Endpoint::with_tags`]. The other fields of the metadata keep their text and their
    /// order.
    ///
    /// # Errors
    /// See [`RawEndpoint::parse`] and [`Endpoint::with_tags`].
    pub fn with_tags(
        mut self,
        tags: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<RawEndpoint> {
        let before = self.parse()?;
        let tagged = before.clone().with_tags(tags)?;
        if tagged != before {
            let object = match before.metadata.is_null() {
                true => "{}",
                false => &self.metadata,
            };
            self.metadata = json::with_field(object, "tags", &tagged.metadata["tags"].to_string());
        }
        Ok(self)
    }
}

pub(super) fn too_deep() -> Error {
    Error::invalid("an endpoint's metadata is nested too deeply")
}
