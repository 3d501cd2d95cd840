//! Backups and standbys.

pub(crate) mod backup;
mod demoted;
mod feed;
mod standby;
