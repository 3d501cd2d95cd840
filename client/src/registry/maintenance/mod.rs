//! Maintenance: an operator takes an instance or a host out of rotation until further notice.
//!
//! Resolvers know nothing of it. The `operator` stores a `mark` and deletes the healthy keys that
//! it covers. The `mark_watch` of each registration keeps them deleted. The keys of other kinds of
//! clients are `parked`.

pub(crate) mod mark;
pub(super) mod mark_watch;
pub(crate) mod operator;
mod parked;
