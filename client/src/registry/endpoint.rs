//! An endpoint of a service: its address, its metadata, and the fields of the metadata that the client reads.

use serde_json::Value;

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
}
