//! The nameserver's index of the registry: the `catalog` has each `service` with its `records`.

mod catalog;
mod misplaced;
mod records;
mod service;

pub(crate) use catalog::{Catalog, SharedCatalog};
pub(crate) use misplaced::MisplacedServices;
pub(crate) use records::Records;
pub(crate) use service::Service;
