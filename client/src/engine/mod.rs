//! The state machines that a client owns: its connections, lease renewals, watch streams and
//! waiters. The public handles, such as a lock or a watcher, are built on them. Nothing here
//! imports those handles or the client.

pub(crate) mod channel;
pub(crate) mod session;
pub(crate) mod status_codes;
pub(crate) mod wait_queue;
pub(crate) mod watch;
