//! The C interface of the client. `include/keystead.h` is generated from this crate: the comments
//! here are the user's manual.
//!
//! ```text
//!   ks_get(client, key) ──► ks_call ─┬─ ks_wait ────► result, error
//!                                    ├─ ks_start ───► callback, on the callback thread
//!                                    └─ ks_submit ──► ks_queue
//! ```
//!
//! A function converts its arguments, takes a call from the facade and returns. Handles are keys of
//! one table (`handles.rs`), so a freed one is an error. Results are plain structs in memory of
//! their own (`memory.rs`). No panic leaves this crate.

#![allow(unsafe_code, reason = "the boundary to C")]
#![allow(non_camel_case_types, reason = "they are the names of C")]
#![allow(
    clippy::missing_safety_doc,
    reason = "the header begins with the rules for pointers, which are the same for all functions"
)]

mod arguments;
mod auth;
mod backlog;
mod cache;
mod call;
mod callbacks;
mod check;
mod client;
mod cluster;
mod delivery;
mod election;
mod error;
mod exit;
mod handles;
mod job;
mod kv;
mod last_exit_handler;
mod lease;
/// cbindgen:ignore
#[cfg(target_os = "linux")]
mod loader;
mod lock;
mod logs;
mod maintenance;
mod memory;
mod panics;
mod queue;
mod recipes;
mod records;
mod registry;
mod resolver;
mod running;
mod server;
mod services;
mod session;
/// cbindgen:ignore
#[cfg(target_os = "linux")]
mod signal_pipe;
mod stm;
mod txn;
mod update;
mod watch;
