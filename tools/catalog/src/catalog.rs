//! What the updater and the lookups need from a server's index of the services.

use std::sync::Arc;

use crate::hosts::Hosts;
use crate::service::RegisteredService;
use crate::status::Status;

/// All services at one revision.
pub trait Catalog {
    /// How current the services are.
    fn status(&mut self) -> &mut Status;

    /// The host names to look up.
    fn hosts(&mut self) -> &mut Hosts;

    /// Replaces the services that a revision has changed, and removes those that are empty. The
    /// status has that revision already.
    fn replace(&mut self, changed: Vec<RegisteredService>);

    /// A lookup of this name has ended, and [`Catalog::hosts`] has its result.
    fn looked_up(&mut self, _host: &str) {}
}

/// A service or an endpoint that a server cannot serve.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    /// The name without the registry's prefix.
    pub service: Arc<str>,
    /// `None` if the whole service is missing, or one of its tags.
    pub address: Option<String>,
    /// The cause, for an operator.
    pub reason: String,
}
