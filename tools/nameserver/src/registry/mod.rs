//! The nameserver's copy of the registry.
//!
//! `updater` applies the watch to `registrations`, which knows every key. For each service that changed, it builds a
//! new `service` from its `instance`s and puts it into the `catalog`, which the listeners read. `lookups` keeps
//! the addresses of the catalog's `hosts` current.

mod catalog;
mod hosts;
mod instance;
mod lookups;
mod misplaced;
mod records;
mod registrations;
mod service;
mod updater;

pub(crate) use catalog::{Catalog, Freshness, SharedCatalog};
pub(crate) use instance::Instance;
pub(crate) use lookups::Lookups;
pub(crate) use misplaced::MisplacedServices;
pub(crate) use records::Records;
pub(crate) use service::Service;
pub(crate) use updater::CatalogUpdater;
