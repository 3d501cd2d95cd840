//! Synchronisation primitives built from locks and keys. They use the same keys as Go's recipes, so
//! clients of both kinds can use them together. One file for each.

pub(crate) mod barrier;
pub(crate) mod queue;
pub(crate) mod rwlock;
pub(crate) mod semaphore;
