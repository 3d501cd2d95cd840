//! `keystead init` and `keystead cert`: the folder from which an administrator sets a cluster up and keeps it.
//!
//! ```text
//! cluster/
//!   authority/   ca.crt ca.key peer-ca.crt peer-ca.key            never leaves the administrator
//!                revocations                                      a copy of those that were sent to the cluster
//!   admin/       endpoints ca.crt client.crt client.key           a profile; there is one for each user
//!   m1/          keystead.yaml ca.crt server.crt server.key       one for each member
//!                peer-ca.crt peer.crt peer.key
//!   removed/     the folders of members that were replaced
//! ```
//!
//! These files are its only record. It reaches the cluster through the public API, and never a host: people copy the
//! folders. A folder appears whole or not at all, and a private key is replaced only on request.

mod authority;
mod cluster_folder;
mod configuration;
mod error;
mod files;
mod host;
mod membership;
mod renewal;
mod revocation;
mod rotation;
#[cfg(test)]
mod tests;
mod users;

pub use authority::{DEFAULT_VALIDITY, check_validity};
pub use cluster_folder::{ClusterFolder, NewMember};
pub use configuration::CONFIGURATION;
pub use error::Error;
pub use host::Host;
pub use membership::Joining;
pub use renewal::{Renewal, certificates};
pub use revocation::Revoked;
pub use rotation::RotationStep;
pub use users::NewUser;
