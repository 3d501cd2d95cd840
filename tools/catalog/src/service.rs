//! The endpoints of one service at one revision.

use std::cmp::Reverse;
use std::sync::Arc;

use crate::instance::Instance;

/// A service. It never changes: a new one replaces it.
#[derive(Debug)]
pub struct RegisteredService {
    /// The name without the registry's prefix.
    pub name: Arc<str>,
    /// One registration of each address, in the order of the addresses.
    pub instances: Box<[Arc<Instance>]>,
}

impl RegisteredService {
    /// Of the registrations of one address, a healthy one counts before a failing one, and then the
    /// latest.
    pub fn new(name: Arc<str>, mut instances: Vec<Arc<Instance>>) -> RegisteredService {
        let rank = |it: &Instance| Reverse((it.is_healthy, it.revision));
        instances.sort_unstable_by(|a, b| (&a.address, rank(a)).cmp(&(&b.address, rank(b))));
        instances.dedup_by(|a, b| a.address == b.address);
        RegisteredService {
            name,
            instances: instances.into(),
        }
    }

    /// Whether nothing is left of the service.
    pub fn is_empty(&self) -> bool {
        self.known().next().is_none()
    }

    /// Every endpoint that is served or may be served later.
    pub fn known(&self) -> impl Iterator<Item = &Instance> {
        self.instances.iter().map(Arc::as_ref)
    }
}
