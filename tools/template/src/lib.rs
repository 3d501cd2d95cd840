//! Keeps a file in sync with services and keys. It is a client of the cluster, and the command
//! `keystead template` runs it.
//!
//! ```text
//!   cluster ──reads at one revision──► Snapshot ◄──service(), key()── Template ──text──► check ──► Destination ──► reload
//!      │                                  ▲
//!      └──watches of what was read──► changes::settled
//! ```
//!
//! Every text comes from linearizable reads, and watches only say when to render again. The file
//! therefore stays unchanged while the cluster is unavailable. `output` runs the steps in this
//! order, and `language` is what a template can use.

mod access;
mod changes;
mod destination;
mod error;
mod hook;
mod language;
mod output;
mod snapshot;

pub use error::Error;
pub use hook::{Hook, HookFailure};
pub use language::Template;
pub use output::Output;
pub use snapshot::render;
