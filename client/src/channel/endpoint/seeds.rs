//! The configured endpoints, from which DNS and the member list lead to others.

use super::address::Address;
use super::srv::Srv;
use crate::error::{Error, Result};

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
        let (mut addresses, mut services) = (Vec::new(), Vec::new());
        for name in endpoints {
            match Srv::parse(name)? {
                Some(service) => services.push(service),
                None => addresses.push(Address::parse(name)?),
            }
        }
        addresses.iter().try_for_each(Address::check_supported)?;
        Ok(Seeds {
            addresses,
            services,
        })
    }

    /// The endpoints as the user wrote them.
    pub(crate) fn names(&self) -> Vec<String> {
        let addresses = self.addresses.iter().map(|it| it.name().to_owned());
        let services = self.services.iter().map(|it| it.name.clone());
        addresses.chain(services).collect()
    }
}
