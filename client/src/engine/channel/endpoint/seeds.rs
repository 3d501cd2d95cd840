//! The configured endpoints, from which DNS and the member list lead to others.

use http::uri::Scheme;

use super::address::{Address, NEEDS_TLS};
use super::srv::Srv;
use crate::types::error::{Error, Result};

#[derive(Clone, Default)]
pub(crate) struct Seeds {
    pub addresses: Vec<Address>,
    pub services: Vec<Srv>,
}

impl Seeds {
    /// # Errors
    /// `InvalidArgument`: an endpoint is not valid, or there is none.
    pub(crate) fn parse(endpoints: &[String]) -> Result<Seeds> {
        if endpoints.is_empty() {
            return Err(Error::invalid("a client needs at least one endpoint"));
        }
        let mut seeds = Seeds::default();
        for name in endpoints {
            if let Some(service) = Srv::parse(name)? {
                seeds.services.push(service);
                continue;
            }
            let address = Address::parse(name)?;
            if address.scheme == Scheme::HTTPS && !cfg!(feature = "tls") {
                return Err(Error::invalid(format!("endpoint {name:?}: {NEEDS_TLS}")));
            }
            seeds.addresses.push(address);
        }
        Ok(seeds)
    }

    /// The endpoints as the user wrote them.
    pub(crate) fn names(&self) -> Vec<String> {
        let addresses = self.addresses.iter().map(|it| it.name().to_owned());
        let services = self.services.iter().map(|it| it.name.clone());
        addresses.chain(services).collect()
    }
}
