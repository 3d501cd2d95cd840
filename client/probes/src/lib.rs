//! Health checks for the service registry that ask a server: over HTTP, over TCP or with gRPC's
//! health service.
//!
//! ```no_run
//! # async fn example(client: keystead_client::Client) -> Result<(), Box<dyn std::error::Error>> {
//! use keystead_client::{Endpoint, Register};
//! use keystead_probes::Probe;
//!
//! let api = Register::new("services/api", Endpoint::new("10.0.0.1:8080"));
//! let check = Probe::new("http://127.0.0.1:8080/health")?.into_check();
//! let registration = client.register_checked(api, check).await?;
//! # Ok(())
//! # }
//! ```
//!
//! The libraries for other languages contain this crate, so it runs inside other programs. It
//! raises no SIGPIPE and spawns no task: dropping a probe's future closes its connection.

mod error;
mod grpc;
mod headers;
mod http1;
mod http2;
mod output_log;
mod probe;
mod reason;
mod redirect;
mod reply;
mod socket;
mod target;

pub use error::InvalidProbe;
#[doc(hidden)]
pub use output_log::OutputLog;
pub use probe::Probe;

/// Lets a server tell probes from other requests, for example to keep them out of its log.
const USER_AGENT: &str = concat!("keystead-check/", env!("CARGO_PKG_VERSION"));
