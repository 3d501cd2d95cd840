//! Maintenance: an operator takes an instance or a host out of rotation until further notice.
//!
//! Resolvers know nothing of it. The `operator` stores a `mark` and deletes the healthy keys that it covers. The
//! `follower` of each registration keeps them deleted. The keys of other kinds of clients are `parked`.

pub(super) mod follower;
pub(crate) mod mark;
pub(crate) mod operator;
mod parked;
