//! Why `register` stops before it is asked to.

use std::io;

/// Why `register` stops before it is asked to.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The cluster has rejected the registration.
    #[error(transparent)]
    Cluster(#[from] keystead_client::Error),
    /// The services file cannot be read or is invalid. The message begins with its name.
    #[error("{0}")]
    File(String),
    /// A signal handler could not be installed, or the system cannot report how the application
    /// exited.
    #[error(transparent)]
    Io(#[from] io::Error),
}
