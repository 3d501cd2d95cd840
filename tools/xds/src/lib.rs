//! Serves the service registry over xDS, the discovery protocol of gRPC and Envoy. It is a client
//! of the cluster, and the command `keystead xds` runs it.
//!
//! A gRPC client that dials `xds:///NAME` opens one stream, and subscribes to three `resources` in
//! turn: a *listener*, which routes every call to a *cluster*, whose endpoints are in
//! an *assignment*. Only the `assignment` depends on the registry. A listener's routes have the
//! timeouts and retries of a `service_config`.
//!
//! ```text
//!   keystead_catalog ──changed services──► index ──assignments──► session ◄──► transport ◄──► client
//! ```
//!
//! Only the aggregated, state-of-the-world variant of xDS v3 is served.

mod assignment;
mod error;
mod index;
mod messages;
mod monitoring;
mod quota;
mod resources;
mod selection;
mod server;
mod service_config;
mod session;
mod transport;
mod warnings;

pub use error::Error;
pub use server::{Options, Tls, XdsServer};
pub use service_config::ServiceConfig;
