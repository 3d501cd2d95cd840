//! How a member applies authentication: it identifies callers, confirms its users after a start,
//! ends streams with their access, and enforces `--require-auth` and revocations. Tokens and
//! passwords are in `auth/` at the root of the crate.

pub(crate) mod access;
pub(crate) mod confirmation;
mod identify;
pub(crate) mod required;
pub(crate) mod revocation;

/// The user and the role that authentication needs.
const ROOT: &str = "root";
