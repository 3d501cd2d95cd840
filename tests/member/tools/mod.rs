//! Backups, mirrors and standbys.

pub(crate) mod backup;
mod demoted;
mod feed;
mod mirror;
mod standby;
