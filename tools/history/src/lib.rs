//! Lists who changed which keys and when, takes changes back, and moves keys between a cluster and a file.
//!
//! ```text
//! listing   the History service, or a watch on etcd ─► changes, newest first
//! undo      the cluster's history, or a backup ─┐
//! transfer  a file ─────────────────────────────┴─► Plan ─► transactions that compare each key with what the plan has read
//! ```
//! All but the times and authors work on etcd too.

mod batches;
mod error;
mod file;
mod listing;
mod past;
mod plan;
mod service;
mod transfer;
mod undo;
mod watched;

pub use error::Error;
pub use file::File;
pub use listing::{Authors, Listing, Query, list};
pub use plan::{Action, Item, Plan, Report};
pub use service::{enable, revision_at};
pub use transfer::{Exported, export, import};
pub use undo::{Undo, When};
