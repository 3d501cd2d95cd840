//! The nameserver's copy of the registry.
//!
//! `updater` applies the watch to `registrations`, which knows every key. For each service that changed, it builds a
//! new `service` from its `instance`s and puts it into the `catalog`, which the listeners read.

mod catalog;
mod instance;
mod registrations;
mod service;
mod updater;

pub(crate) use catalog::{Catalog, Freshness, SharedCatalog};
pub(crate) use instance::Instance;
pub(crate) use service::Service;
pub(crate) use updater::CatalogUpdater;
