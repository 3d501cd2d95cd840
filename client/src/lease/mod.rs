//! Leases: keys attached to a lease are deleted when it expires. One file for each operation;
//! `engine/session/` keeps leases alive.

pub(crate) mod grant;
pub(crate) mod keep_alive;
pub(crate) mod list;
pub(crate) mod revoke;
pub(crate) mod session;
pub(crate) mod session_source;
pub(crate) mod time_to_live;
