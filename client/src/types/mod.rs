//! The values that all parts of the client share: errors, key ranges, states and time limits.
//! Nothing here makes a call.

pub(crate) mod backoff;
pub(crate) mod connection_status;
pub(crate) mod deadline;
pub(crate) mod error;
pub(crate) mod header;
pub(crate) mod key_range;
pub mod mutex;
pub(crate) mod namespace;
pub(crate) mod session_state;
pub(crate) mod ttl;
