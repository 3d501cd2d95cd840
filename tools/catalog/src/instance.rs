//! What a catalog keeps of one key of the registry. It shares no memory with the message that
//! brought the key.

use keystead_client::{BadAddress, Endpoint, Host, Location};

/// One registration of an endpoint.
#[derive(Debug)]
pub struct Instance {
    /// The address as it was registered, but without a password: anybody may ask for it.
    pub address: Box<str>,
    /// Its host and port.
    pub location: Result<Location, BadAddress>,
    /// Whether it is neither failing nor in maintenance.
    pub is_healthy: bool,
    /// Whether an operator has taken it out of rotation.
    pub is_in_maintenance: bool,
    /// Whether its key can expire.
    pub has_lease: bool,
    /// See [`Endpoint::weight`].
    pub weight: f64,
    /// See [`Endpoint::tags`].
    pub tags: Box<[Box<str>]>,
    /// The metadata as JSON text, which takes a tenth of the memory of its parsed form. Empty
    /// unless it is an object.
    pub metadata: Box<str>,
    /// The revision at which the key was last written.
    pub revision: i64,
}

impl Instance {
    /// An instance without maintenance and lease.
    pub fn new(endpoint: &Endpoint, is_healthy: bool, revision: i64) -> Instance {
        let object = Some(&endpoint.metadata).filter(|it| it.is_object());
        Instance {
            address: endpoint.redacted_address().into(),
            location: endpoint.location(),
            is_healthy,
            is_in_maintenance: false,
            has_lease: false,
            weight: endpoint.weight(),
            tags: endpoint.tags().map(Box::from).collect(),
            metadata: object.map_or_else(Box::default, |it| it.to_string().as_str().into()),
            revision,
        }
    }

    /// The host without a final dot, if it is a name.
    pub fn host_name(&self) -> Option<&str> {
        match &self.location.as_ref().ok()?.host {
            Host::Name(name) => Some(name.trim_end_matches('.')),
            Host::Ip(_) => None,
        }
    }
}
