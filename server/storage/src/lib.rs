//! A member's files, and the threads that write them. This crate knows neither Raft nor what a log
//! entry contains.
//!
//! | module | job |
//! |---|---|
//! | [`data_dir`] | says where everything lies, and which member owns it |
//! | [`wal`] | makes entries and votes durable before they are acknowledged |
//! | [`flusher`] | writes applied changes to the store later, so that the log can be purged |

#![cfg_attr(test, allow(clippy::unwrap_used))]

// Known bugs, which only builds for tests contain: see tests/checkers/failpoints.
#[macro_use]
extern crate keystead_failpoints;

pub mod activity;
pub mod blocking;
pub mod data_dir;
pub mod flusher;
pub mod halt;
mod position;
mod private;
pub mod wal;

pub use position::{Position, position_after};
