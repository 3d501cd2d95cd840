//! Backups and standbys.

mod backup;
mod demoted;
mod feed;
mod standby;
