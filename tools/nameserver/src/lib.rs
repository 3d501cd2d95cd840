//! Answers DNS queries and Prometheus's HTTP discovery from the service registry. It is a client of the cluster, and
//! the command `keystead dns` runs it.
//!
//! ```text
//!   cluster ──watch──► registry::follow ──► Registrations ──changed services──► Catalog ◄── dns: UDP, TCP
//!                                           every key                                   ◄── http: targets, health
//! ```
//!
//! No request waits for the cluster: all are answered from the catalog, which keeps its content while the cluster is
//! down.

mod dns;
mod domain;
mod error;
mod http;
mod metrics;
mod nameserver;
mod registry;

pub use domain::Domain;
pub use error::Error;
pub use keystead_location::BadName;
pub use nameserver::{Nameserver, Options};
