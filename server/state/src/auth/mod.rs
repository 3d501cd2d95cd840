//! Users, roles and permissions: how the log changes them, and how requests are checked against
//! them.
//!
//! The applier changes them; services read [`Auth`], an immutable value. Each change creates a new
//! value and replaces the old one. Password hashing and the mapping of tokens to users are the
//! server's job: no password is ever in the log.
//!
//! ```text
//! manage ──► users, roles ──► tables ──► Auth ──► CurrentAuth ◄── services
//!   ▲                                      │
//! request                  authorizer ◄── grants, ranges
//! ```

mod authorizer;
mod copy;
mod current;
mod grants;
mod manage;
mod policy;
mod ranges;
mod request;
mod roles;
mod tables;
mod users;

pub(crate) use authorizer::Authorizer;
pub(crate) use copy::CopiedAuth;
pub(crate) use current::CurrentAuth;
pub use manage::AuthChange;
pub(crate) use manage::{log_in, manage};
pub use policy::{Auth, Caller};
pub(crate) use request::AuthRequest;
pub(crate) use tables::{AuthEntry, FIRST_REVISION, decode_auth_entry, encode_auth_entries};

/// The user that must exist, and the role that it must have, before authentication can be enabled.
/// The role permits everything, even if it was never created.
const ROOT: &str = "root";
