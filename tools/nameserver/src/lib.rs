//! Serves DNS queries and Prometheus HTTP service discovery from the service registry. It is a
//! client of the cluster, and the command `keystead dns` runs it.
//!
//! [`keystead_catalog`] keeps the catalog in `registry` current, and `dns` and `http` read it.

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
