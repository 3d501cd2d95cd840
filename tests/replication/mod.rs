//! Backups and standbys.

mod feed;
