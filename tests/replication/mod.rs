//! Backups and standbys.

mod backup;
mod feed;
mod roles;
mod standby;
