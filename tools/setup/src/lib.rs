//! `keystead init` and `keystead cert`: the directory from which an administrator sets up and
//! maintains a cluster.
//!
//! ```text
//! cluster/
//!   authority/   ca.crt ca.key peer-ca.crt peer-ca.key            never leaves the administrator
//!                revocations                                      a copy of those that were sent to the cluster
//!   admin/       endpoints ca.crt client.crt client.key           a profile; there is one for each user
//!   m1/          keystead.yaml ca.crt server.crt server.key       one for each member
//!                peer-ca.crt peer.crt peer.key
//!   dr/          like admin/, with the endpoints of a standby     one for each further site
//!   dr-1/        like m1/, and site                               with a standby, every member also has
//!                                                                 replication.crt and replication.key
//!   removed/     the directories of members and users that have left
//! ```
//!
//! These files are the only state of this crate. It accesses the cluster through the public API,
//! and never logs in to a host: the administrator copies the directories. A directory is created
//! atomically, and a private key is replaced only on request.

mod ca;
mod cluster_dir;
mod configuration;
mod error;
mod files;
mod first_keys;
mod host;
mod listing;
mod membership;
mod relocation;
mod renewal;
mod revocation;
mod roster;
mod rotation;
mod sites;
mod standby;
#[cfg(test)]
mod tests;
mod users;

pub use ca::{DEFAULT_VALIDITY, check_validity};
pub use cluster_dir::{ClusterDir, NewMember};
pub use configuration::CONFIGURATION;
pub use error::Error;
pub use host::Host;
pub use listing::{ListedCertificate, certificates};
pub use membership::Joining;
pub use renewal::Renewal;
pub use revocation::{Revoked, Stored};
pub use rotation::RotationStep;
pub use standby::{Changed, NewSite};
pub use users::NewUser;
