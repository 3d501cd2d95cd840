//! Backups and standbys.

mod backup;
mod feed;
mod standby;
