//! The in-memory copy of the service registry from which `keystead dns` and `keystead xds` serve.
//!
//! ```text
//!   cluster ──watch──► updater ──► registrations ──changed services──► a server's Catalog
//!   name servers ──► lookups ──addresses of its hosts─────────────────────────┘
//! ```
//!
//! Each server indexes the services for its own protocol. No request waits for the cluster or for a
//! name server, because a catalog keeps its content while they are down.

mod catalog;
mod hosts;
pub mod http;
mod instance;
mod lookups;
mod registrations;
mod service;
mod status;
mod updater;

pub use catalog::{Catalog, Problem};
pub use hosts::Hosts;
pub use instance::Instance;
pub use lookups::Lookups;
pub use service::RegisteredService;
pub use status::{Freshness, Status};
pub use updater::CatalogUpdater;
