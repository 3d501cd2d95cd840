//! A service registry. It uses the keys and values of Go's `naming/endpoints`, so Go's gRPC
//! resolver finds services registered here, and the other way around.
//!
//! ```text
//!   check ──verdicts──► task ──► claim ──► the store ──► cache ──► resolver ──► picker
//!   registration ◄──state──┘                   └──► services
//! ```
//!
//! `entry` defines the stored form of an `endpoint`. Each `registration` has a `task`, which
//! decides what the registry should hold, and a `claim` for each session, which writes and follows
//! the keys of its `subject` and its `reason`. `maintenance` keeps a claim from writing its healthy
//! key. After an outage, a resolver's `departures` are its `fallback`.

pub(crate) mod check;
mod claim;
mod departures;
pub(crate) mod dial_target;
pub(crate) mod endpoint;
pub(crate) mod entry;
pub(crate) mod fallback;
pub mod host_name;
mod json;
mod lazy_watch;
pub(crate) mod location;
pub(crate) mod maintenance;
mod password;
pub(crate) mod picker;
pub(crate) mod raw_endpoint;
mod reason;
pub(crate) mod registration;
pub(crate) mod resolver;
pub(crate) mod services;
pub(crate) mod skipped;
mod slot;
pub(crate) mod state;
mod subject;
mod task;
mod weighted_set;
