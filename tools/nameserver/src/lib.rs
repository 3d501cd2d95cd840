//! Serves DNS queries and Prometheus HTTP service discovery from the service registry. It is a client of the cluster,
//! and the command `keystead dns` runs it.
//!
//! ```text
//!   cluster ──watch──► registry::follow ──► Registrations ──changed services──► Catalog ◄── dns: UDP, TCP
//!                                           every key                             ▲     ◄── http: targets, health
//!   other name servers ──► registry::lookups ──addresses of host names────────────┘
//! ```
//!
//! No request waits for the cluster or for another name server: all are served from the catalog, which keeps its
//! content while they are down.

mod dns;
mod domain;
mod error;
mod http;
mod metrics;
mod nameserver;
mod registry;

pub use domain::Domain;
pub use error::Error;
pub use keystead_client::host_name::BadName;
pub use nameserver::{Nameserver, Options};
