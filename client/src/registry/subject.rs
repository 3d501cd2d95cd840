//! What a registration registers, and the keys and values that follow from it.

use bytes::Bytes;

use super::endpoint::Endpoint;
use super::entry::{self, CheckFailure, Follows};
use super::location::BadAddress;
use super::maintenance::mark::MaintenanceTarget;
use super::raw_endpoint::{RawEndpoint, too_deep};
use crate::process::Process;
use crate::types::error::{Error, Result};

/// An endpoint of a service, and the process that registers it.
#[derive(Clone)]
pub(super) struct Subject {
    service: Bytes,
    endpoint: Endpoint,
    /// The same endpoint, as it is stored.
    raw: RawEndpoint,
    process: Process,
}

impl Subject {
    /// # Errors
    /// `InvalidArgument`: resolvers would skip the endpoint, or its address has a password.
    pub(super) fn new(service: Bytes, raw: RawEndpoint, process: Process) -> Result<Subject> {
        let endpoint = raw.parse()?;
        if endpoint.address.is_empty() {
            return Err(Error::invalid("an endpoint's address must not be empty"));
        }
        if endpoint.redacted_address() != endpoint.address {
            return Err(Error::invalid(
                "an endpoint's address must not contain a password, because every reader of the registry gets it; \
                 store it under a key that only the callers may read",
            ));
        }
        let subject = Subject {
            service,
            endpoint,
            raw,
            process,
        };
        if !subject.is_offered_by(&subject.healthy_value(None, 0)) {
            return Err(too_deep());
        }
        if subject.service.ends_with(b"/") {
            mistake!(
                service = ?subject.service,
                "the name of a service ends with a slash, so exact resolvers of the name without it skip this endpoint"
            );
        }
        let Endpoint { address, .. } = &subject.endpoint;
        if subject.endpoint.location() == Err(BadAddress::NoHost) && !address.starts_with('/') {
            mistake!(
                service = ?subject.service,
                address,
                "a registered address has no host that others can connect to; register the host's own address"
            );
        }
        Ok(subject)
    }

    pub(super) fn service(&self) -> &Bytes {
        &self.service
    }

    pub(super) fn maintenance_targets(&self) -> Vec<MaintenanceTarget> {
        MaintenanceTarget::covering(&self.service, &self.endpoint, Some(&self.process))
    }

    /// The plain key, `SERVICE/ADDRESS`.
    pub(super) fn key(&self) -> Bytes {
        entry::key(&self.service, &self.endpoint.address)
    }

    /// The key for the reason of the registration whose further key is `further`.
    pub(super) fn failing_key(&self, further: &[u8]) -> Bytes {
        let address_and_id = &further[entry::prefix(&self.service).len()..];
        [&entry::failing_prefix(&self.service), address_and_id]
            .concat()
            .into()
    }

    pub(super) fn healthy_value(&self, follows: Option<Follows>, sibling: u64) -> Bytes {
        entry::encode(&self.raw, &self.process, follows, sibling)
    }

    pub(super) fn failing_value(&self, follows: Follows, failure: &CheckFailure) -> Bytes {
        entry::encode_failing(&self.raw, Some(&self.process), Some(follows), failure)
    }

    /// Whether resolvers find the endpoint's address in `value`.
    pub(super) fn is_offered_by(&self, value: &[u8]) -> bool {
        entry::healthy_endpoint(value).is_some_and(|it| it.address == self.endpoint.address)
    }
}
