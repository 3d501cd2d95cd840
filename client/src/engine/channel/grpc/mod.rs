//! gRPC without I/O: the methods, the framing of messages, and what each failure means.

pub(super) mod classification;
pub(super) mod failure;
pub(super) mod frame;
pub(super) mod routes;
pub(crate) mod rpc;
