//! Why `top` has no result at all.

/// Why no member has responded.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The member list could not be read.
    #[error(transparent)]
    Cluster(keystead_client::Error),
    /// The call failed on every member, for the reasons in the message.
    #[error("{0}")]
    NoResponse(String),
}
