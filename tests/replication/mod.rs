//! Backups and standbys.

mod feed;
mod standby;
