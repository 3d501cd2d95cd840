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
    /// Unregistered addresses that may only have lost their lease during this server's outage.
    fallback: Vec<Arc<Instance>>,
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
            fallback: Vec::new(),
        }
    }

    pub(crate) fn with_fallback<'a>(
        mut self,
        all: impl Iterator<Item = &'a Arc<Instance>>,
    ) -> Self {
        self.fallback = all.filter(|it| !self.is_registered(it)).cloned().collect();
        self
    }

    /// Whether nothing is left of the service.
    pub fn is_empty(&self) -> bool {
        self.known().next().is_none()
    }

    /// Every endpoint that is served or may be served later.
    pub fn known(&self) -> impl Iterator<Item = &Instance> {
        self.instances.iter().chain(&self.fallback).map(Arc::as_ref)
    }

    /// Narrows some [known](Self::known) endpoints to those that callers should use: the healthy
    /// ones, or else those of the [fallback](keystead_client::Fallback).
    pub fn usable<'a>(
        &self,
        selected: impl IntoIterator<Item = &'a Instance>,
    ) -> Vec<&'a Instance> {
        let mut usable = Vec::from_iter(selected.into_iter().filter(|it| it.is_healthy));
        if !self.fallback.is_empty() && usable.iter().any(|it| self.is_registered(it)) {
            usable.retain(|it| self.is_registered(it));
        }
        usable
    }

    fn is_registered(&self, instance: &Instance) -> bool {
        self.instances
            .binary_search_by_key(&&instance.address, |it| &it.address)
            .is_ok()
    }
}
