//! Lists who changed which keys and when, reverts changes, and moves keys between a cluster and a
//! file.
//!
//! ```text
//! listing   the History service, or a watch on etcd ─► changes, newest first
//! undo      the cluster's history, or a backup ─┐
//! transfer  a file ─────────────────────────────┴─► Plan ─► commit: one transaction that compares each key
//! ```
//! All but the times and authors work on etcd too.

mod batches;
mod commit;
mod error;
mod file;
mod formats;
mod listing;
mod lists;
mod plan;
mod point_in_time;
mod prefix;
mod service;
mod transfer;
mod undo;
mod values;
mod watched;
mod work;

pub use error::Error;
pub use file::File;
pub use formats::whole::read_whole_file;
pub use formats::{Format, read_file};
pub use listing::{Authors, Listing, Query, list};
pub use plan::{Action, Item, Plan, Report};
pub use prefix::{Prefix, is_directory};
pub use service::{enable, revision_at};
pub use transfer::{Exported, Import, export};
pub use undo::{Overrides, Undo, When};
pub use values::Values;
